package offsets

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// The offsets of a deleted topic get tombstones at once, as in Kafka. If the topic can return, they are first copied to
// records of another type, whose keys have the topic's id. No request sees these kept offsets, a new topic of the same
// name does not overwrite them, and Apache Kafka skips them.
//
// A purge and DeleteGroups remove the kept offsets, but the expiry of an empty group does not. OffsetFetch returns no
// offsets before the coordinator has learned of the return, and COORDINATOR_LOAD_IN_PROGRESS while it restores them.
//
//	committed ──Keep──▶ kept ──the topic returns──▶ committed, unless the group has committed since
//	pending ────Keep──▶ kept for its producer ──the transaction commits──▶ kept

// keptOffsets has the kept offsets of one shard.
type keptOffsets struct {
	groups     map[string]map[ids.TopicID]map[int32]keptPartition
	byTopic    modern.GroupIndex[ids.TopicID]
	byProducer map[int64]map[records.KeptOffsetKey]struct{} // those whose transactions are open
	count      int
}

// keptPartition has the kept offsets of one group and partition by producer. The committed one has batch.NoProducerID.
type keptPartition map[int64]keptOffset

type keptOffset struct {
	records.KeptOffsetValue
	open, aborted bool // its transaction
}

// ReplayKept applies the record of a kept offset. If v is nil, the record is a tombstone.
func (s *Store) ReplayKept(key records.KeptOffsetKey, v *records.KeptOffsetValue) {
	k := &s.kept
	if v == nil {
		k.remove(key)
		return
	}
	open := key.ProducerID != batch.NoProducerID
	topics := ensure(&k.groups, key.GroupID)
	parts := topics[key.TopicID]
	if _, exists := parts[key.Partition][key.ProducerID]; !exists {
		k.count++
	}
	ensure(&parts, key.Partition)[key.ProducerID] = keptOffset{KeptOffsetValue: *v, open: open}
	topics[key.TopicID] = parts
	k.byTopic.Add(key.TopicID, key.GroupID)
	if open {
		ensure(&k.byProducer, key.ProducerID)[key] = struct{}{}
	}
}

// ensure returns the inner map of a key, and creates both maps if necessary.
func ensure[Outer ~map[K]Inner, Inner ~map[L]V, K, L comparable, V any](outer *Outer, key K) Inner {
	if *outer == nil {
		*outer = Outer{}
	}
	if (*outer)[key] == nil {
		(*outer)[key] = Inner{}
	}
	return (*outer)[key]
}

func (k *keptOffsets) remove(key records.KeptOffsetKey) {
	delete(k.byProducer[key.ProducerID], key)
	if len(k.byProducer[key.ProducerID]) == 0 {
		delete(k.byProducer, key.ProducerID)
	}
	topics := k.groups[key.GroupID]
	parts := topics[key.TopicID]
	if _, exists := parts[key.Partition][key.ProducerID]; exists {
		k.count--
	}
	delete(parts[key.Partition], key.ProducerID)
	if len(parts[key.Partition]) == 0 {
		delete(parts, key.Partition)
	}
	if len(parts) == 0 {
		delete(topics, key.TopicID)
		k.byTopic.Remove(key.TopicID, key.GroupID)
	}
	if len(topics) == 0 {
		delete(k.groups, key.GroupID)
	}
}

// endTransaction applies a marker in memory. SettleKept must store the result, because compaction removes the marker.
func (k *keptOffsets) endTransaction(producer int64, committed bool) {
	for key := range k.byProducer[producer] {
		all := k.groups[key.GroupID][key.TopicID][key.Partition]
		all[producer] = keptOffset{KeptOffsetValue: all[producer].KeptOffsetValue, aborted: !committed}
	}
	delete(k.byProducer, producer)
}

// KeptTopicsOf yields the topics in which a group has kept offsets, in any order.
func (s *Store) KeptTopicsOf(group string) iter.Seq[ids.TopicID] {
	return maps.Keys(s.kept.groups[group])
}

// KeptTopics returns the topics that have kept offsets, in order.
func (s *Store) KeptTopics() []ids.TopicID {
	var all []ids.TopicID
	for _, topics := range s.kept.groups {
		all = slices.AppendSeq(all, maps.Keys(topics))
	}
	slices.SortFunc(all, compareTopics)
	return slices.Compact(all)
}

func compareTopics(a, b ids.TopicID) int { return bytes.Compare(a[:], b[:]) }

// Keep is TopicDeleted for a topic that can return. Each copy precedes its tombstone, so the records may be split.
// Offsets without a topic id count only if `unidentified` is set.
func (s *Store) Keep(name string, id ids.TopicID, unidentified bool) []runtime.Record {
	matches := func(c Committed) bool { return c.TopicID == id || unidentified && c.TopicID.IsZero() }
	var out []runtime.Record
	for _, p := range s.keysOf(name, matches) {
		if c, ok := s.Get(p.group, p.topic, p.partition); ok && matches(c) {
			out = append(out, keptRecord(p, id, batch.NoProducerID, c))
		}
		for _, producer := range slices.Sorted(maps.Keys(s.openProducers[p])) {
			if c := s.pending[producer][p]; matches(c) {
				out = append(out, keptRecord(p, id, producer, c))
			}
		}
		out = append(out, tombstone(p))
	}
	return out
}

