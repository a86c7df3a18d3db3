package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/hold"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// Remote is the remote storage of tiered topics (KIP-405), as the replicas use it.
type Remote interface {
	// Read returns records before the local start. It never blocks.
	Read(p *Partition, o remote.ReadOptions) (remote.Batches, error)
	// OffsetForTimestamp and MaxTimestampOffset search the records in [from, to).
	OffsetForTimestamp(ctx context.Context, p *Partition, ts int64, from, to ids.Offset) (partlog.TimestampOffset, bool, error)
	MaxTimestampOffset(ctx context.Context, p *Partition, from, to ids.Offset) (partlog.TimestampOffset, bool, error)
	// StateBefore finds the finished segment that has an offset in a leader epoch. It returns the offset after
	// this segment, and the producer snapshot and the leader epoch checkpoint at that offset.
	StateBefore(ctx context.Context, p *Partition, offset ids.Offset, epoch ids.LeaderEpoch) (next ids.Offset, producers, epochs []byte, err error)
	// Changed is called when a replica of a tiered topic gets a role, rolls a segment, or has another log
	// start or other settings. It may be called under the partition's lock, and must return at once.
	Changed(p *Partition)
}

// Errors of remote storage. Clients repeat their request after the first three.
var (
	// ErrRemoteNotReady: the broker does not know yet which segments are in remote storage.
	ErrRemoteNotReady = errors.New("the metadata of remote storage is not loaded yet")
	// ErrRemoteFailed: the store does not answer, or answers with an error.
	ErrRemoteFailed = errors.New("remote storage has failed")
	// ErrRemoteTimeout: a search by time has not ended in time.
	ErrRemoteTimeout = errors.New("the request to remote storage timed out")
	// ErrMovedToRemote: a follower has asked for records that the leader has only in remote storage.
	ErrMovedToRemote = errors.New("the offset has moved to remote storage")
)

// SetRemote makes the manager serve tiered topics. It must be called before the first Apply.
func (m *Manager) SetRemote(r Remote) { m.remote = r }

// TieredReplicas returns the leaders and followers of tiered topics, in no particular order.
func (m *Manager) TieredReplicas() (out []*Partition) {
	for p := range m.Each {
		if p.Tiered() {
			out = append(out, p)
		}
	}
	return out
}

// Tiered reports whether the partition's topic has remote storage, and this broker serves it.
func (p *Partition) Tiered() bool { return p.m.remote != nil && p.topic.settings().Log.Tiered }

// tierChanged calls Remote.Changed for a partition of a tiered topic.
func (p *Partition) tierChanged() {
	if p.Tiered() {
		p.m.remote.Changed(p)
	}
}

// RemoteID identifies the partition in remote storage.
func (p *Partition) RemoteID() catalog.Partition {
	return catalog.Partition{TopicID: p.topic.id, TopicPartition: p.TP()}
}

// EpochHistory returns the leader epochs from the log start on; nil if the log is not open. The caller
// must not change them.
func (p *Partition) EpochHistory() []epochs.Entry {
	if log := p.log.Load(); log != nil {
		return log.EpochHistory()
	}
	return nil
}

// TierState describes a replica of a tiered topic.
type TierState struct {
	Leads                                 bool
	Epoch                                 ids.LeaderEpoch
	LogStart, LocalStart, LastStable, End ids.Offset
	// Epochs begin after LogStart if the file with the history was lost.
	Epochs   []epochs.Entry
	Segments []partlog.SegmentInfo // the active one is the last
	// The limits of the local retention are negative if there are none.
	LocalRetentionMs, LocalRetentionBytes int64
	// Held is what the total retention by time must keep.
	Held hold.Set
	// CountsFromArrival is partlog.Config.CountsFromArrival.
	CountsFromArrival bool
	// A leader with a Doubt serves nobody until ContinueRemote is called.
	Doubt integrity.Doubt
	// LacksTransactions means that the replica needs a call of SetRemoteTransactions.
	LacksTransactions bool

	partition   *Partition
	log         *partlog.Log
	truncations int64
}

// SegmentTimes returns the partlog.Log.SegmentTimestamp of one of the Segments, and its arrival if the retention
// depends on that, or else math.MaxInt64. The error is partlog.ErrChanged if the state is out of date.
func (s *TierState) SegmentTimes(base ids.Offset) (timestamp, arrival int64, err error) {
	timestamp, err = s.log.SegmentTimestamp(base)
	arrival = math.MaxInt64
	isTooOld := s.partition.m.opts.Clock()-timestamp > s.log.Config().RetentionMs
	if err == nil && isTooOld && s.CountsFromArrival {
		arrival, err = s.log.SegmentArrival(base)
	}
	switch {
	case errors.Is(err, partlog.ErrChanged), s.log.TruncationCount() != s.truncations:
		return 0, 0, partlog.ErrChanged
	case err != nil:
		return 0, 0, s.partition.handleLogError(err)
	}
	return timestamp, arrival, nil
}

