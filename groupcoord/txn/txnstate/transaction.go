package txnstate

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// Status is the state of a transactional id, as numbered in the log.
type Status int8

// The states.
const (
	Empty             Status = staterecords.Empty
	Ongoing           Status = staterecords.Ongoing
	PrepareCommit     Status = staterecords.PrepareCommit
	PrepareAbort      Status = staterecords.PrepareAbort
	CompleteCommit    Status = staterecords.CompleteCommit
	CompleteAbort     Status = staterecords.CompleteAbort
	Dead              Status = staterecords.Dead
	PrepareEpochFence Status = staterecords.PrepareEpochFence
)

var statusNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

func (s Status) String() string {
	if s < 0 || int(s) >= len(statusNames) {
		return "Unknown"
	}
	return statusNames[s]
}

// StatusOf finds a state by its name.
func StatusOf(name string) (Status, bool) {
	i := slices.Index(statusNames[:], name)
	return Status(i), i >= 0
}

const (
	noProducer = -1
	noEpoch    = -1
	// NoTimeout is the timeout of a transaction that is part of a two-phase commit (KIP-939). The
	// coordinator never aborts such a transaction by itself.
	NoTimeout = math.MaxInt32
	// lastEpoch is the largest epoch that a producer may use. The epoch after lastEpoch is reserved for
	// the markers that end the producer's last transaction.
	lastEpoch = math.MaxInt16 - 1
)

// Producer is a producer id with its epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// Transaction is the state of one transactional id.
type Transaction struct {
	ID string
	// Value is the state as it is in the log. Topics and partitions are in order.
	Value staterecords.TransactionLogValue

	abortedBy *Producer // the last producer that has asked this coordinator for an abort
	// completedHere is false while the last transaction is one that an earlier coordinator has completed.
	completedHere bool
	timeout       timer.Timer[*Transaction]
}

// Status is the state of the transactional id.
func (t *Transaction) Status() Status { return Status(t.Value.TransactionStatus) }

// Producer is the producer that may use the transactional id.
func (t *Transaction) Producer() Producer {
	return Producer{t.Value.ProducerID, t.Value.ProducerEpoch}
}

// isCompleting returns true while markers are being written.
func (t *Transaction) isCompleting() bool {
	return t.Status() == PrepareCommit || t.Status() == PrepareAbort
}

// epochsUsedUp returns true if the producer id has no epoch left.
func (t *Transaction) epochsUsedUp() bool { return t.Value.ProducerEpoch >= lastEpoch }

// Has reports whether the partition belongs to the transaction.
func (t *Transaction) Has(tp ids.TopicPartition) bool {
	i, ok := findTopic(t.Value.TransactionPartitions, tp.Topic)
	if !ok {
		return false
	}
	_, ok = slices.BinarySearch(t.Value.TransactionPartitions[i].PartitionIDs, tp.Partition)
	return ok
}

// Partitions lists the partitions of the transaction, in order.
func (t *Transaction) Partitions() []ids.TopicPartition {
	var out []ids.TopicPartition
	for _, topic := range t.Value.TransactionPartitions {
		for _, p := range topic.PartitionIDs {
			out = append(out, ids.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	return out
}

type topicPartitions = staterecords.TransactionPartitions

func findTopic(list []topicPartitions, topic string) (int, bool) {
	return slices.BinarySearchFunc(list, topic, func(p topicPartitions, name string) int { return strings.Compare(p.Topic, name) })
}

// union returns all partitions that are in at least one of the two lists. It does not change the list
// `old`, but the result may share memory with `old`.
func union(old []topicPartitions, more []ids.TopicPartition) []topicPartitions {
	added := map[string][]int32{}
	for _, tp := range more {
		added[tp.Topic] = append(added[tp.Topic], tp.Partition)
	}
	out := slices.Clone(old)
	for _, topic := range slices.Sorted(maps.Keys(added)) {
		i, ok := findTopic(old, topic)
		if !ok {
			i, out = len(out), append(out, topicPartitions{Topic: topic})
		}
		all := slices.Concat(out[i].PartitionIDs, added[topic])
		slices.Sort(all)
		out[i].PartitionIDs = slices.Compact(all)
	}
	slices.SortFunc(out, func(a, b topicPartitions) int { return strings.Compare(a.Topic, b.Topic) })
	return out
}

// normalize puts the partitions in order; other brokers write them in any order.
func normalize(list []topicPartitions) {
	slices.SortFunc(list, func(a, b topicPartitions) int { return strings.Compare(a.Topic, b.Topic) })
	for i := range list {
		slices.Sort(list[i].PartitionIDs)
	}
}
