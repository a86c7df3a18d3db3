package main

import (
	"context"
	be "encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// mix fills a folder with topics of every kind. franz-go and Java write several times to all topics
// (see the method `wave`). Between these writes, another server takes over the folder.
type mix struct {
	*cluster
	seed    uint64
	bytes   int64 // approximate payload of one call of the method `wave`
	segment int   // segment size in bytes
	waves   int
	began   int64 // time at which the case began, in ms since 1970
	small   bool  // true for goldenFolder, which needs a small folder; each batch of a compacted log then starts a new segment
}

// There is one topic per codec, and in addition the topics below. In the topic log-append-time, the
// broker sets the timestamps. The topic log-compacted is cleaned while clients write to it. The topic
// log-txn has transactions of Apache Kafka.
const (
	appended  = "log-append-time"
	compacted = "log-compacted"
	txn       = "log-txn"
	open      = "log-open"
	java      = "log-java"
	groupName = "log-group"
)

func codecTopic(codec string) string { return "log-" + codec }

// frozen is the topic setting that stops the cleaner, so that the compared logs do not change.
const frozen = "min.compaction.lag.ms=9000000000000"

// settings keep the brokers from removing anything between two comparisons.
var settings = map[string]string{
	"log.cleaner.backoff.ms":                          "100",
	"log.cleaner.dedupe.buffer.size":                  "4194304",
	"log.retention.check.interval.ms":                 "3600000",
	"offsets.retention.check.interval.ms":             "3600000",
	"metadata.log.max.record.bytes.between.snapshots": "20000",
	"transaction.max.timeout.ms":                      "7200000",
}

// topics creates the topics.
func (m *mix) topics() {
	seg := fmt.Sprintf("segment.bytes=%d", m.segment)
	for _, codec := range clients.Codecs {
		m.topic(codecTopic(codec), 2, seg)
	}
	m.topic(java, 2, seg)
	m.topic(appended, 1, seg, "message.timestamp.type=LogAppendTime")
	m.topic(txn, 2, seg, "index.interval.bytes=512")
	m.topic(open, 1)
	configs := []string{fmt.Sprintf("segment.bytes=%d", max(m.segment/32, 1<<20)), "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.0001"}
	if m.small {
		configs = append(configs, "segment.ms=1")
	}
	m.topic(compacted, 2, configs...)
}

// wave writes once to every topic. It uses transactions only if the server has a
// coordinator for them.
func (m *mix) wave(transactions bool) {
	m.waves++
	share := m.bytes / int64(len(clients.Codecs)+2)
	for _, codec := range clients.Codecs {
		m.write(codecTopic(codec), 2, codec, share)
	}
	m.perf(share)
	m.write(appended, 1, "lz4", share/4)
	m.keys()
	if transactions {
		m.transactions(share / 2)
	}
	m.commits()
}

// random returns a random source for a topic and one call of the method `wave`. The same seed gives
// the same values, so that a failure can be reproduced.
func (m *mix) random(topic string) *rand.Rand {
	h := uint64(1469598103934665603)
	for _, b := range []byte(topic) {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return rand.New(rand.NewPCG(m.seed, h+uint64(m.waves)))
}

// producer returns a client for a codec that waits for every acknowledgement.
func (m *mix) producer(codec string, opts ...kgo.Opt) *kgo.Client {
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	return m.kgo(append([]kgo.Opt{kgo.ProducerBatchCompression(codecs[codec]), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(2 * time.Millisecond), kgo.MaxBufferedRecords(20_000)}, opts...)...)
}

// write produces about the given number of payload bytes with an idempotent producer.
func (m *mix) write(topic string, partitions int32, codec string, bytes int64) {
	cl := m.producer(codec)
	defer cl.Close()
	ctx, cancel := limited()
	defer cancel()
	rnd := m.random(topic)
	failed := make(chan error, 1)
	for n := 0; bytes > 0; n++ {
		r := someRecord(rnd, topic, rnd.Int32N(partitions), n)
		bytes -= int64(len(r.Key) + len(r.Value))
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) { tell(failed, err) })
	}
	m.check(cl.Flush(ctx))
	m.none(failed)
}

func tell(failed chan error, err error) {
	if err != nil {
		select {
		case failed <- err:
		default:
		}
	}
}

func (m *mix) none(failed chan error) {
	select {
	case err := <-failed:
		m.fatalf("produce: %v", err)
	default:
	}
}

// someRecord returns a record that may have null and empty keys and values, headers
// with null values, and a timestamp out of order.
func someRecord(rnd *rand.Rand, topic string, partition int32, n int) *kgo.Record {
	r := &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.Now().Add(-time.Duration(rnd.IntN(3_600_000)) * time.Millisecond)}
	if rnd.IntN(4) > 0 {
		r.Key = fmt.Appendf(nil, "key-%d", rnd.IntN(1_000_000))
	}
	if rnd.IntN(50) > 0 {
		r.Value = payload(rnd, rnd.IntN(2048))
	}
	for i := range rnd.IntN(10) - 7 { // eight of ten records have no header, the others have one or two
		h := kgo.RecordHeader{Key: fmt.Sprintf("header-%d", i)}
		if rnd.IntN(3) > 0 {
			h.Value = fmt.Appendf(nil, "%d", n)
		}
		r.Headers = append(r.Headers, h)
	}
	return r
}

// payload returns n bytes that compress to about half of their size.
func payload(rnd *rand.Rand, n int) []byte {
	b := make([]byte, n, n+8)
	for i := 0; i+8 <= n; i += 16 {
		be.LittleEndian.PutUint64(b[i:], rnd.Uint64())
	}
	return b
}

