package offsets

import (
	"cmp"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Replay applies one record. If v is nil, the record is a tombstone. The last two parameters are the
// record's offset in the log, and the id of the producer if the record belongs to a transaction.
func (s *Store) Replay(k *records.OffsetCommitKey, v *records.OffsetCommitValue, at ids.Offset, producer int64) {
	p := offsetKey{k.Group, k.Topic, k.Partition}
	if v == nil {
		s.remove(p)
		for id := range s.openProducers[p] {
			s.removePending(p, id)
		}
		return
	}
	c := Committed{
		Offset: v.Offset, LeaderEpoch: v.LeaderEpoch, Metadata: v.Metadata, CommitTime: v.CommitTimestamp,
		ExpireTime: v.ExpireTimestamp, TopicID: v.TopicID, LogOffset: at,
	}
	if producer != batch.NoProducerID {
		s.addPending(p, c, producer)
		return
	}
	s.put(p, c)
}

func (s *Store) addPending(p offsetKey, c Committed, producer int64) {
	if s.pending[producer] == nil {
		s.pending[producer] = map[offsetKey]Committed{}
	}
	s.pending[producer][p] = c
	if s.openProducers[p] == nil {
		s.openProducers[p] = map[int64]struct{}{}
		s.openByGroup[p.group]++
	}
	s.openProducers[p][producer] = struct{}{}
}

func (s *Store) removePending(p offsetKey, producer int64) {
	if delete(s.pending[producer], p); len(s.pending[producer]) == 0 {
		delete(s.pending, producer)
	}
	if delete(s.openProducers[p], producer); len(s.openProducers[p]) > 0 {
		return
	}
	delete(s.openProducers, p)
	if s.openByGroup[p.group]--; s.openByGroup[p.group] == 0 {
		delete(s.openByGroup, p.group)
	}
}

// EndTransaction applies the marker that ends the producer's transaction.
func (s *Store) EndTransaction(producer int64, committed bool) {
	s.kept.endTransaction(producer, committed)
	for p, c := range s.pending[producer] {
		s.removePending(p, producer)
		if old, ok := s.Get(p.group, p.topic, p.partition); committed && (!ok || c.LogOffset > old.LogOffset) {
			s.put(p, c)
		}
	}
}

func compareKeys(a, b offsetKey) int {
	return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}
