package follower

import (
	"slices"
	"sync/atomic"
)

// followerFlush is the flush of one partition of a fetcher.
type followerFlush struct {
	fp  *fetchedPartition
	err error
}

// flushLogs flushes the logs of the partitions that the next request names, where flush.messages asks for it. It returns
// the partitions whose position may be reported. It also covers the records that a former leader had not flushed yet.
func (f *fetcher) flushLogs(named []*fetchedPartition) []*fetchedPartition {
	var due []followerFlush
	for _, fp := range named {
		if _, is := fp.Log().FlushDue(); is {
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

// flushTogether runs the flushes at the same time and waits for them. It returns false if the manager stops first.
func (f *fetcher) flushTogether(list []followerFlush) bool {
	m := f.m
	var left atomic.Int32
	left.Store(int32(len(list)))
	done := make(chan struct{})
	for i := range list {
		d := &list[i]
		d.fp.QueueFlush(func() {
			d.err = d.fp.FlushIfDue()
			if left.Add(-1) == 0 {
				close(done)
			}
		})
	}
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
