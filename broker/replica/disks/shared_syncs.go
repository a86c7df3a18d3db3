package disks

import "github.com/gregorbroker/gregor/storage/partlog"

// syncAlone lets a log sync its own files. The first records of a wide topic need four syncs for each partition, and would keep
// all workers busy for seconds. So those that find a long queue share one sync of the file system. A later request
// for such a log, as after a leader change, waits with them instead of occupying a worker.
func (d *Disk) syncAlone(r SyncRequest, why Bypass) {
	d.meter.countBypass(why)
	overflows := d.flushes.waiting() >= MaxParallelFlushes && d.mayShare(r.Log)
	if !overflows && !d.isShared(r.Log) {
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
	if q.shared == nil {
		q.shared = map[*partlog.Log]bool{}
		d.workers.Schedule(d.syncOverflow)
	}
	q.shared[r.Log] = true
}

func (d *Disk) isShared(log *partlog.Log) bool {
	d.syncs.mu.Lock()
	defer d.syncs.mu.Unlock()
	return d.syncs.shared[log]
}

func (d *Disk) mayShare(log *partlog.Log) bool {
	_, isFlushDue := log.FlushDue()
	return !isFlushDue && d.CanSyncTogether() && log.NeedsNames()
}

func (d *Disk) flush(r SyncRequest) { d.QueueFlush(func() { r.Done(r.Log.FlushIfDue()) }) }

// syncOverflow runs until no request waits for a sync of the file system.
func (d *Disk) syncOverflow() {
	for !d.workers.Stopping() {
		requests := d.syncs.takeOverflow()
		if len(requests) == 0 {
			return
		}
		d.syncTogether(requests)
	}
}

// takeOverflow returns the requests for the next sync, and forgets the logs of the previous one.
func (q *syncQueue) takeOverflow() []SyncRequest {
	q.mu.Lock()
	defer q.mu.Unlock()
	requests := q.overflow
	q.overflow, q.shared = nil, nil
	if len(requests) > 0 {
		q.shared = make(map[*partlog.Log]bool, len(requests))
	}
	for _, r := range requests {
		q.shared[r.Log] = true
	}
	return requests
}

func (d *Disk) syncTogether(all []SyncRequest) {
	var requests []SyncRequest
	var logs []*partlog.Log
	for _, r := range all {
		if d.mayShare(r.Log) {
			requests, logs = append(requests, r), append(logs, r.Log)
		} else { // the previous sync has covered the log's names
			d.flush(r)
		}
	}
	if len(logs) == 0 {
		return
	}
	for i, isSynced := range d.SyncTogether(logs) {
		if isSynced {
			requests[i].Done(nil)
		} else {
			d.flush(requests[i]) // which also returns the error of a log that has failed
		}
	}
}