// ReportHeld is HeldRecords.ReportHeld.
func (s *TierState) ReportHeld(bytes int64) { s.partition.m.Held.report(s.partition, bytes) }

// TierState opens the log if necessary, and may read the disk.
func (p *Partition) TierState() (s TierState, err error) {
	if err = p.refusal(); err != nil {
		return s, err
	}
	if p.retired.Load() {
		return s, ErrNotLeader
	}
	if s.log, err = p.opened(); err != nil {
		return s, err
	}
	s.partition = p
	r := p.role.Load()
	s.Leads, s.Epoch, s.truncations, s.LastStable = r.leads, r.epoch, s.log.TruncationCount(), p.LastStable()
	s.Doubt, s.LogStart, s.LocalStart = p.integrity.load().Doubt(), s.log.StartOffset(), s.log.LocalStartOffset()
	if s.Segments, err = s.log.SegmentInfos(); err != nil {
		return s, p.handleLogError(err)
	}
	if t, open := s.log.OldestTransaction(); open { // a refill may just have found it
		s.LastStable = min(s.LastStable, max(t.First, s.LogStart))
	}
	s.End, s.Epochs, s.LacksTransactions = s.log.EndOffset(), s.log.EpochHistory(), s.log.LacksRemoteTransactions()
	s.LocalRetentionMs, s.LocalRetentionBytes = s.log.Config().LocalRetentionMs, s.log.Config().LocalRetentionBytes
	s.Held, _ = p.m.Held.find(p)
	s.CountsFromArrival = s.log.Config().CountsFromArrival
	if s.log.TruncationCount() != s.truncations || p.role.Load().epoch != s.Epoch {
		return s, fmt.Errorf("%w: the log or its leader has changed meanwhile", ErrNotLeader)
	}
	return s, nil
}

// OpenSealed returns the files of a sealed segment, after it has made the segment durable.
func (p *Partition) OpenSealed(base ids.Offset) (partlog.SealedFiles, error) {
	log, err := p.opened()
	if err != nil {
		return partlog.SealedFiles{}, err
	}
	f, err := log.OpenSealed(base)
	if err != nil {
		return f, p.handleLogError(err)
	}
	return f, nil
}

// FindDamage verifies a sealed segment again. If it is damaged, reads of these batches fail from now on, and their repair begins.
func (p *Partition) FindDamage(base ids.Offset) (found bool, err error) {
	log, err := p.opened()
	if err != nil {
		return false, err
	}
	if found, err = log.ScrubSegment(base); err != nil {
		return false, p.handleLogError(err)
	}
	if found {
		p.requestRepair()
	}
	return found, nil
}

// SetCopied records that remote storage has the records before `end` of the log that s describes.
// Local retention may delete only the segments before `deletable`.
func (p *Partition) SetCopied(s *TierState, end, deletable ids.Offset) {
	if s.log.SetDeletableEnd(deletable, s.truncations) {
		p.remote.copied.Store(&end)
	}
}

// SetRemoteTransactions takes the transactions that are open at the local start of the log that s describes.
func (s *TierState) SetRemoteTransactions(p *Partition, r partlog.RemoteProducers) error {
	if err := s.log.SetRemoteTransactions(s.LocalStart, s.truncations, r); err != nil {
		return err
	}
	p.publishRebuilt(s.log)
	return nil
}

// AdvanceRemoteStart raises the log start offset on the leader of an epoch, and saves it.
func (p *Partition) AdvanceRemoteStart(epoch ids.LeaderEpoch, to ids.Offset) error {
	err := p.withLeaderLog(epoch, func(log *partlog.Log) error {
		return p.deleteBeforeLocked(log, min(to, p.core.highWatermark))
	})
	if err != nil {
		return err
	}
	return p.m.SaveLogStarts([]ids.TopicPartition{p.TP()})
}

// withLeaderLog locks the partition and calls f with its log, if the leader of the epoch may delete records.
func (p *Partition) withLeaderLog(epoch ids.LeaderEpoch, f func(*partlog.Log) error) error {
	if err := p.refusal(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.May(authority.Destroy, epoch); err != nil {
		return err
	}
	log, err := p.openLogLocked()
	if err != nil {
		return err
	}
	return f(log)
}
