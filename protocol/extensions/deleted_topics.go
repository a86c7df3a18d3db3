package extensions

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// PurgeTag in DeleteTopics asks to keep no data.
var PurgeTag = Tag[Purge]{1_000_061, encodePurge, decodePurge}

// MustKeepTag in DeleteTopics rejects the deletion of a topic that could not return for at least MinKeptMs. Only the
// commands of the last release send it.
const MustKeepTag Flag = 1_000_064

var (
	// PreviewDeletionTag in DeleteTopics names topics whose deletion is only checked. The request itself names no topic, so
	// a controller that ignores the tag deletes nothing.
	PreviewDeletionTag = Tag[[]string]{number: 1_000_330}
	// DeletionOutcomesTag of the response has an element for each of those names.
	DeletionOutcomesTag = Tag[[]DeletionOutcome]{number: PreviewDeletionTag.number}
)

// MaxPreviewedDeletions limits the names in PreviewDeletionTag.
const MaxPreviewedDeletions = 100

// DeletionOutcome is what the deletion of a topic would do.
type DeletionOutcome struct {
	ErrorCode int16 `json:"error,omitempty"`
	// Message belongs to the error. Without an error, it says why KeptMs is 0.
	Message *string `json:"message,omitempty"`
	// KeptMs is the time for which the topic could be undeleted.
	KeptMs int64 `json:"keptMs,omitempty"`
}

// MinKeptMs is the time that a person needs to undo a deletion.
const MinKeptMs = 5 * 60_000

// Purge says which topics a request means. The zero value means topics that exist.
type Purge struct {
	// Deleted means that the request's ids name topics that are deleted already, and have this LeaderEpoch.
	Deleted     bool
	LeaderEpoch ids.LeaderEpoch
}

func encodePurge(p Purge) []byte {
	if !p.Deleted {
		return nil
	}
	return strconv.AppendInt(nil, int64(p.LeaderEpoch), 10)
}

// decodePurge gives a malformed epoch a value that no topic has, so that such a request deletes nothing.
func decodePurge(data []byte) (Purge, error) {
	if len(data) == 0 {
		return Purge{}, nil
	}
	epoch, _ := strconv.ParseInt(string(data), 10, 32)
	if strconv.FormatInt(epoch, 10) != string(data) {
		return Purge{true, ids.NoEpoch}, nil
	}
	return Purge{true, ids.LeaderEpoch(epoch)}, nil
}

// UndeleteTag of a topic in CreateTopics brings a deleted topic back. The topic has 0 partitions, so Apache Kafka refuses it.
var UndeleteTag = Tag[Undeletion]{number: 1_000_060, decode: decodeUndeletion}

// Undeletion asks for the return of a deleted topic. The client has compared the logs of its replicas.
type Undeletion struct {
	ID ids.TopicID
	// LeaderEpoch is that of the image.DeletedTopic, so that a late request cannot undo a later deletion.
	LeaderEpoch ids.LeaderEpoch
	// Sources has one element for each partition. If it names no broker, the partition elects the longest of all its logs.
	Sources []Source
	// Replaces is the topic that may have the name. It is deleted in the same batch, so no client can create it again in between.
	Replaces ids.TopicID
}

// RenameTag of a topic in CreateTopics gives its name to an existing topic. The topic has 0 partitions, so a controller
// that ignores the tag refuses it.
var RenameTag = Tag[Rename]{number: 1_000_360}

// Rename chooses the topic that gets a new name.
type Rename struct {
	ID ids.TopicID
	// LeaderEpoch is one that the client has seen for the topic, so that a late request cannot undo a later rename.
	LeaderEpoch ids.LeaderEpoch
}

// Source names the replicas that may lead a partition after its return, if their logs still end at End.
type Source struct {
	Brokers []ids.NodeID `json:"from,omitempty"`
	End     ids.Offset   `json:"end,omitempty"`
}

