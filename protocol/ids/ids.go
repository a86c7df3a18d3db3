// Package ids has the types of identifiers that all packages use. Each is a distinct type, so that
// an offset cannot be passed as an epoch. The package imports no other package of gregor.
package ids

import (
	"cmp"
	"fmt"
	"strings"
)

// Offset is the position of a record in a partition's log. Offsets start at 0 and increase by one
// per record. They are not reused within a leader epoch.
type Offset int64

// NoOffset means "unknown offset" in requests and responses.
const NoOffset Offset = -1

// LeaderEpoch counts the leaders of a partition or of the metadata quorum. It never decreases. An
// offset together with an epoch identifies a record.
type LeaderEpoch int32

// NoEpoch means "unknown leader epoch" in requests and responses.
const NoEpoch LeaderEpoch = -1

// RecoveryEpochGap is the least by which gregor quorum recover raises the epochs of the quorum and of the partitions.
const RecoveryEpochGap LeaderEpoch = 100_000

// NodeID identifies a broker or controller within a cluster (node.id).
type NodeID int32

// NoNode means "no leader" or "no broker" in requests and responses.
const NoNode NodeID = -1

// OffsetAndEpoch is a log position that can be compared across replicas.
type OffsetAndEpoch struct {
	Offset Offset
	Epoch  LeaderEpoch
}

// Longer reports whether the log with the end a has more committed records than the one with the end b
// can have. Epochs come first, because a later leader has replaced the uncommitted records of earlier
// ones. A log whose records were all deleted has no epoch.
func (a OffsetAndEpoch) Longer(b OffsetAndEpoch) bool {
	if a.Epoch != b.Epoch && a.Epoch != NoEpoch && b.Epoch != NoEpoch {
		return a.Epoch > b.Epoch
	}
	return a.Offset > b.Offset
}

// Less reports whether the position a is before the position b. Positions are compared by epoch, and
// then by offset.
func (a OffsetAndEpoch) Less(b OffsetAndEpoch) bool {
	if a.Epoch != b.Epoch {
		return a.Epoch < b.Epoch
	}
	return a.Offset < b.Offset
}

func (a OffsetAndEpoch) String() string {
	return fmt.Sprintf("(offset=%d, epoch=%d)", a.Offset, a.Epoch)
}

// LeaderAndEpoch is an epoch and its leader, which may be NoNode.
type LeaderAndEpoch struct {
	Leader NodeID
	Epoch  LeaderEpoch
}

// TopicPartition identifies a partition by the name of its topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns the name of the partition's directory, such as "orders-0".
func (tp TopicPartition) String() string { return fmt.Sprintf("%s-%d", tp.Topic, tp.Partition) }

// Compare compares the topic names first, and then the partition numbers.
func (tp TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(strings.Compare(tp.Topic, other.Topic), cmp.Compare(tp.Partition, other.Partition))
}

// TopicIDPartition identifies a partition by the id of its topic. A topic that is created again has
// another id.
type TopicIDPartition struct {
	Topic     TopicID
	Partition int32
}
