package starts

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
	groupBytes = 300
	topicBytes = 130
)

// entry has the new partitions of one group and topic.
type entry = records.NewPartitionsValue

// Table holds the new partitions of one shard's groups. The zero value is empty.
type Table struct {
	// Checked is the version of the metadata image after which an added partition is new to each group that reads its topic.
	Checked ids.Offset

	groups map[string]map[string]*entry // by group and topic name; no inner map is empty
	oldest map[string]ids.Offset        // by group
	bytes  int
}

// Topics returns the names of the topics for which the group has a record, in order.
func (x *Table) Topics(group string) []string { return slices.Sorted(maps.Keys(x.groups[group])) }

// Has reports whether the group has a record for any topic.
func (x *Table) Has(group string) bool { return x.groups[group] != nil }

// IsEmpty reports whether no group has a record.
func (x *Table) IsEmpty() bool { return len(x.groups)+len(x.oldest) == 0 }

// Groups returns the groups that have records, in order.
func (x *Table) Groups() []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(x.groups)), maps.Keys(x.oldest))
	slices.Sort(all)
	return slices.Compact(all)
}

// AwaitingRecords returns the partitions whose starts the group has fetched, and in which no record was found yet.
func (x *Table) AwaitingRecords(group string) (out []ids.TopicIDPartition) {
	for _, e := range x.groups[group] {
		for _, f := range e.Fetched {
			if f.AssignedIn == 0 {
				out = append(out, ids.TopicIDPartition{Topic: e.TopicID, Partition: f.Partition})
			}
		}
	}
	return out
}

// OldestJoin returns a version of the metadata image before which no present member of a group has joined.
func (x *Table) OldestJoin(group string) (version ids.Offset, isKnown bool) {
	version, isKnown = x.oldest[group]
	return version, isKnown
}

// Bytes returns about the memory of the table.
func (x *Table) Bytes() int { return x.bytes + len(x.groups)*groupBytes }

func sizeOf(topic string, e *entry) int {
	if e == nil {
		return 0
	}
	return topicBytes + len(topic) + 4*len(e.New) + 8*len(e.Fetched)
}

// Replay applies a record of new partitions. If v is nil, the record is a tombstone.
func (x *Table) Replay(k *records.NewPartitionsKey, v *records.NewPartitionsValue) {
	topics := x.groups[k.GroupID]
	x.bytes += sizeOf(k.Topic, v) - sizeOf(k.Topic, topics[k.Topic])
	if v == nil {
		delete(topics, k.Topic)
		if len(topics) == 0 {
			delete(x.groups, k.GroupID)
		}
		return
	}
	if x.groups == nil {
		x.groups = map[string]map[string]*entry{}
	}
	if topics == nil {
		topics = map[string]*entry{}
		x.groups[k.GroupID] = topics
	}
	topics[k.Topic] = v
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

// DeleteGroup returns the tombstones of a group's records.
func (x *Table) DeleteGroup(group string) (out []runtime.Record) {
	for _, topic := range x.Topics(group) {
		out = append(out, x.DeleteTopic(group, topic)...)
	}
	if _, isStored := x.oldest[group]; isStored {
		out = append(out, modern.Tombstone(&records.OldestMemberKey{GroupID: group}))
	}
	return out
}

// DeleteTopic returns the tombstone of a group's record for a topic, if the record exists.
func (x *Table) DeleteTopic(group, topic string) []runtime.Record { return x.write(group, topic, nil) }

// write returns the record that replaces an entry, unless it is equal. A nil entry deletes it.
func (x *Table) write(group, topic string, e *entry) []runtime.Record {
	old := x.groups[group][topic]
	switch {
	case old == nil && e == nil || old != nil && e != nil && equal(old, e):
		return nil
	case e == nil:
		return []runtime.Record{modern.Tombstone(&records.NewPartitionsKey{GroupID: group, Topic: topic})}
	}
	return []runtime.Record{modern.Put(&records.NewPartitionsKey{GroupID: group, Topic: topic}, e)}
}

func equal(a, b *entry) bool {
	return a.TopicID == b.TopicID && a.Partitions == b.Partitions && slices.Equal(a.New, b.New) && slices.Equal(a.Fetched, b.Fetched)
}
