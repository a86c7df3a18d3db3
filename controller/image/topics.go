package image

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Partition is the state of a partition. Its slices are read-only, and other partitions may
// share them.
type Partition struct {
	// Replicas are the assigned brokers. The first is the preferred leader.
	Replicas []ids.NodeID
	// Directories[i] is the log directory of Replicas[i]. It is UnassignedDir if the broker has not
	// reported the directory yet. It is MigratingDir if the record is older than metadata version 3.7-IV2,
	// when records had no directories.
	Directories []ids.DirectoryID
	// ISR is a subset of Replicas.
	ISR []ids.NodeID
	// Adding and Removing are the replicas that the current reassignment adds and removes.
	Adding, Removing []ids.NodeID
	// ELR are replicas that have left the ISR but still have every committed record.
	// LastKnownELR is the last leader before ISR and ELR became empty (KIP-966).
	ELR, LastKnownELR []ids.NodeID
	// AddedAt is the offset of the metadata log at which the partition was added to its topic. It is ids.NoOffset if a mirror or
	// a restore has added it. It is 0 if the partition was created with the topic, or if a snapshot has left it out.
	AddedAt ids.Offset
	// Leader is NoNode if the partition has no leader.
	Leader ids.NodeID
	// LeaderEpoch increases when the leader changes and, before metadata version 3.6, when the
	// ISR shrinks.
	LeaderEpoch ids.LeaderEpoch
	// PartitionEpoch increases by one with every change.
	PartitionEpoch int32
	// UncleanEpoch is a leader epoch, or 0. The leader may lack records that were committed in earlier epochs, because of an
	// unclean election. No record stores this value, so after a snapshot it is an upper bound.
	UncleanEpoch ids.LeaderEpoch
	// Recovering is set from an unclean election until the leader has recovered.
	Recovering bool
}

// HasLeader reports whether the partition has a leader.
func (p *Partition) HasLeader() bool { return p.Leader != ids.NoNode }

// DirectoryOf returns the log directory of the given broker's replica, or false if the broker has no
// replica.
func (p *Partition) DirectoryOf(broker ids.NodeID) (ids.DirectoryID, bool) {
	for i, r := range p.Replicas {
		if r == broker && i < len(p.Directories) {
			return p.Directories[i], true
		}
	}
	return ids.UnassignedDir, false
}

// Topic is a topic with its partitions, by index.
type Topic struct {
	Name       string
	ID         ids.TopicID
	Partitions []*Partition
	// CreatedAt is the offset of the metadata log at the topic's creation. It is ids.NoOffset if the topic has records from
	// before its creation: it is undeleted, restored, mirrored or copied. It is 0 if a snapshot has left it out.
	CreatedAt ids.Offset
	// FirstEpoch is above 0 if the topic was created with the name of a deleted one. Lower leader epochs belong to that topic.
	FirstEpoch ids.LeaderEpoch
}

// Internal reports whether the topic stores the state of a coordinator.
func (t *Topic) Internal() bool { return IsInternalTopic(t.Name) }

// Partition returns partition i, or nil.
func (t *Topic) Partition(i int32) *Partition {
	if i < 0 || int(i) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[i]
}

// PartitionsAt returns the index of the first partition that was added after an offset of the metadata log, or the
// number of partitions if there is none.
func (t *Topic) PartitionsAt(version ids.Offset) int32 {
	n := len(t.Partitions)
	for n > 0 && t.Partitions[n-1].AddedAt > version {
		n--
	}
	return int32(n)
}

// IsInternalTopic reports whether the topic stores the state of a coordinator.
func IsInternalTopic(name string) bool {
	return name == ids.OffsetsTopic || name == ids.TransactionsTopic || name == ids.ShareStateTopic
}

// Topics holds all topics. The zero value is empty.
type Topics struct {
	byName sortedmap.Map[string, *Topic]
	// byID has a 64-bit hash of the topic id as its key, because a hash is faster to compare than 16
	// bytes. The value is a slice, because several topics can have the same hash. Nearly always, this
	// slice has only one topic.
	byID sortedmap.Map[uint64, []*Topic]
	// folded finds topics by their name in metrics, where '.' is replaced by '_'. Several topics can have
	// the same name in metrics; see Colliding.
	folded     sortedmap.Map[string, []string]
	partitions int
}

func foldID(id ids.TopicID) uint64 {
	return binary.BigEndian.Uint64(id[:8]) ^ binary.BigEndian.Uint64(id[8:])
}

// ByName returns the topic with the given name, or nil.
func (t *Topics) ByName(name string) *Topic {
	topic, _ := sortedmap.Read(t.byName).Get(name)
	return topic
}

// ByID returns the topic with the given id, or nil.
func (t *Topics) ByID(id ids.TopicID) *Topic {
	bucket, _ := sortedmap.Read(t.byID).Get(foldID(id))
	for _, topic := range bucket {
		if topic.ID == id {
			return topic
		}
	}
	return nil
}

