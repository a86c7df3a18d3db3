package follower

import (
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/disks"
)

// followerFlush is the flush of one partition of a fetcher.
type followerFlush struct {
	fp  *fetchedPartition
	err error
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
		if d.err != nil {
			d.fp.positioned = false
			f.retryLater(d.fp, d.fp.HandleLogError(d.err))
		}
	}
	return slices.DeleteFunc(named, func(fp *fetchedPartition) bool { return !fp.positioned })
}

// flushTogether queues the syncs at once, so that they share a commit,
// and waits for them. It returns false if the manager stops first.
func (f *fetcher) flushTogether(list []followerFlush) bool {
	m := f.m
	var left atomic.Int32
	left.Store(int32(len(list)))
	done := make(chan struct{})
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
		requests = append(requests, disks.SyncRequest{Log: d.fp.Log(), Done: func(err error) {
			if d.err = err; left.Add(-1) == 0 {
				close(done)
			}
		}})
	}
	disk.QueueSyncs(requests...)
	m.Tasks.Sleep(m.Context.Done(), done, 0)
	return left.Load() == 0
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
