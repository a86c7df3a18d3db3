package dump

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

var remoteTypes = [...]string{"RemoteLogSegmentMetadata", "RemoteLogSegmentMetadataUpdate", "RemotePartitionDeleteMetadata", "RemoteLogSegmentMetadataSnapshot"}

// remoteState returns Kafka's name of a record's state.
func remoteState(r *catalog.Record) string {
	if deletion := []string{"MARKED", "STARTED", "FINISHED"}; r.Kind == catalog.PartitionDeleteRecord && r.State >= 0 && int(r.State) < len(deletion) {
		return "DELETE_PARTITION_" + deletion[r.State]
	}
	return r.State.String()
}

// remoteMetadata decodes a record of __remote_log_metadata.
func remoteMetadata(value []byte) []field {
	r, err := catalog.Decode(value)
	if err != nil {
		return []field{data("value", value), text("undecoded", err.Error())}
	}
	fields := []field{text("type", remoteTypes[r.Kind]), text("state", remoteState(&r))}
	if p := r.Partition; r.Kind != catalog.SnapshotRecord {
		fields = append(fields, text("topic", p.Topic), text("topicId", p.TopicID.String()), num("partition", p.Partition))
	}
	if r.Kind != catalog.PartitionDeleteRecord {
		fields = append(fields, text("segmentId", r.ID.String()))
	}
	if r.Kind == catalog.SegmentRecord || r.Kind == catalog.SnapshotRecord {
		fields = append(fields, num("startOffset", r.Start), num("endOffset", r.Last), num("maxTimestamp", r.MaxTimestamp), num("segmentBytes", r.Size),
			field{"leaderEpochs", encode(reflect.ValueOf(r.Epochs))}, field{"txnIndexEmpty", fmt.Sprint(r.NoAborts)})
	}
	if r.Custom != nil {
		fields = append(fields, data("customMetadata", r.Custom))
	}
	return append(fields, num("brokerId", r.Broker), num("eventTimestamp", r.EventTime))
}

// remoteMetadataAsKafka returns the text that kafka-dump-log prints for a record of __remote_log_metadata.
func remoteMetadataAsKafka(r *catalog.Record) string {
	partition := fmt.Sprintf("%s:%s-%d", r.Partition.TopicID, r.Partition.Topic, r.Partition.Partition)
	id, custom := fmt.Sprintf("remoteLogSegmentId=RemoteLogSegmentId{topicIdPartition=%s, id=%s}", partition, r.ID), "Optional.empty"
	if r.Custom != nil {
		custom = fmt.Sprintf("Optional[CustomMetadata{%d bytes}]", len(r.Custom))
	}
	change := fmt.Sprintf("state=%s, eventTimestampMs=%d, brokerId=%d", remoteState(r), r.EventTime, r.Broker)
	switch name := remoteTypes[r.Kind]; r.Kind {
	case catalog.UpdateRecord:
		return fmt.Sprintf("%s{%s, customMetadata=%s, %s}", name, id, custom, change)
	case catalog.PartitionDeleteRecord:
		return fmt.Sprintf("%s{topicPartition=%s, %s}", name, partition, change)
	default:
		var epochs []string
		for _, e := range r.Epochs {
			epochs = append(epochs, fmt.Sprintf("%d=%d", e.Epoch, e.Start))
		}
		return fmt.Sprintf("%s{%s, startOffset=%d, endOffset=%d, brokerId=%d, maxTimestampMs=%d, eventTimestampMs=%d, segmentLeaderEpochs={%s}, "+
			"segmentSizeInBytes=%d, customMetadata=%s, state=%s, txnIdxEmpty=%t}",
			name, id, r.Start, r.Last, r.Broker, r.MaxTimestamp, r.EventTime, strings.Join(epochs, ", "), r.Size, custom, r.State, r.NoAborts)
	}
}