// perf writes with Kafka's Java producer.
func (m *mix) perf(bytes int64) {
	out := m.tool("kafka-producer-perf-test.sh", "--topic", java, "--num-records", fmt.Sprint(max(bytes/1000, 1)), "--record-size", "1000", "--throughput", "-1",
		"--bootstrap-server", m.srv.Addr(), "--command-property", "compression.type="+clients.Codecs[m.waves%len(clients.Codecs)])
	m.clean(out)
}

// keys writes the same keys many times, with tombstones among them.
func (m *mix) keys() {
	m.configure(compacted, "min.compaction.lag.ms", "0")
	cl := m.producer("none")
	defer cl.Close()
	ctx, cancel := limited()
	defer cancel()
	rnd := m.random(compacted)
	failed := make(chan error, 1)
	n := min(m.bytes/800, 200_000)
	for i := range n {
		if m.small && i%10 == 0 {
			m.check(cl.Flush(ctx))
		}
		r := &kgo.Record{Topic: compacted, Partition: rnd.Int32N(2), Key: fmt.Appendf(nil, "k%d", rnd.Int64N(min(n/3, 5000)+1)), Value: payload(rnd, rnd.IntN(600))}
		if rnd.IntN(10) == 0 {
			r.Value = nil
		}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) { tell(failed, err) })
	}
	m.check(cl.Flush(ctx))
	m.none(failed)
}

// configure sets one configuration of a topic.
func (m *mix) configure(topic, key, value string) {
	ctx, cancel := limited()
	defer cancel()
	cl := m.kgo()
	defer cl.Close()
	res, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &value}}, topic)
	m.check(err)
	for _, r := range res {
		m.check(r.Err)
	}
}

// transactions interleaves the transactions of several producers. Two thirds of the transactions are
// committed, the others are aborted. The last transaction stays open, in its own topic.
func (m *mix) transactions(bytes int64) {
	ctx, cancel := limited()
	defer cancel()
	rnd := m.random(txn)
	var cls [3]*kgo.Client
	for i := range cls {
		cls[i] = m.producer([]string{"none", "lz4", "zstd"}[i], kgo.TransactionalID(fmt.Sprintf("log-txn-%d", i)), kgo.TransactionTimeout(15*time.Minute))
		defer cls[i].Close()
		m.check(cls[i].BeginTransaction())
	}
	const rounds = 40
	for range rounds {
		m.writeInTransactions(ctx, cls[:], rnd, bytes/rounds)
		for _, cl := range cls {
			if rnd.IntN(3) > 0 { // in the other cases the transaction continues
				m.check(cl.EndTransaction(ctx, kgo.TransactionEndTry(rnd.IntN(3) > 0)))
				m.check(cl.BeginTransaction())
			}
		}
	}
	for i, cl := range cls {
		m.check(cl.EndTransaction(ctx, kgo.TryAbort))
		m.describeTransaction(fmt.Sprintf("log-txn-%d", i)) // waits for the markers
	}
	m.leaveOpen(ctx)
}

// leaveOpen begins a transaction and leaves it open for two hours. On every server, read_committed
// consumers must stop before the records of this transaction.
func (m *mix) leaveOpen(ctx context.Context) {
	m.write(open, 1, "none", 10_000)
	cl := m.producer("none", kgo.TransactionalID(fmt.Sprintf("log-open-%d", m.waves)), kgo.TransactionTimeout(2*time.Hour))
	defer cl.Close()
	m.check(cl.BeginTransaction())
	m.check(cl.ProduceSync(ctx, &kgo.Record{Topic: open, Value: []byte("not yet")}).FirstErr())
	m.write(open, 1, "none", 10_000)
}

func (m *mix) writeInTransactions(ctx context.Context, cls []*kgo.Client, rnd *rand.Rand, bytes int64) {
	failed := make(chan error, 1)
	for n := 0; bytes > 0; n++ {
		r := someRecord(rnd, txn, rnd.Int32N(2), n)
		bytes -= int64(len(r.Key)+len(r.Value)) + 1
		cls[rnd.IntN(len(cls))].Produce(ctx, r, func(_ *kgo.Record, err error) { tell(failed, err) })
	}
	for _, cl := range cls {
		m.check(cl.Flush(ctx))
	}
	m.none(failed)
}

// commits stores offsets for two groups, some with metadata. One group has no members, and the other
// group has one member.
func (m *mix) commits() {
	ctx, cancel := limited()
	defer cancel()
	cl := m.kgo()
	defer cl.Close()
	os := kadm.Offsets{}
	for p := range int32(2) {
		for i, codec := range clients.Codecs {
			os.Add(kadm.Offset{Topic: codecTopic(codec), Partition: p, At: int64(m.waves*10 + i), LeaderEpoch: -1, Metadata: strings.Repeat("m", i)})
		}
	}
	m.check(kadm.NewClient(cl).CommitAllOffsets(ctx, groupName, os))
	leave := m.join(groupName+"-member", appended)
	leave()
}

// settle waits until the cleaner has cleaned the compacted topic. Then it stops the cleaner, so that
// the log does not change before the comparison.
func (m *mix) settle(s *node.Server) {
	m.await("the compacted topic is cleaned", func() bool { return allCleaned(s, compacted, 2) })
	m.configure(compacted, "min.compaction.lag.ms", strings.TrimPrefix(frozen, "min.compaction.lag.ms="))
}

// single starts the only node of a case.
func (k *cluster) single(sw node.Software) *node.Server {
	s := k.formatNode(sw, node.Place{}, settings)
	k.check(s.Start())
	k.srv = s
	return s
}
