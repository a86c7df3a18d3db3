package extensions

import (
	"strconv"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// PurgeTag in DeleteTopics asks to keep no data.
var PurgeTag = Tag[Purge]{1_000_061, encodePurge, decodePurge}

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
	// DeletedMarkerTag in AlterReplicaLogDirs ends a transaction in the log of a deleted topic.
	DeletedMarkerTag = Tag[DeletedMarker]{number: 1_000_063}
	// MarkerErrorTag of the response has the text of an error, or is empty.
	MarkerErrorTag = Tag[string]{DeletedMarkerTag.number, encodeBytes[string], decodeBytes[string]}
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

// This field is read with conn.TagValue.
const (
	// DeletedTopicsTag in DescribeLogDirs asks for replica.DeletedReport as JSON. It has the id of the topic whose logs are examined, or zeros for a list.
	DeletedTopicsTag = 1_000_062
)
