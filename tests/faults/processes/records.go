package main

import (
	"fmt"
	"hash/maphash"
	"math/bits"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// The topics of the load.
const (
	topic        = "chaos"         // all producers write to its partitions
	keysTopic    = "chaos-keys"    // compacted; its records have keys
	deletedTopic = "chaos-deleted" // its first records are deleted again and again
)

// The load numbers its partitions. The partitions of `topic` have the numbers 0 to partitions-1. Each of the
// other two topics has one partition.
const (
	partitions       = 4
	keysPartition    = partitions
	deletedPartition = partitions + 1
	allPartitions    = partitions + 2
)

// place returns the topic and the partition with a number.
func place(number int) (string, int32) {
	switch number {
	case keysPartition:
		return keysTopic, 0
	case deletedPartition:
		return deletedTopic, 0
	}
	return topic, int32(number)
}

// numberOf returns the number of a partition. It is the opposite of place.
func numberOf(topic string, partition int32) int {
	switch topic {
	case keysTopic:
		return keysPartition
	case deletedTopic:
		return deletedPartition
	}
	return int(partition)
}

var padding = strings.Repeat("x", 80)

// payload returns the value of a record. The programs in the folders java and python send records with
// the same values.
func payload(v history.Value) string { return v.String() + "/" + padding }

// newProducer returns a producer whose records are identified by their payloads, like those of the programs.
func newProducer(id int32, newRecord func(history.Value, int32) *kgo.Record) *load.Producer {
	return &load.Producer{ID: id, Now: func() int64 { return time.Now().UnixMicro() }, NewRecord: newRecord, Seen: seenByClient}
}

// newRecord returns the record that a producer of this process sends to the partition with the given number. A
// tombstone has no value, so a header contains its payload.
func newRecord(v history.Value, number int32) *kgo.Record {
	r := &kgo.Record{Timestamp: time.Now(), Value: []byte(payload(v))}
	if r.Topic, r.Partition = place(int(number)); number != keysPartition {
		return r
	}
	turn := v.N / allPartitions
	r.Key = keyOf(turn)
	if turn%7 == 3 {
		r.Headers, r.Value = []kgo.RecordHeader{{Key: "payload", Value: r.Value}}, nil
	}
	return r
}

// keyOf returns the key of a producer's record. Half of the records have one of 8 keys, a quarter have one of 8
// other keys, and so on. So some keys change all the time, and others are in old segments.
func keyOf(turn int64) []byte {
	rank := min(bits.TrailingZeros64(uint64(turn)), 7)
	return fmt.Appendf(nil, "%d-%d", rank, turn>>(rank+1)%8)
}

var hashSeed = maphash.MakeSeed()

// seen returns a record in the form that tests/history compares. The argument `header` is the value of the first
// header.
func seen(offset, timestamp int64, key, value, header []byte) history.Record {
	r := history.Record{Offset: offset, Content: history.Content{Timestamp: timestamp, Tombstone: value == nil}}
	if value == nil {
		value = header
	}
	if key != nil {
		r.Key = maphash.Bytes(hashSeed, key)
	}
	r.Value, r.Sum = parse(string(value)), maphash.Bytes(hashSeed, value)
	return r
}

// seenByClient does the same as seen, for a record of a client.
func seenByClient(r *kgo.Record) history.Record {
	var header []byte
	if len(r.Headers) > 0 {
		header = r.Headers[0].Value
	}
	return seen(r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, header)
}

// parse returns the record that a payload names. For any other text it returns the zero Value, which no
// producer sends.
func parse(text string) (v history.Value) {
	if _, err := fmt.Sscanf(text, "%d/%d/", &v.Producer, &v.N); err != nil {
		return history.Value{}
	}
	return v
}
