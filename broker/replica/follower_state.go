package replica

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// These methods give a fetcher the state of its partition. Unlike those of follower_log.go, they change no records.

// Log returns nil until the log is opened.
func (f *Following) Log() *partlog.Log { return f.Partition.log.Load() }

// Open opens the log if necessary.
func (f *Following) Open() (*partlog.Log, error) { return f.Partition.opened() }

// AwaitsRemoval reports whether Open would wait until the logs of a deleted topic with this name are synced and removed.
func (f *Following) AwaitsRemoval() bool {
	return f.Partition.m.opts.Logs.Retired.IsQueued(f.Partition.TP())
}

// ColdForAppend reports whether an append would first have to create or load files.
func (f *Following) ColdForAppend() bool {
	log := f.Log()
	return log != nil && !log.ReadyForAppend()
}

// InISR reports whether the metadata has this replica in the ISR.
func (f *Following) InISR() bool { return f.Partition.inISR(f.Partition.m.opts.Node) }

// Throttled reports whether the follower's quota applies.
func (f *Following) Throttled() bool { return f.Partition.followerThrottles() }

// QuotaDelay charges n copied bytes to the follower's quota. It returns the time until the quota must be checked again,
// 0 if the next fetch may be sent.
func (f *Following) QuotaDelay(n int) time.Duration {
	if !f.Throttled() {
		return 0
	}
	return min(f.Partition.m.quotas.follower.charge(n), MaxQuotaDelay)
}

// QueueFlush runs a job in the background, together with other flushes of the partition's disk.
func (f *Following) QueueFlush(job func()) { f.Partition.queueDisk().QueueFlush(job) }

// SyncDisk returns the disk that syncs the open log.
func (f *Following) SyncDisk() *disks.Disk {
	f.Partition.m.Delays.noteFlush(f.Partition)
	return f.Partition.queueDisk()
}

// HandleLogError reacts to an error of the log, and returns the error for the caller.
func (f *Following) HandleLogError(err error) error { return f.Partition.handleLogError(err) }

// HasEnded reports whether an error means that the partition is no longer copied in this leader epoch.
func (f *Following) HasEnded(err error) bool {
	return errors.Is(err, errNotFollowing) || f.Partition.offline.Load()
}

// ReportFailure logs that the copying from a leader keeps failing.
func (f *Following) ReportFailure(leader ids.NodeID, err error) {
	f.Partition.m.incidents.add(copyFailed, f.Partition.TP(), 0, zap.Int32("leader", int32(leader)), zap.Error(err))
}
