package extensions

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The times of a leadership transfer, in ms. The controller counts from the append of the announcement, and the leader
// from the later time at which it applies the announcement.
const (
	// TransferWaitMs is the longest time for which the controller waits for the leader.
	TransferWaitMs = 5000
	// TransferValidMs is the time after which the controller must announce the transfer again.
	TransferValidMs = 8000
	// TransferHoldMs is the time for which the leader acknowledges only replicated records. It leaves time for the commit
	// of the latest possible election.
	TransferHoldMs = 12_000
)

// UnreadyTransfersTag of a BrokerHeartbeat request names the partitions whose announced successors still miss records.
// It covers the announcements up to the heartbeat's metadata offset. The controller announces no transfer to a broker
// whose heartbeats do not have the field.
var UnreadyTransfersTag = Tag[[]ids.TopicIDPartition]{1_000_092, encodePartitions, decodePartitions}

// partitionSize is the size of an encoded partition in bytes.
const partitionSize = 16 + 4

// encodePartitions writes one entry for each partition.
//
//	uuid topic | int32 partition
func encodePartitions(list []ids.TopicIDPartition) []byte {
	b := make([]byte, 0, len(list)*partitionSize)
	for _, p := range list {
		b = kbin.AppendUuid(b, p.Topic)
		b = kbin.AppendInt32(b, p.Partition)
	}
	return b
}

func decodePartitions(data []byte) ([]ids.TopicIDPartition, error) {
	if len(data)%partitionSize != 0 {
		return nil, errLength
	}
	list, r := make([]ids.TopicIDPartition, len(data)/partitionSize), kbin.Reader{Src: data}
	for i := range list {
		list[i] = ids.TopicIDPartition{Topic: r.Uuid(), Partition: r.Int32()}
	}
	return list, nil
}
