package disks

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// writebackBytes is the growth after which a busy log's segment is written without waiting for the checkpoint. So neither a
// checkpoint, a roll nor a truncation has much to write for one log.
const writebackBytes = 512 << 10

// SyncRequest asks that the batches which a log has now become durable.
type SyncRequest struct {
	Log *partlog.Log
	// Done is called once, without a lock, unless the workers stop. The requests of one commit share a goroutine, so it
	// must not wait. After partlog.ErrFileUnavailable the request may be repeated.
	Done func(error)
	// OnShare may be nil. It is called before Done if the log will wait for a sync of the whole file system, which takes as
	// long as writing the dirty pages of all programs. It must not wait.
	OnShare func()
}

// syncQueue has the requests that wait for the next commit of a disk's journal. One commit runs at a time, and takes all
// that have arrived during the previous one. An idle disk has no goroutine.
type syncQueue struct {
	mu            sync.Mutex // only Journal's own lock is acquired while mu is held
	waiting       []SyncRequest
	committing    bool
	checkpointing bool

	overflow []SyncRequest         // see syncAlone
	shared   map[*partlog.Log]bool // the logs in overflow or in the running sync; nil unless syncOverflow runs
}

// journaledRequest is a request whose tail is in the journal's frame.
type journaledRequest struct {
	SyncRequest
	tail partlog.Tail
}

// QueueSyncs makes logs durable in the background. Small tails share a commit of the journal, and the other logs sync
// their own files.
func (d *Disk) QueueSyncs(requests ...SyncRequest) {
	small := make([]SyncRequest, 0, 1)
	for _, r := range requests {
		if _, due := r.Log.FlushDue(); due {
			d.syncAlone(r, FlushMessages)
		} else if r.Log.Way() == partlog.BySync {
			d.syncAlone(r, bypassOf(r.Log))
		} else {
			small = append(small, r)
		}
	}
	if len(small) == 0 {
		return
	}
	q := &d.syncs
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, small...)
	if !q.committing {
		q.committing = true
		d.workers.Schedule(d.commit)
	}
}

// bypassOf explains why the way of a log is partlog.BySync.
func bypassOf(log *partlog.Log) Bypass {
	if log.NeedsNames() {
		return NewFiles
	}
	return LargeAppend
}

// commit writes one frame. It starts the next commit before it answers the requests, so that the disk is never idle for them.
func (d *Disk) commit() {
	q := &d.syncs
	q.mu.Lock()
	requests := q.waiting
	q.waiting = make([]SyncRequest, 0, len(requests))
	q.mu.Unlock()
	added, durable, later := d.fillFrame(requests)
	began := time.Now()
	err := d.Journal.Commit()
	if err == nil && len(added) > 0 {
		bytes := 0
		for i := range added {
			bytes += added[i].tail.Bytes
		}
		d.meter.countCommit(bytes, began, time.Now())
	}
	q.mu.Lock()
	q.waiting = slices.Insert(q.waiting, 0, later...)
	if q.committing = len(q.waiting) > 0; q.committing {
		d.workers.Schedule(d.commit)
	}
	d.startCheckpointsLocked()
	q.mu.Unlock()
	for _, r := range durable {
		r.Done(nil)
	}
	d.finish(added, err)
}

// fillFrame adds the tails of the requests to the journal's frame. `later` are those that must wait for the next frame.
func (d *Disk) fillFrame(requests []SyncRequest) (added []journaledRequest, durable, later []SyncRequest) {
	room := d.Journal.Room()
	added = make([]journaledRequest, 0, len(requests))
	for i, r := range requests {
		tail, way := r.Log.Tail()
		switch way {
		case partlog.AlreadyDurable:
			durable = append(durable, r)
			continue
		case partlog.Locked:
			d.workers.Schedule(func() { d.QueueSyncs(r) }) // which waits for the lock
			continue
		case partlog.BySync: // it has grown while it waited
			d.syncAlone(r, LargeAppend)
			continue
		}
		fits := d.Journal.Fits(&tail, room)
		isAdded := fits && d.Journal.Add(&tail) == nil
		tail.Release()
		switch {
		case isAdded:
			added = append(added, journaledRequest{r, tail})
		case !fits && len(added) > 0:
			return added, durable, requests[i:]
		default: // the sync meets an error of the read again, if it lasts
			d.syncAlone(r, NoJournalRoom)
		}
	}
	return added, durable, nil
}

// finish answers the requests of a frame. err is the result of its commit.
func (d *Disk) finish(added []journaledRequest, err error) {
	for i := range added {
		r := &added[i]
		switch {
		case errors.Is(err, journal.ErrNoRoom):
			d.syncAlone(r.SyncRequest, NoJournalRoom)
		case err != nil:
			r.Done(err)
		default:
			r.tail.Confirm()
			r.Done(nil)
		}
	}
	for i := range added {
		// Only a tail that passes a multiple of the size takes the log's lock once more.
		if t := &added[i].tail; t.Position%writebackBytes+int64(t.Bytes) >= writebackBytes {
			t.Log.StartWriteback()
		}
	}
}

// startCheckpoints does nothing if the checkpoints run already, or if the journal needs none.
func (d *Disk) startCheckpoints() {
	d.syncs.mu.Lock()
	defer d.syncs.mu.Unlock()
	d.startCheckpointsLocked()
}

func (d *Disk) startCheckpointsLocked() {
	q := &d.syncs
	if !q.checkpointing && !d.Journal.IsEmpty() {
		q.checkpointing = true
		d.workers.Schedule(d.checkpoint)
	}
}

// checkpoint frees the journal's files until they are empty.
func (d *Disk) checkpoint() {
	q := &d.syncs
	for d.workers.PauseUntil(d.Journal.Due, journal.Interval) {
		d.Journal.Checkpoint(d.workers.Pause)
		q.mu.Lock()
		isEmpty := d.Journal.IsEmpty()
		q.checkpointing = !isEmpty
		q.mu.Unlock()
		if isEmpty {
			return
		}
	}
}
