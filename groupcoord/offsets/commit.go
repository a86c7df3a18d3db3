package offsets

import (
	"unicode/utf8"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// valueVersionExpiry is the only version of OffsetCommitValue with an expiry time. Clients can set an
// expiry time with OffsetCommit up to version 4.
const valueVersionExpiry = 1

// Commit returns the records and the response topics of an OffsetCommit that the group has accepted.
// The request must contain both the name and the id of each topic. maxMetadata bounds the metadata in
// UTF-16 units, as in Kafka.
func Commit(req *kmsg.OffsetCommitRequest, maxMetadata int, now int64) ([]runtime.Record, []kmsg.OffsetCommitResponseTopic) {
	expire := int64(-1)
	if req.RetentionTimeMillis != -1 {
		expire = now + req.RetentionTimeMillis
	}
	count, size := 0, 0
	for i := range req.Topics {
		t := &req.Topics[i]
		count += len(t.Partitions)
		for j := range t.Partitions {
			size += recordSize(req.Group, t.Topic, t.Partitions[j].Metadata)
		}
	}
	out, buf := make([]runtime.Record, 0, count), make([]byte, 0, size) // a single allocation for the content of all records
	topics := make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		topics[i] = kmsg.NewOffsetCommitResponseTopic()
		topics[i].Topic, topics[i].TopicID = t.Topic, t.TopicID
		topics[i].Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			p, r := &t.Partitions[j], &topics[i].Partitions[j]
			*r = kmsg.NewOffsetCommitResponseTopicPartition()
			r.Partition = p.Partition
			if TooLarge(p.Metadata, maxMetadata) {
				r.ErrorCode = kerr.OffsetMetadataTooLarge.Code
				continue
			}
			out = append(out, runtime.Record{})
			out[len(out)-1], buf = commitRecord(buf, req.Group, t, p, expire, now)
		}
	}
	return out, topics
}

// AddedBytes returns about the memory for the partitions in a commit that have no offset yet.
func (s *Store) AddedBytes(req *kmsg.OffsetCommitRequest) (bytes int) {
	topics := s.groups[req.Group]
	for _, t := range req.Topics {
		parts, count := topics[t.Topic], 0
		for _, p := range t.Partitions {
			if _, exists := parts[p.Partition]; exists {
				continue
			}
			count++
			if p.Metadata != nil {
				bytes += len(*p.Metadata)
			}
		}
		bytes += sizeOfTopic(t.Topic, len(parts)+count) - sizeOfTopic(t.Topic, len(parts))
	}
	return bytes
}

// commitRecord appends a record's key and value to dst, and returns the record and the
// extended dst.
func commitRecord(dst []byte, group string, t *kmsg.OffsetCommitRequestTopic, p *kmsg.OffsetCommitRequestTopicPartition, expire, now int64) (runtime.Record, []byte) {
	v := records.OffsetCommitValue{
		Offset: ids.Offset(p.Offset), LeaderEpoch: ids.LeaderEpoch(max(p.LeaderEpoch, -1)),
		CommitTimestamp: now, ExpireTimestamp: expire, TopicID: ids.TopicID(t.TopicID),
	}
	if p.Metadata != nil {
		v.Metadata = *p.Metadata
	}
	from := len(dst)
	dst = appendKey(dst, offsetKey{group, t.Topic, p.Partition})
	to := len(dst)
	dst = appendValue(dst, &v)
	return runtime.Record{Key: dst[from:to:to], Value: dst[to:len(dst):len(dst)]}, dst
}

func key(p offsetKey) []byte { return appendKey(nil, p) }

func tombstone(p offsetKey) runtime.Record { return runtime.Record{Key: key(p)} }

// TooLarge reports whether the metadata is longer than the limit, which is a number of UTF-16 units.
func TooLarge(metadata *string, most int) bool { return metadata != nil && utf16Len(*metadata) > most }

// utf16Len returns the length of s in UTF-16 units.
func utf16Len(s string) int {
	n := 0
	for _, r := range s {
		n++
		if r > 0xffff && r != utf8.RuneError {
			n++
		}
	}
	return n
}
