package integration

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
)

// produceBatch sends bytes as the records of partition 0 and returns the broker's error.
func produceBatch(ctx context.Context, t *testing.T, cl *kgo.Client, topic string, records []byte) error {
	t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10_000
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	described, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	rt.TopicID = described[topic].ID
	rt.Partitions = append(rt.Partitions, kmsg.ProduceRequestTopicPartition{Records: records})
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// TestCompressedBatches: a topic with default settings accepts a document of 21 MB that compresses to
// less than max.message.bytes. It refuses an LZ4 frame and a snappy block that no Java consumer could read.
func TestCompressedBatches(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // franz-go's zstd cannot run in a bubble
	srv := rig.StartNode(t, nil)
	ctx := rig.Context(t)
	cl := rig.Client(t, srv)
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "compressed"); err != nil {
		t.Fatal(err)
	}
	var doc []byte
	for i := 0; len(doc) < 21_000_000; i++ {
		doc = fmt.Appendf(doc, `{"id":%d,"name":"somebody","city":"somewhere"},`, i/100)
	}
	for _, c := range []batch.Codec{batch.Zstd, batch.Lz4} {
		b := batch.NewBuilder(batch.Options{Codec: c, Level: batch.DefaultLevel})
		b.Append(1000, nil, doc, nil)
		v, err := b.Bytes()
		if err != nil || v.Len() > 1<<20 {
			t.Fatal(v.Len(), err)
		}
		if err := produceBatch(ctx, t, cl, "compressed", v); err != nil {
			t.Errorf("%v: %d bytes as %d: %v", c, len(doc), v.Len(), err)
		}
	}
	if err := produceBatch(ctx, t, cl, "compressed", linkedBlocks(t)); !errors.Is(err, kerr.UnknownServerError) { // as Apache Kafka answers
		t.Errorf("linked blocks: %v", err)
	}
	if err := produceBatch(ctx, t, cl, "compressed", s2AsSnappy(t, doc[:100_000])); !errors.Is(err, kerr.UnknownServerError) {
		t.Errorf("S2: %v", err)
	}
}

// s2AsSnappy is a batch of a Go producer that calls s2.Encode instead of s2.EncodeSnappy.
func s2AsSnappy(t *testing.T, value []byte) []byte {
	b := batch.NewBuilder(batch.Options{})
	b.Append(1000, nil, value, nil)
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	const lengthAt, codecAt = 8, 22
	//lint:ignore SA1019 the test imitates such a producer
	v = append(v[:batch.HeaderSize], s2.Encode(nil, v.Payload())...)
	binary.BigEndian.PutUint32(v[lengthAt:], uint32(len(v)-lengthAt-4))
	v[codecAt] |= byte(batch.Snappy)
	v.SetTimestamps(batch.CreateTime, 1001) // also updates the batch's checksum
	return v
}

// linkedBlocks is a batch of one record in an LZ4 frame as Python's lz4.frame
// writes it by default: its blocks may refer to the blocks before them.
func linkedBlocks(t *testing.T) []byte {
	b := batch.NewBuilder(batch.Options{Codec: batch.Lz4, Level: batch.DefaultLevel})
	b.Append(1000, nil, []byte("value"), nil)
	v, err := b.Bytes()
	if err != nil || string(v.Payload()[:7]) != "\x04\x22\x4d\x18\x60\x40\x82" {
		t.Fatalf("%x %v", v, err)
	}
	copy(v.Payload()[4:], "\x40\x40\xc0")   // new frame header: flags without "independent blocks", then block size and checksum
	v.SetTimestamps(batch.CreateTime, 1001) // also updates the batch's checksum
	return v
}
