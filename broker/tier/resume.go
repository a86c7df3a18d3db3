package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// If a remote segment has lost its producer snapshot or its transaction index, they are rebuilt from the batches. A
// replica that has lost its local snapshots reads the open transactions from the store, and copies and deletes no local
// segment until then.

// restartWait limits the wait of a leader whose log is probably complete. Producers must go on while the store is away.
const restartWait = 3 * time.Second

var (
	errAhead = errors.New("remote storage has later records than the log")
	errWaits = errors.New("the leader does not serve before it has compared its log with remote storage")
)

// leaderWait is the state of a leader that compares its log with the store before it serves.
type leaderWait struct {
	epoch       ids.LeaderEpoch
	since       time.Time  // zero if the leader serves
	setAsideEnd ids.Offset // keeps a repeated job from copying the log again
	adopted     bool       // this broker has written records that the catalog had lost
}

// refreshWaiting is the refresh of a leader with an integrity.Doubt, and of any replica whose catalog is not read. Then `s` is nil.
func (m *Manager) refreshWaiting(t *task, s *situation) error {
	if s != nil {
		m.mu.Lock()
		t.resume.schedule()
		m.mu.Unlock()
		return m.limitWait(t, &s.state, s)
	}
	if !m.started.Load() {
		return nil
	}
	state, err := t.replica.TierState()
	if err != nil || state.Doubt == integrity.NoDoubt {
		return nil
	}
	return m.limitWait(t, &state, nil)
}

// limitWait lets a leader with an integrity.Doubt serve when waitFacts.mustWait allows it.
func (m *Manager) limitWait(t *task, state *replica.TierState, s *situation) error {
	m.mu.Lock()
	if t.wait.since.IsZero() || t.wait.epoch != state.Epoch {
		t.wait.since, t.wait.epoch = time.Now(), state.Epoch
		time.AfterFunc(restartWait, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			t.refresh.schedule()
		})
	}
	waits := waitFacts{
		doubt:           state.Doubt,
		waited:          time.Since(t.wait.since),
		short:           t.missing.short || s != nil && s.EndsBefore(s.log().Newest()),
		ownDisks:        m.disks.own,
		catalogComplete: s != nil && !s.shard.catalog.Incomplete,
	}.mustWait()
	t.missing.uncompared = !waits
	m.mu.Unlock()
	if waits {
		return nil
	}
	copied := state.LocalStart
	if s != nil {
		copied = s.copied
	}
	return m.keepLog(t, state, copied)
}

// keepLog lets a leader serve the log that it has. Remote storage has its records before `copied`.
func (m *Manager) keepLog(t *task, state *replica.TierState, copied ids.Offset) error {
	if _, err := t.replica.ContinueRemote(state.Epoch, partlog.RemotePart{End: max(copied, state.LocalStart)}); err != nil {
		return errLater
	}
	m.served(t)
	return nil
}

// served is called after the wait of a leader has ended.
func (m *Manager) served(t *task) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.wait.since = time.Time{}
	t.refresh.schedule()
	if !m.disks.own {
		m.requestScan()
	}
}

// resume ends the integrity.Doubt of a leader. It also lists the store, because the disks that have lost the log may have had
// the metadata topic too.
func (m *Manager) resume(s *situation) error {
	if !s.awaitsRemote { // the wait has ended first. The job goes on until the store answers, and the sweep then compares
		return m.store.check(s.ctx, false)
	}
	if s.replica.May(authority.Destroy, s.Epoch) != nil { // the role may be from before the broker's start
		return errLater
	}
	if err := m.store.check(s.ctx, false); err != nil {
		return m.explainWait(err)
	}
	m.mu.Lock()
	newest, restored := s.log().Newest(), s.log().JustRestored()
	m.mu.Unlock()
	var found []remote.Stored
	if !restored { // otherwise the command has chosen the segments
		var err error
		if found, err = m.store.objectsIn(s.ctx, s.shard, s.id, catalog.DeleteFinished, catalog.CopyStarted); err != nil {
			return err
		}
	}
	lost, err := m.lostSegments(s, slices.Clone(found))
	if err != nil {
		return err
	}
	last, unknown := catalog.Newest(append(lost, newest)), lost != nil
	// If the catalog has a more recent copy, the partition has gone on without the lost segments. The sweep reports them.
	if last == newest || !s.EndsBefore(last) || newest != nil && newest.EventTime > last.EventTime {
		last, lost = newest, nil
	}
	short := s.EndsBefore(last)
	m.mu.Lock()
	s.missing.short, s.wait.adopted = short, s.wait.adopted || lost != nil
	if unknown && lost == nil {
		s.missing.uncompared = true
	}
	m.mu.Unlock()
	switch {
	case !short:
		return m.keepLog(s.task, &s.state, s.copied)
	case last.LastEpoch() > s.Epoch:
		return fmt.Errorf("%w, which ends at offset %d in leader epoch %d: they end at offset %d in epoch %d",
			errAhead, s.End, s.Epoch, last.Last+1, last.LastEpoch())
	}
	if err := m.adopt(s, lost); err != nil {
		return err
	}
	return m.continueAfter(s, last.ID, found)
}

