package groupcoord

import (
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// shard is the machine of one partition of __consumer_offsets: its groups and their
// committed offsets.
type shard struct {
	s         *Service
	partition int32
	cfg       *Config
	logger    *zap.Logger
	count     *counters
	image     func() modern.Image

	classic     *classicGroups
	consumer    *consumerGroups
	share       *shareGroups
	streams     *streamsGroups
	kinds       []groupKind // in the order of kindTable
	modernKinds []modernKind

	offsets       *offsets.Store
	keeper        offsetKeeper
	newPartitions newPartitions
	claims        claims.Table
	settlements   settlements
	loaded        bool
	sweep         sweep
	overdue       overdueOffsets
	loggedUnknown map[int16]struct{} // record types for which a skipped record was already logged

	loggedGaps      map[gap]bool
	loggedGapsSince int64 // ms

	groupsPart, membersPart fair.Part
	modernMembers           int // this shard's part of counters.modernMembers
}

func newShard(partition int32, s *Service, image func() modern.Image) *shard {
	sh := &shard{
		s: s, partition: partition, cfg: &s.cfg, logger: s.logger, count: &s.count, image: image, offsets: offsets.New(),
	}
	sh.keeper = offsetKeeper{store: sh.offsets, topics: s.topics, hasOffsets: func(id string) bool { return sh.share.Get(id) == nil }}
	sh.newPartitions.sh = sh
	for _, row := range kindTable {
		k := row.create(sh)
		sh.kinds = append(sh.kinds, k)
		if m, ok := k.(modernKind); ok {
			sh.modernKinds = append(sh.modernKinds, m)
		}
	}
	return sh
}

// context returns the time and the current metadata image.
func (s *shard) context(now int64) modern.DecisionContext {
	return modern.DecisionContext{Now: now, Image: s.image()}
}

// rebalanceFields returns the log fields of a rebalance that has ended. It returns nil if r is nil.
func rebalanceFields(r *extensions.Rebalance) []zap.Field {
	if r == nil {
		return nil
	}
	return []zap.Field{zap.Int32("from", r.From), zap.String("why", r.Reason), zap.Int64("ms", r.Ended-r.Began), zap.Strings("last", r.WaitingFor)}
}

// Replay implements runtime.Machine. It skips unknown record types, as Kafka does, so that the log of
// a newer broker can be read. If a record is malformed, the load fails, because the content of the
// record is lost.
func (s *shard) Replay(e runtime.Entry, loading bool) error {
	if s.offsets.ReplayRecord(&e, s.ensure) {
		return nil
	}
	key, err := records.ParseKey(e.Key)
	if err != nil {
		if isUnknown(err) {
			return nil
		}
		return err
	}
	value, _, err := records.ParseValue(key, e.Value)
	if err != nil {
		return err
	}
	if !loading {
		defer s.newPartitions.replayed(key, value)
	}
	switch k := key.(type) {
	case *records.NewPartitionsKey:
		v, _ := value.(*records.NewPartitionsValue)
		s.newPartitions.Replay(k, v)
	case *records.OldestMemberKey:
		v, _ := value.(*records.OldestMemberValue)
		s.newPartitions.ReplayOldestMember(k.GroupID, v)
	case *records.GrowthCheckedKey:
		v, _ := value.(*records.GrowthCheckedValue)
		s.newPartitions.replayCheck(v)
	case *records.OffsetCommitKey:
		v, _ := value.(*records.OffsetCommitValue)
		s.replayOffset(k, v, e)
	case *records.LegacyOffsetCommitKey:
		s.replayLegacyOffset(k, value, e)
	case *records.KeptOffsetKey:
		v, _ := value.(*records.KeptOffsetValue)
		s.offsets.ReplayKept(*k, v)
	case *records.ShareClaimKey:
		v, _ := value.(*records.ShareClaimValue)
		return s.claims.Replay(k, v, e.ProducerID)
	case *records.RetiredShareEpochKey:
		v, _ := value.(*records.RetiredShareEpochValue)
		s.share.ReplayRetiredEpoch(v)
	case *records.GroupMetadataKey:
		v, _ := value.(*records.GroupMetadataValue)
		s.classic.Replay(k.Group, v, loading, e.Timestamp)
	case *records.GroupAmendmentKey:
		v, _ := value.(*records.GroupAmendmentValue)
		s.classic.ReplayAmendment(k.GroupID, v, loading)
	default:
		s.replayModern(key, value, loading, e.Timestamp)
	}
	return nil
}

// ensure creates the group that a committed offset belongs to, unless the group exists.
func (s *shard) ensure(group []byte) {
	for _, k := range s.modernKinds {
		if k.Has(group) {
			return
		}
	}
	s.classic.EnsureBytes(group)
}

// replayModern applies a record of a modern group. If earlier offset commits have created a simple
// group with this id, the first record of the new group replaces the simple group.
func (s *shard) replayModern(key, value records.Record, loading bool, now int64) {
	for _, k := range s.modernKinds {
		id, ok := k.GroupOf(key)
		if !ok {
			continue
		}
		if value != nil && s.classic.Get(id) != nil {
			s.classic.Replay(id, nil, loading, now)
		}
		k.Replay(key, value, loading, now)
		k.logReplayed()
		if _, g := s.find(id); value == nil && g == nil && s.offsets.Has(id) {
			s.classic.Ensure(id, now) // creates a simple group, because the offsets of the deleted group are still stored
		}
		return
	}
	s.logSkipped(key.ApiKey())
}

// logSkipped is called for each skipped record of an unsupported group type. It writes one log line per
// record type.
func (s *shard) logSkipped(kind int16) {
	if _, told := s.loggedUnknown[kind]; told {
		return
	}
	if s.loggedUnknown == nil {
		s.loggedUnknown = map[int16]struct{}{}
	}
	s.loggedUnknown[kind] = struct{}{}
	s.logger.Warn("skipping records of an unsupported group type",
		zap.Int16("type", kind), zap.Int32("partition", s.partition))
}

func (s *shard) replayOffset(k *records.OffsetCommitKey, v *records.OffsetCommitValue, e runtime.Entry) {
	if _, g := s.find(k.Group); v != nil && g == nil {
		s.classic.Ensure(k.Group, classic.NeverJoined)
	}
	s.offsets.Replay(k, v, e.Offset, e.ProducerID)
}

// replayLegacyOffset converts an offset record of a Kafka version before 0.9.
func (s *shard) replayLegacyOffset(k *records.LegacyOffsetCommitKey, value records.Record, e runtime.Entry) {
	key := &records.OffsetCommitKey{Group: k.Group, Topic: k.Topic, Partition: k.Partition}
	old, ok := value.(*records.LegacyOffsetCommitValue)
	if !ok {
		s.replayOffset(key, nil, e)
		return
	}
	v := &records.OffsetCommitValue{}
	v.Default()
	v.Offset, v.Metadata, v.CommitTimestamp = old.Offset, old.Metadata, old.CommitTimestamp
	s.replayOffset(key, v, e)
}

// EndTransaction implements runtime.Machine.
func (s *shard) EndTransaction(producerID int64, committed bool) {
	s.offsets.EndTransaction(producerID, committed)
	s.keeper.transactionEnded()
	s.endClaims(producerID, committed)
}

// Loaded implements runtime.Machine.
func (s *shard) Loaded(now int64) runtime.Outcome {
	s.sweep.next = now + s.cfg.OffsetsRetentionCheck
	for _, k := range s.modernKinds {
		k.Loaded(s.context(now))
	}
	s.loaded = true
	s.newPartitions.loaded()
	s.measureOverdue(now)
	s.settleSoon(s.claims.Unsettled())
	out := s.classic.outcome(s.classic.Loaded(now), nil)
	out.Records = append(out.Records, s.keeper.keepMissed()...) // before the first request
	return s.keeper.retrying(out)
}

// Deadline implements runtime.Machine.
func (s *shard) Deadline() (int64, bool) {
	var d deadline
	for _, k := range s.kinds {
		d.add(k.deadline())
	}
	d.add(s.settlements.due.at, s.settlements.due.set)
	d.add(s.keeper.due.at, s.keeper.due.set)
	d.add(s.newPartitions.deadline())
	d.add(s.nextSweep())
	return d.at, d.set
}

// deadline is the earliest of several deadlines.
type deadline struct {
	at  int64 // ms
	set bool
}

func (d *deadline) add(at int64, set bool) {
	if set && (!d.set || at < d.at) {
		*d = deadline{at, true}
	}
}

// Expire implements runtime.Machine.
func (s *shard) Expire(now int64) runtime.Outcome {
	for _, k := range s.kinds {
		if at, ok := k.deadline(); ok && at <= now {
			return k.expire(now)
		}
	}
	if d := s.settlements.due; d.set && d.at <= now {
		return s.settleDue(now)
	}
	if d := s.keeper.due; d.set && d.at <= now {
		return s.keeper.expire(now)
	}
	if at, ok := s.newPartitions.deadline(); ok && at <= now {
		return s.newPartitions.expire()
	}
	return s.sweepStep(now)
}

// ShiftDeadlines implements runtime.Machine.
func (s *shard) ShiftDeadlines(ms int64) {
	for _, k := range s.kinds {
		k.Shift(ms)
	}
	s.settlements.shift(ms)
	s.keeper.due.at += ms
	s.newPartitions.retryAt += ms
	s.sweep.next += ms
}

// Unloaded implements runtime.Machine.
func (s *shard) Unloaded() {
	s.groupsPart.Set(s.s.tables.Groups, 0, 0)
	s.membersPart.Set(s.s.tables.Members, 0, 0)
	s.setModernMembers(0)
	s.setOverdueBytes(0)
	s.classic.unload()
	for i, k := range s.kinds {
		s.count.rebalances[i].Add(k.Rebalances())
	}
}
