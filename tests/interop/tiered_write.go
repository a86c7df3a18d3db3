package main

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	tieredSegmentBytes = 1 << 20 // Kafka's minimum
	tieredSizeLimit    = 2 << 20
)

// tiers is a case with tiered topics. Each topic has one partition.
type tiers struct {
	*mix
	bucket  objects.Store
	written map[string][]writtenRecord // by topic, in the order of offsets
}

// writtenRecord is an acknowledged record.
type writtenRecord struct {
	offset, timestamp int64
	checksum          uint32 // of the value
	aborted           bool
}

// createTiered creates a topic that keeps only its active segment on the disk.
func (r *tiers) createTiered(topic string, on *node.Server) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.kgo()
	defer cl.Close()
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(on.ID())}}}}
	for key, value := range map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "1", "retention.ms": "-1", "segment.bytes": fmt.Sprint(tieredSegmentBytes)} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	r.soon(func() { // the broker may still be fenced
		resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: int32(waitLimit.Milliseconds()), Topics: []kmsg.CreateTopicsRequestTopic{t}}).RequestWith(ctx, cl)
		r.check(err)
		r.check(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	})
	r.inSync(topic)
}

// send writes about 100 KB. The timestamps rise by 10 ms per record, but not in order.
// They are in the future, because a search by time also finds markers, which have the broker's time.
func (r *tiers) send(ctx context.Context, cl *kgo.Client, topic string, aborted bool) {
	var first int
	if w := r.written[topic]; len(w) > 0 {
		first = int(w[len(w)-1].offset) + 1
	}
	rnd := rand.New(rand.NewPCG(uint64(r.seed), uint64(first)))
	records := make([]*kgo.Record, 100)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: payload(rnd, 500+rnd.IntN(1000)),
			Timestamp: time.UnixMilli(r.began + 3_000_000 + int64(10*(first+i)+rnd.IntN(50)))}
	}
	r.check(cl.ProduceSync(ctx, records...).FirstErr())
	for _, record := range records {
		r.written[topic] = append(r.written[topic], writtenRecord{record.Offset, record.Timestamp.UnixMilli(), crc32.ChecksumIEEE(record.Value), aborted})
	}
}

// writePlain fills at least three segments.
func (r *tiers) writePlain(topic, codec string) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.producer(codec)
	defer cl.Close()
	sends := 35
	if codec != "none" {
		sends *= 2
	}
	for range sends {
		r.send(ctx, cl, topic, false)
	}
}

// writeTransactions interleaves short transactions with two long ones. These begin in a segment that becomes remote, and
// end in the active one. One is aborted, and one is committed.
func (r *tiers) writeTransactions(topic string) {
	ctx, cancel := limited()
	defer cancel()
	begin := func(name string) *kgo.Client {
		cl := r.producer("none", kgo.TransactionalID(topic+"-"+name), kgo.TransactionTimeout(10*time.Minute))
		r.check(cl.BeginTransaction())
		return cl
	}
	aborting, committing, short := begin("aborting"), begin("committing"), begin("short")
	defer aborting.Close()
	defer committing.Close()
	defer short.Close()
	for i := range 12 {
		r.send(ctx, aborting, topic, true)
		r.send(ctx, short, topic, i%3 == 0)
		r.send(ctx, committing, topic, false)
		r.check(short.EndTransaction(ctx, i%3 != 0))
		r.check(short.BeginTransaction())
	}
	r.check(aborting.EndTransaction(ctx, kgo.TryAbort))
	r.check(committing.EndTransaction(ctx, kgo.TryCommit))
}

type remoteSegment struct{ start, bytes int64 }