// explainWait adds to a failure of the store why leaders do not go on without it.
func (m *Manager) explainWait(err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disks.own || errors.Is(err, errWrongStore) {
		return err
	}
	return fmt.Errorf("%w: %w", errCopiedDisks, err)
}

// lostSegments describes the uploaded segments among those without a finished record, if they reach past the log start.
func (m *Manager) lostSegments(s *situation, found []remote.Stored) (lost []*catalog.Segment, _ error) {
	found = slices.DeleteFunc(found, func(o remote.Stored) bool { return !o.Uploaded })
	m.mu.Lock()
	for len(found) > 0 && s.log().State(found[len(found)-1].ID) == catalog.CopyStarted { // its broker may still abandon it
		found = found[:len(found)-1]
	}
	if len(found) > 0 && found[len(found)-1].Start >= s.End { // reading all manifests may take longer than restartWait
		s.missing.short = true
	}
	m.mu.Unlock()
	segments, errs := m.o.Storage.Describe(s.ctx, s.id, found)
	for i, err := range errs {
		switch {
		case err == nil && segments[i].Last >= s.LogStart && len(segments[i].Epochs) > 0:
			lost = append(lost, segments[i])
		case err == nil:
		case !remote.IsDamage(err):
			return nil, err
		case i == len(found)-1 && found[i].Start >= s.End: // an earlier one only leaves a gap
			return nil, fmt.Errorf("the end of the last segment is unknown, so repair its objects or move them out of the store: %w", err)
		}
	}
	return lost, nil
}

// mayBeBackup reports whether the controllers may have gone back together with the log.
func (s *situation) mayBeBackup() bool {
	return s.state.Doubt == integrity.Restarted || s.state.Doubt == integrity.Unwritten
}

// adopt writes the records of segments that the catalog has lost.
func (m *Manager) adopt(s *situation, lost []*catalog.Segment) error {
	for some := range slices.Chunk(lost, deleteBatch) {
		var records []catalog.Record
		for _, seg := range some {
			// Controllers that are from a backup, like this log, give out the segment's producer ids again.
			own := !s.mayBeBackup() && s.Epoch-seg.LastEpoch() < catalog.RestoreEpochMargin
			records = append(records, catalog.Recovered(seg, own, m.nowMs())...)
		}
		if err := s.shard.write(s.ctx, records...); err != nil {
			return err
		}
	}
	if len(lost) > 0 {
		m.o.Logger.Warn("Segments that "+ids.RemoteMetadataTopic+" had lost were found in remote storage, and are served again",
			zap.Stringer("partition", s.id.TopicPartition), zap.Int("segments", len(lost)))
	}
	return nil
}

