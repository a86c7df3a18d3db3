// Package offsets stores the committed offsets of one shard's groups: one per group, topic and
// partition. It is pure: requests and the time are arguments, records and responses are results, and
// only Replay changes the state.
//
// # Transactions
//
// An offset that belongs to a transaction is pending until the log has the marker that ends the
// transaction. A commit marker makes the pending offset visible, unless a newer offset for the same
// group and partition was already applied. The newer offset is the one whose record has the higher
// offset in the log. The order in which records and markers are applied does not show which offset is
// newer, because compaction may have removed some records and markers. A tombstone removes pending
// offsets too.
//
// # Invariants
//
//   - The state equals the replay of the log, whether or not the log was compacted. Only Progress may know less.
//   - openProducers[k] contains a producer if and only if pending[producer] contains k.
//   - No map in a Store is empty: groups, topics and producers without entries are
//     removed.
package offsets

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Committed is one committed offset.
type Committed struct {
	Offset      ids.Offset      // next record to read
	LeaderEpoch ids.LeaderEpoch // of the last record read, -1 unknown
	Metadata    string
	CommitTime  int64       // ms
	ExpireTime  int64       // ms; -1: the broker's retention applies
	TopicID     ids.TopicID // zero: unknown
	LogOffset   ids.Offset  // of the record in __consumer_offsets
	Progress
}

// partitions holds the offsets of one topic by partition. Its values are pointers, because a map has room for at least eight.
type partitions map[int32]*Committed

// offsetKey identifies a committed offset.
type offsetKey struct {
	group, topic string
	partition    int32
}

// Store holds the offsets of one shard.
type Store struct {
	groups        map[string]map[string]partitions
	pending       map[int64]map[offsetKey]Committed // by producer id
	openProducers map[offsetKey]map[int64]struct{}  // producers with a pending offset
	openByGroup   map[string]int                    // number of keys with pending offsets, by group
	byTopic       modern.GroupIndex[string]         // groups with committed offsets
	count         int
	bytes         int      // of the committed offsets
	last          lastUsed // see partitionsOf
	kept          keptOffsets
}

// New returns an empty store.
func New() *Store {
	return &Store{
		groups: map[string]map[string]partitions{}, pending: map[int64]map[offsetKey]Committed{},
		openProducers: map[offsetKey]map[int64]struct{}{}, openByGroup: map[string]int{},
	}
}

// Len returns the number of committed offsets.
func (s *Store) Len() int { return s.count }

// Empty reports whether there are neither committed nor pending offsets.
func (s *Store) Empty() bool { return s.count == 0 && len(s.pending) == 0 }

// Has reports whether the group has committed or pending offsets.
func (s *Store) Has(group string) bool { return s.groups[group] != nil || s.openByGroup[group] > 0 }

// Get returns the committed offset of a partition.
func (s *Store) Get(group, topic string, partition int32) (Committed, bool) {
	if c := s.groups[group][topic][partition]; c != nil {
		return *c, true
	}
	return Committed{}, false
}

func (s *Store) put(p offsetKey, c Committed) {
	topics := s.groups[p.group]
	if topics == nil {
		topics = map[string]partitions{}
		s.groups[p.group] = topics
	}
	parts := topics[p.topic]
	if parts == nil {
		parts = partitions{}
		topics[p.topic] = parts
		s.byTopic.Add(p.topic, p.group)
	}
	s.set(parts, p.topic, p.partition, c)
}

func (s *Store) set(parts partitions, topic string, partition int32, c Committed) {
	old, exists := parts[partition]
	if exists {
		c.Progress = old.after(c.Offset-old.Offset, c.CommitTime)
	} else {
		c.Progress = Progress{MovedAt: c.CommitTime}
		old = new(Committed)
		s.count++
		s.bytes += sizeOfTopic(topic, len(parts)+1) - sizeOfTopic(topic, len(parts))
		parts[partition] = old
	}
	s.bytes += len(c.Metadata) - len(old.Metadata)
	*old = c
}

func (s *Store) remove(p offsetKey) {
	topics := s.groups[p.group]
	parts := topics[p.topic]
	if _, ok := parts[p.partition]; !ok {
		return
	}
	s.count--
	s.bytes -= len(parts[p.partition].Metadata) + sizeOfTopic(p.topic, len(parts)) - sizeOfTopic(p.topic, len(parts)-1)
	s.last = lastUsed{} // s.last may be a map that is deleted below
	delete(parts, p.partition)
	if len(parts) == 0 {
		delete(topics, p.topic)
		s.byTopic.Remove(p.topic, p.group)
	}
	if len(topics) == 0 {
		delete(s.groups, p.group)
	}
}

// unstable reports whether an open transaction has a pending offset for the key.
func (s *Store) unstable(p offsetKey) bool { return len(s.openProducers[p]) > 0 }

// TopicsOf returns the names of the group's topics in order.
func (s *Store) TopicsOf(group string) []string {
	return slices.Sorted(maps.Keys(s.groups[group]))
}

// sorted returns the partition numbers in order.
func (p partitions) sorted() []int32 {
	out := make([]int32, 0, len(p))
	for n := range p {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// pendingOf returns the keys of the group's pending offsets in order.
func (s *Store) pendingOf(group string) []offsetKey {
	if s.openByGroup[group] == 0 {
		return nil
	}
	var out []offsetKey
	for p := range s.openProducers {
		if p.group == group {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, compareKeys)
	return out
}