// remoteSegments returns a topic's segments in the bucket, in order, and the number of its objects.
// Both layouts name a segment's folder after its topic, and its objects after its first offset.
func (r *tiers) remoteSegments(topic string) (segments []remoteSegment, count int) {
	ctx, cancel := limited()
	defer cancel()
	r.check(r.bucket.List(ctx, "", func(o objects.Object) error {
		if !strings.Contains("/"+o.Key, "/"+topic+"-") {
			return nil
		}
		count++
		if !strings.HasSuffix(o.Key, ".log") {
			return nil
		}
		digits, _, _ := strings.Cut(path.Base(o.Key), "-")
		start, err := strconv.ParseInt(digits, 10, 64)
		segments = append(segments, remoteSegment{start, o.Size})
		return err
	}))
	slices.SortFunc(segments, func(a, b remoteSegment) int { return cmp.Compare(a.start, b.start) })
	return segments, count
}

// trim moves the log start into the third remote segment, and waits until the first two are deleted.
func (r *tiers) trim(topic string) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.kgo()
	defer cl.Close()
	segments, _ := r.remoteSegments(topic)
	if len(segments) < 3 {
		r.fatalf("%s has only the remote segments %v", topic, segments)
	}
	start := segments[2].start + 42
	var to kadm.Offsets
	to.AddOffset(topic, 0, start, -1)
	deleted, err := kadm.NewClient(cl).DeleteRecords(ctx, to)
	r.check(err)
	r.check(deleted[topic][0].Err)
	r.forgetBefore(topic, start)
	r.soon(func() {
		if left, _ := r.remoteSegments(topic); !slices.Equal(left, segments[2:]) {
			r.fatalf("%s has the remote segments %v, want %v", topic, left, segments[2:])
		}
	})
}

// awaitSizeLimit sets retention.bytes, and waits until it has deleted all remote segments that it may delete.
func (r *tiers) awaitSizeLimit(leader *node.Server, topic string) {
	cl := r.kgo()
	defer cl.Close()
	r.awaitCopied(cl, leader, topic)
	r.configure(topic, "retention.bytes", fmt.Sprint(tieredSizeLimit))
	r.soon(func() {
		active, err := os.Stat(segmentsOf(leader, topic, 0)[0])
		r.check(err)
		start, size := r.listOffset(cl, topic, earliestOffset).Offset, active.Size()
		segments, _ := r.remoteSegments(topic)
		for _, s := range segments {
			size += s.bytes
		}
		if len(segments) == 0 || segments[0].start != start || size < tieredSizeLimit || size-segments[0].bytes >= tieredSizeLimit {
			r.fatalf("%s starts at %d, and has %d bytes with the remote segments %v", topic, start, size, segments)
		}
		r.forgetBefore(topic, start)
	})
}

func (r *tiers) forgetBefore(topic string, start int64) {
	r.written[topic] = slices.DeleteFunc(r.written[topic], func(w writtenRecord) bool { return w.offset < start })
}

// deleteTiered deletes a topic, and waits until the bucket has none of its objects.
func (r *tiers) deleteTiered(topic string) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.kgo()
	defer cl.Close()
	_, err := kadm.NewClient(cl).DeleteTopic(ctx, topic)
	r.check(err)
	r.await("the objects of "+topic+" to be deleted", func() bool {
		_, count := r.remoteSegments(topic)
		return count == 0
	})
}

// assign moves a partition, and waits until its replicas are in sync and the first one leads.
func (r *tiers) assign(topic string, replicas ...*node.Server) {
	ctx, cancel := limited()
	defer cancel()
	cl := r.kgo(kgo.MetadataMinAge(10 * time.Millisecond))
	defer cl.Close()
	var brokers []int32
	for _, s := range replicas {
		brokers = append(brokers, int32(s.ID()))
	}
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, brokers)
	resp, err := kadm.NewClient(cl).AlterPartitionAssignments(ctx, req)
	r.check(err)
	r.check(resp.Error())
	r.soon(func() {
		topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
		r.check(err)
		if p := topics[topic].Partitions[0]; p.Leader != brokers[0] || !slices.Equal(p.Replicas, brokers) || len(p.ISR) != len(brokers) {
			r.fatalf("%s is not in sync on %v: %+v", topic, brokers, p)
		}
	})
}
