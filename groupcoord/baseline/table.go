package baseline

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// About the memory of each entry, in bytes, without names.
const (
	groupBytes    = 300
	baselineBytes = 110
	// TopicBytes is the memory of a baseline whose topic has a name of usual length.
	TopicBytes = baselineBytes + 30
)

// Table holds the baselines of one shard's groups. The zero value is empty.
type Table struct {
	groups map[string]map[string]*baseline // by group and topic name; no inner map is empty
	// oldest replaces Member.JoinedAt after a load, because the records of members lack it.
	oldest map[string]ids.Offset
	bytes  int

	sightings []sighting // the oldest first; not stored
}

// baseline is the baseline of one group and topic name.
type baseline struct {
	records.TopicBaselineValue
	graceEnd int64 // ms; 0 while the grace period is not running. It is not stored, so a load restarts the period
}

func (b *baseline) bytes(topic string) int { return baselineBytes + len(topic) + 4*len(b.New) }

// isNew reports whether a partition of an existing topic is outside the baseline.
func isNew(b *records.TopicBaselineValue, t modern.Topic, partition int32) bool {
	if b.TopicID != t.ID {
		return t.CreatedAt != ids.NoOffset
	}
	_, listed := slices.BinarySearch(b.New, partition)
	return listed || partition >= b.Partitions
}

// IsNew reports whether a group without an offset in the partition starts at its first record.
func (x *Table) IsNew(group string, t modern.Topic, partition int32) bool {
	b := x.groups[group][t.Name]
	return b != nil && partition >= 0 && partition < t.Partitions && isNew(&b.TopicBaselineValue, t, partition)
}

// Topics returns the names of the topics for which the group has a baseline, in order.
func (x *Table) Topics(group string) []string { return slices.Sorted(maps.Keys(x.groups[group])) }

// NewIn returns the new partitions of a topic in which the group has no offset, in order.
func (x *Table) NewIn(group string, t modern.Topic, offsets Offsets) []int32 {
	b := x.groups[group][t.Name]
	if b == nil {
		return nil
	}
	return advance(b.TopicBaselineValue, t, offsets).New
}

// Has reports whether the group has any baseline.
func (x *Table) Has(group string) bool { return x.groups[group] != nil }

// IsEmpty reports whether the table has no records.
func (x *Table) IsEmpty() bool { return len(x.groups)+len(x.oldest) == 0 }

// Groups returns the groups that have records, in order.
func (x *Table) Groups() []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(x.groups)), maps.Keys(x.oldest))
	slices.Sort(all)
	return slices.Compact(all)
}

// Bytes returns about the memory of the table.
func (x *Table) Bytes() int { return x.bytes + len(x.groups)*groupBytes }

// Replay applies the record of a baseline. If v is nil, the record is a tombstone.
func (x *Table) Replay(k *records.TopicBaselineKey, v *records.TopicBaselineValue) {
	topics := x.groups[k.GroupID]
	if old := topics[k.Topic]; old != nil {
		x.bytes -= old.bytes(k.Topic)
	}
	if v == nil {
		delete(topics, k.Topic)
		if len(topics) == 0 {
			delete(x.groups, k.GroupID)
		}
		return
	}
	if x.groups == nil {
		x.groups = map[string]map[string]*baseline{}
	}
	if topics == nil {
		topics = map[string]*baseline{}
		x.groups[k.GroupID] = topics
	}
	b := &baseline{TopicBaselineValue: *v}
	topics[k.Topic] = b
	x.bytes += b.bytes(k.Topic)
}

// ReplayOldestMember applies the record of a group's oldest member. If v is nil, the record is a tombstone.
func (x *Table) ReplayOldestMember(group string, v *records.OldestMemberValue) {
	if v == nil {
		delete(x.oldest, group)
		return
	}
	if x.oldest == nil {
		x.oldest = map[string]ids.Offset{}
	}
	x.oldest[group] = v.JoinedAt
}

// Shift moves all times, after a change of the wall clock.
func (x *Table) Shift(ms int64) {
	for i := range x.sightings {
		x.sightings[i].at += ms
	}
	for _, topics := range x.groups {
		for _, b := range topics {
			if b.graceEnd != 0 {
				b.graceEnd += ms
			}
		}
	}
}

// DeleteGroup returns the tombstones of a group's records.
func (x *Table) DeleteGroup(group string) (out []runtime.Record) {
	for _, topic := range x.Topics(group) {
		out = append(out, tombstone(group, topic))
	}
	if _, stored := x.oldest[group]; stored {
		out = append(out, modern.Tombstone(&records.OldestMemberKey{GroupID: group}))
	}
	return out
}

// DeleteTopic returns the tombstone of a baseline, if the baseline exists.
func (x *Table) DeleteTopic(group, topic string) []runtime.Record {
	if x.groups[group][topic] == nil {
		return nil
	}
	return []runtime.Record{tombstone(group, topic)}
}

func put(group, topic string, v records.TopicBaselineValue) runtime.Record {
	return modern.Put(&records.TopicBaselineKey{GroupID: group, Topic: topic}, &v)
}

func tombstone(group, topic string) runtime.Record {
	return modern.Tombstone(&records.TopicBaselineKey{GroupID: group, Topic: topic})
}