func keptRecord(p offsetKey, topic ids.TopicID, producer int64, c Committed) runtime.Record {
	return modern.Put(
		&records.KeptOffsetKey{GroupID: p.group, TopicID: topic, Partition: p.partition, ProducerID: producer},
		&records.KeptOffsetValue{Offset: c.Offset, LeaderEpoch: c.LeaderEpoch, Metadata: c.Metadata,
			ExpireTimestamp: c.ExpireTime, LogOffset: c.LogOffset})
}

// KeptTopic is what the metadata says about a topic with kept offsets. It is gone if it neither has a name nor waits.
type KeptTopic struct {
	ID    ids.TopicID
	Name  string // set if it has returned
	Waits bool   // it can return
}

// SettleKept returns the records that restore the kept offsets of a topic, delete them, or store the outcomes of their
// transactions. The records may be split. If `again` is set, it must be called again after the next marker.
// `hasOffsets` is false for a group whose kind commits no offsets.
func (s *Store) SettleKept(t KeptTopic, hasOffsets func(group string) bool, now int64) (out []runtime.Record, again bool) {
	for _, group := range s.kept.byTopic.Of(t.ID) {
		parts := s.kept.groups[group][t.ID]
		for _, n := range slices.Sorted(maps.Keys(parts)) {
			key, p, all := records.KeptOffsetKey{GroupID: group, TopicID: t.ID, Partition: n}, offsetKey{group, t.Name, n}, parts[n]
			current, exists := s.Get(group, t.Name, n)
			committedSince := exists && sameTopic(current.TopicID, t.ID)
			switch {
			case t.Waits:
				out = append(out, all.merge(key)...)
				again = again || all.hasOpen()
			case t.Name == "" || committedSince || !hasOffsets(group):
				out = append(out, all.tombstones(key)...)
			case all.hasOpen() || s.unstable(p): // a record that is written now would outrank the pending offset
				again = true
			default:
				if exists { // the deletion of the topic that had the name is not applied yet
					out = append(out, keptRecord(p, current.TopicID, batch.NoProducerID, current))
				}
				out = append(out, all.restore(p, t.ID, now)...)
				out = append(out, all.tombstones(key)...)
			}
		}
	}
	return out, again
}

func (all keptPartition) producers() []int64 { return slices.Sorted(maps.Keys(all)) }

func (all keptPartition) hasOpen() bool {
	return slices.ContainsFunc(all.producers(), func(id int64) bool { return all[id].open })
}

// latest returns the producer of the latest offset that is committed.
func (all keptPartition) latest() (producer int64, ok bool) {
	committed := slices.DeleteFunc(all.producers(), func(id int64) bool { return all[id].open || all[id].aborted })
	if len(committed) == 0 {
		return 0, false
	}
	return slices.MaxFunc(committed, func(a, b int64) int { return cmp.Compare(all[a].LogOffset, all[b].LogOffset) }), true
}

// merge replaces the offsets of ended transactions by one committed offset. The key lacks the producer.
func (all keptPartition) merge(key records.KeptOffsetKey) (out []runtime.Record) {
	if producer, ok := all.latest(); ok && producer != batch.NoProducerID {
		key.ProducerID = batch.NoProducerID
		out = append(out, modern.Put(&key, new(all[producer].KeptOffsetValue)))
	}
	for _, key.ProducerID = range all.producers() {
		if key.ProducerID != batch.NoProducerID && !all[key.ProducerID].open {
			out = append(out, modern.Tombstone(&key))
		}
	}
	return out
}

// restore commits the latest offset. Its retention begins again, because the group may have expired meanwhile.
func (all keptPartition) restore(p offsetKey, topic ids.TopicID, now int64) []runtime.Record {
	producer, ok := all.latest()
	if !ok {
		return nil
	}
	k := all[producer]
	v := records.OffsetCommitValue{Offset: k.Offset, LeaderEpoch: k.LeaderEpoch, Metadata: k.Metadata,
		CommitTimestamp: now, ExpireTimestamp: k.ExpireTimestamp, TopicID: topic}
	return []runtime.Record{{Key: key(p), Value: appendValue(nil, &v)}}
}

// tombstones deletes all offsets. The key lacks the producer.
func (all keptPartition) tombstones(key records.KeptOffsetKey) (out []runtime.Record) {
	for _, key.ProducerID = range all.producers() {
		out = append(out, modern.Tombstone(&key))
	}
	return out
}

// deleteGroup returns the tombstones of a group's kept offsets.
func (k *keptOffsets) deleteGroup(group string) (out []runtime.Record) {
	for _, topic := range slices.SortedFunc(maps.Keys(k.groups[group]), compareTopics) {
		parts := k.groups[group][topic]
		for _, n := range slices.Sorted(maps.Keys(parts)) {
			out = append(out, parts[n].tombstones(records.KeptOffsetKey{GroupID: group, TopicID: topic, Partition: n})...)
		}
	}
	return out
}
