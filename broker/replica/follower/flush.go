package follower

import (
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/disks"
)

// followerFlush is the flush of one partition of a fetcher.
type followerFlush struct {
	fp       *fetchedPartition
	err      error
	isShared bool // it waits for a sync of the whole file system, and the fetcher goes on without the partition
}

// isFlushDue reports whether a partition's position may be reported only after a sync. A position below the leader's high
// watermark commits nothing, and admits the replica to no ISR. So a replica that catches up syncs once, at the end.
func (fp *fetchedPartition) isFlushDue() bool {
	log := fp.Log()
	if _, due := log.FlushDue(); due {
		return true
	}
	_, due := log.SyncDue()
	return due && fp.at.Offset >= fp.leaderHighWatermark
}

// flushLogs makes the logs of the partitions that the next request names durable. It returns the partitions whose
// position may be reported. It also covers the records that a former leader had not synced yet.
func (f *fetcher) flushLogs(named []*fetchedPartition) []*fetchedPartition {
	var due []followerFlush
	for _, fp := range named {
		if fp.isFlushDue() {
			due = append(due, followerFlush{fp: fp})
		}
	}
	if len(due) == 0 {
		return named
	}
	if !f.flushTogether(due) {
		return nil
	}
	for _, d := range due {
		switch {
		case d.isShared:
			d.fp.positioned = false
			f.sharedSyncs++
			f.exclude(d.fp)
			delete(f.inSession, d.fp.key) // or a full request would name the partition, and wait for its sync
		case d.err != nil:
			d.fp.positioned = false
			f.retryLater(d.fp, d.fp.HandleLogError(d.err))
		}
	}
	return slices.DeleteFunc(named, func(fp *fetchedPartition) bool { return !fp.positioned })
}

// flushTogether queues the syncs at once, so that they share a commit. It waits for them, except for those that become
// shared. It returns false if the manager stops first.
func (f *fetcher) flushTogether(list []followerFlush) bool {
	m := f.m
	var left atomic.Int32
	left.Store(int32(len(list)))
	done := make(chan struct{})
	countDown := func() {
		if left.Add(-1) == 0 {
			close(done)
		}
	}
	var disk *disks.Disk
	requests := make([]disks.SyncRequest, 0, len(list))
	for i := range list {
		d := &list[i]
		if next := d.fp.SyncDisk(); next != disk { // a fetcher has several disks only while a partition moves
			if disk != nil {
				disk.QueueSyncs(requests...)
			}
			disk, requests = next, requests[:0]
		}
		onShare := func() {
			d.isShared = true
			countDown()
		}
		onDone := func(err error) {
			if d.isShared {
				f.endSharedSync(followerFlush{fp: d.fp, err: err})
				return
			}
			d.err = err
			countDown()
		}
		requests = append(requests, disks.SyncRequest{Log: d.fp.Log(), Done: onDone, OnShare: onShare})
	}
	disk.QueueSyncs(requests...)
	m.Tasks.Sleep(m.Context.Done(), done, 0)
	return left.Load() == 0
}

// endSharedSync runs on a goroutine of the disk.
func (f *fetcher) endSharedSync(result followerFlush) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.synced = append(f.synced, result)
}

// resumeSynced adds the partitions whose shared sync has ended to the next request.
func (f *fetcher) resumeSynced() {
	if f.sharedSyncs == 0 {
		return
	}
	f.mu.Lock()
	results := f.synced
	f.synced = nil
	f.mu.Unlock()
	f.sharedSyncs -= len(results)
	for _, r := range results {
		switch {
		case r.fp.Removed.Load():
		case r.err != nil:
			f.retryLater(r.fp, r.fp.HandleLogError(r.err))
		default:
			f.named[r.fp.key] = r.fp
		}
	}
}

// awaitsTruncation reports whether the log's latest truncation is not durable yet. It then starts the sync, and delays
// the partition. After an election hundreds of logs may be truncated at once. If their next appends did the syncs, they
// would run one after the other, and all partitions of the fetcher would wait.
func (f *fetcher) awaitsTruncation(fp *fetchedPartition) bool {
	log := fp.Log()
	if log == nil || !log.TruncationUnsynced() {
		return false
	}
	if err := log.Err(); err != nil {
		f.retryLater(fp, fp.HandleLogError(err))
		return true
	}
	if !fp.syncing.Swap(true) {
		fp.QueueFlush(func() {
			defer fp.syncing.Store(false)
			_ = log.SyncTruncation() // the next call finds the log's error, or tries again
		})
	}
	f.delay(fp, coldPoll.Milliseconds())
	return true
}