// MaxReturningPartitions is the size of the largest topic that can return.
const MaxReturningPartitions = 20_000

func decodeUndeletion(data []byte) (Undeletion, error) {
	if len(data) > 256*MaxReturningPartitions {
		return Undeletion{}, errLength
	}
	return decodeJSON[Undeletion](data)
}

var (
	deletedMarkerTag = Tag[DeletedMarker]{number: 1_000_063}
	markerErrorTag   = Tag[string]{deletedMarkerTag.number, encodeBytes[string], decodeBytes[string]}
)

// DeletedMarker ends the transaction that begins at the offset First of a waiting log.
type DeletedMarker struct {
	ID            ids.TopicID
	LeaderEpoch   ids.LeaderEpoch // of the image.DeletedTopic
	Partition     int32
	First         ids.Offset
	ProducerEpoch int16
	Commit        bool
}

var (
	deletedIDTag     = Tag[ids.TopicID]{1_000_062, encodeTopicID, decodeTopicID}
	deletedReportTag = Tag[DeletedReport]{number: deletedIDTag.number}
)

var describeDeletedLayout = inTags(deletedIDTag, deletedReportTag).with(func(req kmsg.Request, _ ids.TopicID) {
	req.(*kmsg.DescribeLogDirsRequest).Topics = []kmsg.DescribeLogDirsRequestTopic{} // null would ask for all partitions
})

func encodeTopicID(id ids.TopicID) []byte { return id[:] }

func decodeTopicID(data []byte) (id ids.TopicID, _ error) {
	copy(id[:], data)
	return id, nil
}

// DeletedReport is what a broker knows about deleted topics.
type DeletedReport struct {
	Offset ids.Offset // of the metadata
	Topics []DeletedTopic
	// WithoutUndelete is a registered broker that keeps no deleted topics, or NoNode.
	WithoutUndelete ids.NodeID
	// These fields describe the one topic that was asked for.
	Partitions []DeletedPartition
	Copies     []*DeletedLog
	// Renaming is set while Copies may lack logs whose folders are not renamed yet. Held is the error of the last
	// attempt, if a file was open in some program.
	Renaming bool   `json:",omitempty"`
	Held     string `json:",omitempty"`
}

// DeletedTopic is an image.DeletedTopic that waits, or that has returned under the name ReturnedAs.
type DeletedTopic struct {
	ID             ids.TopicID
	Name           string          `json:"name"` // at its deletion
	At             int64           `json:"at"`   // ms since 1970
	Until          int64           `json:"until"`
	Partitions     int             `json:"partitions"`
	LeaderEpoch    ids.LeaderEpoch `json:"leaderEpoch"`
	PartitionEpoch int32           `json:"partitionEpoch"`
	ReturnedAs     string
}

// DeletedPartition is a partition of a DeletedTopic. The metadata stores the same JSON.
type DeletedPartition struct {
	Replicas []ids.NodeID `json:"replicas"`
	Leader   ids.NodeID   `json:"leader"`
	InSync   []ids.NodeID `json:"inSync,omitempty"` // the replicas that had all committed records
	Source
}

// DeletedLog describes a waiting replica after its recovery.
type DeletedLog struct {
	Partition int32
	Start     ids.Offset
	End       ids.OffsetAndEpoch
	Bytes     int64
	DeletedAt int64 // ms; tells the deletions of one topic apart
	ClosedAt  int64 // ms; no record was appended later
	// Damaged is set if the log has lost records. If it is not Damaged and Certain, it has all that it has acknowledged.
	Damaged, Certain bool
	Open             []OpenProducer // the producers with an open transaction
}

// OpenProducer is a partlog.ProducerState with an open transaction.
type OpenProducer struct {
	ProducerID            int64
	ProducerEpoch         int32
	LastSequence          int32
	LastTimestamp         int64
	CoordinatorEpoch      int32
	CurrentTxnStartOffset ids.Offset
}