// continueAfter gives a leader the lineage of the newest remote segment. `found` has had no finished records.
func (m *Manager) continueAfter(s *situation, id ids.UUID, found []remote.Stored) error {
	m.mu.Lock()
	newest := s.log().Newest()
	m.mu.Unlock()
	if newest == nil || newest.ID != id {
		return errLater
	}
	snapshot, stored, err := m.stateAfter(s.ctx, s.shard, newest)
	if err != nil && !remote.IsDamage(err) {
		return err
	}
	if err != nil {
		m.o.Logger.Error("The last remote segments are unreadable, so transactions that began in them cannot be aborted: run gregor check --store, and "+
			"delete the records up to their end instead of recovering them", zap.Stringer("partition", s.id.TopicPartition), zap.Error(err))
	}
	after := partlog.RemotePart{End: newest.Last + 1, Epochs: stored, Producers: snapshot}
	if err := s.setAside(after.Epochs); err != nil {
		return fmt.Errorf("%w: %w", errLocal, err)
	}
	deletedBefore := s.LogStart
	if len(after.Epochs) > 0 { // the checkpoint begins at the log start of its time
		deletedBefore = max(deletedBefore, after.Epochs[0].Start)
	}
	m.mu.Lock()
	after.Start, after.Epochs = s.log().Lineage(newest, after.Epochs)
	restored := s.log().JustRestored()
	m.mu.Unlock()
	// A first segment without its manifest must become a gap, which is reported. Below the log start, it could never return.
	if s.wait.adopted && len(found) > 0 {
		after.Start = min(after.Start, max(found[0].Start, deletedBefore))
	} else if restored && deletedBefore < after.Start {
		first, err := m.o.Storage.FirstUnreadable(s.ctx, s.id, after.Start)
		if err != nil {
			return err
		}
		after.Start = max(first, deletedBefore)
	}
	after.Start = max(after.Start, s.LogStart)
	replaced, err := s.replica.ContinueRemote(s.Epoch, after)
	if err != nil {
		return fmt.Errorf("%w: %w", errLocal, err)
	}
	for _, o := range found {
		if !o.Uploaded && o.Start >= after.End {
			m.o.Logger.Warn("The log reuses the offsets of an incomplete remote segment. "+
				"Its objects may hold the last copy of records: back them up",
				zap.Stringer("partition", s.id.TopicPartition), zap.Strings("objects", o.Keys))
		}
	}
	if replaced {
		m.o.Logger.Info("A partition continues after its segments in remote storage", zap.Stringer("partition", s.id.TopicPartition),
			zap.Int64("log_start", int64(after.Start)), zap.Int64("log_end", int64(after.End)), zap.Int64("former_log_end", int64(s.End)))
	}
	m.served(s.task)
	return nil
}

// stateAfter returns the producer snapshot and the stored leader epochs at the end of a segment. The snapshot has only the open
// transactions if it was lost, or if the cluster gives its producer ids to others. With remote.IsDamage, it may lack some.
func (m *Manager) stateAfter(ctx context.Context, s *shard, seg *catalog.Segment) (snapshot []byte, stored []epochs.Entry, _ error) {
	snapshot, checkpoint, err := m.o.Storage.StateAfter(ctx, seg)
	if err != nil && !remote.IsDamage(err) {
		return nil, nil, err
	}
	if history, invalid := epochs.Parse(checkpoint); err == nil && invalid == nil {
		if stored = history.Entries(); seg.Broker != ids.NoNode {
			return snapshot, stored, nil
		}
	}
	m.mu.Lock()
	pieces := s.catalog.Log(seg.Partition.Key()).Through(seg, stored)
	m.mu.Unlock()
	open, failure := m.o.Storage.OpenTransactions(ctx, pieces)
	if err != nil && failure == nil {
		m.o.Logger.Warn("A remote segment has lost its indexes, so its open transactions were found in the batches: run gregor check --store",
			zap.Stringer("partition", seg.Partition.TopicPartition), zap.Error(err))
	}
	if len(open) == 0 {
		return nil, stored, failure
	}
	return producers.EncodeInfo(open), stored, failure
}

// setAside keeps the local records that the store is not known to have. `stored` begins at the log start of the last copy.
func (s *situation) setAside(stored []epochs.Entry) error {
	from := s.LocalStart
	if len(stored) > 0 {
		from = max(from, stored[0].Start)
	}
	if !s.wait.adopted { // after a return to a backup, equal epochs do not prove equal records
		from = s.view.CoveredUntil(from)
	}
	if from >= s.End || s.wait.setAsideEnd == s.End {
		return nil
	}
	err := s.replica.SetAside(from)
	if err == nil {
		s.wait.setAsideEnd = s.End
	}
	return err
}
