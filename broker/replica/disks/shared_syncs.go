package disks

import "github.com/gregorbroker/gregor/storage/partlog"

// syncAlone lets a log sync its own files. The first records of a wide topic need four syncs for each partition, and would keep
// all workers busy for seconds. So those that find a long queue share one sync of the file system.
func (d *Disk) syncAlone(r SyncRequest) {
	if d.flushes.waiting() < MaxParallelFlushes || !d.mayShare(r.Log) {
		d.flush(r)
		return
	}
	if r.OnShare != nil {
		r.OnShare()
	}
	q := &d.syncs
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overflow = append(q.overflow, r)
	if !q.sharing {
		q.sharing = true
		d.workers.Schedule(d.syncOverflow)
	}
}

func (d *Disk) mayShare(log *partlog.Log) bool {
	_, isFlushDue := log.FlushDue()
	return !isFlushDue && d.CanSyncTogether() && log.NeedsNames()
}

func (d *Disk) flush(r SyncRequest) { d.QueueFlush(func() { r.Done(r.Log.FlushIfDue()) }) }

// syncOverflow runs until no request waits for a sync of the file system.
func (d *Disk) syncOverflow() {
	q := &d.syncs
	for !d.workers.Stopping() {
		q.mu.Lock()
		requests := q.overflow
		q.overflow, q.sharing = nil, len(requests) > 0
		q.mu.Unlock()
		if len(requests) == 0 {
			return
		}
		logs := make([]*partlog.Log, len(requests))
		for i, r := range requests {
			logs[i] = r.Log
		}
		for i, isSynced := range d.SyncTogether(logs) {
			if isSynced {
				requests[i].Done(nil)
			} else {
				d.flush(requests[i]) // which also returns the error of a log that has failed
			}
		}
	}
}