// Partition returns a partition by topic name and index, or nil.
func (t *Topics) Partition(tp ids.TopicPartition) *Partition {
	if topic := t.ByName(tp.Topic); topic != nil {
		return topic.Partition(tp.Partition)
	}
	return nil
}

// Each calls f for all topics, sorted by name, until f returns false.
func (t *Topics) Each(f func(*Topic) bool) {
	sortedmap.Read(t.byName).Scan(func(_ string, topic *Topic) bool { return f(topic) })
}

// EachFrom is like Each, but begins at a given name: it skips the topics that sort before this name.
func (t *Topics) EachFrom(from string, f func(*Topic) bool) {
	sortedmap.Read(t.byName).Ascend(from, func(_ string, topic *Topic) bool { return f(topic) })
}

// Len returns the number of topics.
func (t *Topics) Len() int { return sortedmap.Read(t.byName).Len() }

// PartitionCount returns the number of partitions of all topics.
func (t *Topics) PartitionCount() int { return t.partitions }

// copy returns a copy in constant time: both copies share the nodes of the trees. A shared node is
// copied only when one of the two trees changes it.
func (t *Topics) copy() *Topics {
	return &Topics{byName: sortedmap.Copy(t.byName), byID: sortedmap.Copy(t.byID), folded: sortedmap.Copy(t.folded), partitions: t.partitions}
}

func (t *Topics) set(topic *Topic) {
	old, replaced := sortedmap.Write(t.byName).Set(topic.Name, topic)
	t.partitions += len(topic.Partitions)
	switch {
	case replaced && old.ID == topic.ID:
		t.replaceID(old, topic)
		return
	case replaced:
		t.dropID(old)
	case nameMayCollide(topic.Name):
		k := foldName(topic.Name)
		names, _ := sortedmap.Read(t.folded).Get(k)
		sortedmap.Write(t.folded).Set(k, append(names[:len(names):len(names)], topic.Name))
	}
	key := foldID(topic.ID)
	bucket, _ := sortedmap.Read(t.byID).Get(key)
	sortedmap.Write(t.byID).Set(key, append(bucket[:len(bucket):len(bucket)], topic))
}

// replaceID replaces a topic in byID by its new state.
func (t *Topics) replaceID(old, topic *Topic) {
	t.partitions -= len(old.Partitions)
	key := foldID(topic.ID)
	bucket, _ := sortedmap.Read(t.byID).Get(key)
	bucket = slices.Clone(bucket)
	bucket[slices.Index(bucket, old)] = topic
	sortedmap.Write(t.byID).Set(key, bucket)
}

func (t *Topics) remove(topic *Topic) {
	if cur, ok := sortedmap.Read(t.byName).Get(topic.Name); ok && cur.ID == topic.ID {
		sortedmap.Write(t.byName).Delete(topic.Name)
		t.dropID(cur)
		t.dropFolded(topic.Name)
	}
}

func (t *Topics) dropID(topic *Topic) {
	key := foldID(topic.ID)
	bucket, _ := sortedmap.Read(t.byID).Get(key)
	var rest []*Topic
	for _, other := range bucket {
		if other.ID != topic.ID {
			rest = append(rest, other)
		}
	}
	if len(rest) == 0 {
		sortedmap.Write(t.byID).Delete(key)
	} else {
		sortedmap.Write(t.byID).Set(key, rest)
	}
	t.partitions -= len(topic.Partitions)
}

// nameMayCollide() reports whether the name contains '.' or '_'. Metric names use '_' for both.
func nameMayCollide(name string) bool { return strings.ContainsAny(name, "._") }

func foldName(name string) string { return strings.ReplaceAll(name, ".", "_") }

// Colliding returns a topic that has the same name in metrics as the given name. In metrics, '.' is
// replaced by '_'.
func (t *Topics) Colliding(name string) (string, bool) {
	if !nameMayCollide(name) {
		return "", false
	}
	names, _ := sortedmap.Read(t.folded).Get(foldName(name))
	if len(names) == 0 {
		return "", false
	}
	return names[0], true
}

func (t *Topics) dropFolded(name string) {
	if !nameMayCollide(name) {
		return
	}
	k := foldName(name)
	names, _ := sortedmap.Read(t.folded).Get(k)
	rest := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
	if len(rest) == 0 {
		sortedmap.Write(t.folded).Delete(k)
	} else {
		sortedmap.Write(t.folded).Set(k, rest)
	}
}

// LeaderBefore returns the leader that a transfer will replace, or NoNode if that leader's epoch has ended.
func (t *Topics) LeaderBefore(transfer records.LeaderTransfer) ids.NodeID {
	if topic := t.ByID(transfer.TopicID); topic != nil {
		if p := topic.Partition(transfer.Partition); p != nil && p.LeaderEpoch == transfer.LeaderEpoch {
			return p.Leader
		}
	}
	return ids.NoNode
}
