package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
)

// write writes a record to the topic. The record is a batch of its own.
func (b *broker) write(topic string, value []byte, at time.Time) {
	b.T.Helper()
	if err := b.Client.ProduceSync(b.T.Context(), &kgo.Record{Topic: topic, Value: value, Timestamp: at}).FirstErr(); err != nil {
		b.T.Fatalf("%s: %v", topic, err)
	}
}

// Settings of topics and of the broker have an effect on the files of a log.
func TestLogKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data, now := t.TempDir(), time.Now()
		b := startBroker(t, "log.dirs="+data, "log.retention.check.interval.ms=50", "log.flush.scheduler.interval.ms=100",
			"log.flush.offset.checkpoint.interval.ms=100", "replica.high.watermark.checkpoint.interval.ms=100")

		// The index of a segment has at most four entries, so a segment has only a few batches.
		b.CreateWith("indexed", "segment.index.bytes=36", "index.interval.bytes=0", "retention.bytes=100")
		for range 10 {
			b.write("indexed", make([]byte, 100), now)
		}

		// Without segment.jitter.ms, the second record is a minute too early for a new segment. The random
		// jitter of a segment is almost never less than a minute.
		const age = 900_000_000_000 // the virtual clock begins 946,684,800,000 ms after 1970
		b.CreateWith("jitter", "retention.ms=-1", fmt.Sprint("segment.ms=", age), fmt.Sprint("segment.jitter.ms=", age))
		b.write("jitter", nil, now.Add(time.Minute-age*time.Millisecond))
		b.write("jitter", nil, now)
		rig.AwaitFile(t, data+"/jitter-0/*1.log", "")

		b.CreateWith("preallocated", "preallocate=true", "segment.bytes=2097152")
		b.write("preallocated", nil, now)
		if got := size(t, data, "preallocated"); got != 2097152 {
			t.Errorf("preallocate: the segment has %d bytes", got)
		}

		rig.AwaitFile(t, data+"/recovery-point-offset-checkpoint", `(?m)^preallocated 0 1$`) // log.flush.scheduler.interval.ms
		rig.AwaitFile(t, data+"/indexed-0/00000000000000000000.log.deleted", "")             // retention.bytes
	})
}

// size returns the size of the topic's first segment.
func size(t *testing.T, data, topic string) int64 {
	t.Helper()
	s, err := os.Stat(filepath.Join(data, topic+"-0", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	return s.Size()
}

// The same record is smaller in a log with a higher compression level.
func TestCompressionLevels(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		b := startBroker(t, "log.dirs="+data)
		var text []byte
		for i := range 10_000 {
			text = fmt.Appendf(text, "%d ", i*i)
		}
		for key, levels := range map[string][2]string{
			"compression.gzip.level": {"1", "9"}, "compression.lz4.level": {"9", "17"}, "compression.zstd.level": {"1", "22"},
		} {
			var sizes []int64
			for _, level := range levels {
				codec := strings.Split(key, ".")[1]
				b.CreateWith(codec+level, "compression.type="+codec, key+"="+level)
				b.write(codec+level, text, time.Now())
				sizes = append(sizes, size(t, data, codec+level))
			}
			if sizes[0] <= sizes[1] {
				t.Errorf("%s: levels %v need %d bytes", key, levels, sizes)
			}
		}
	})
}

// The log cleaner compacts a log if its oldest records exceed max.compaction.lag.ms, although no dirty ratio
// exceeds 1. It cannot compact a log if the keys of one batch do not fit into its buffer, which here has
// space for one key.
func TestCleanerKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "log.cleaner.backoff.ms=10", "log.cleaner.io.buffer.load.factor=0.00000001")
		b.CreateWith("t", "cleanup.policy=compact", "min.cleanable.dirty.ratio=1", "max.compaction.lag.ms=1")
		for old, end := true, time.Now().Add(30*time.Second); old; {
			var err error
			if old, err = b.overwrite(); err != nil || time.Now().After(end) {
				t.Fatal("the log is not compacted ", err)
			}
		}

		two := batch.NewBuilder(batch.Options{})
		two.Append(time.Now().UnixMilli(), []byte("a"), nil, nil)
		two.Append(time.Now().UnixMilli(), []byte("b"), nil, nil)
		records, err := two.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		req := produceRequest(t, 0)
		req.Topics[0].Partitions[0].Records = records
		if resp, err := b.client("x").Do(t.Context(), req); err != nil || resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatal(resp, err)
		}
		if _, err := b.overwrite(); err != nil { // begins a new segment, because the cleaner ignores the last one
			t.Fatal(err)
		}
		b.AwaitLine("Compaction of this log has failed")
	})
}

// With a short log.cleaner.backoff.ms, the log cleaner soon cleans a log again. With the default, this takes 15 s.
func TestCleanerRunsAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data, first := t.TempDir(), time.Now().Add(-5*time.Hour)
		b := startBroker(t, "log.dirs="+data, "log.cleaner.backoff.ms=10")
		b.CreateWith("t", "cleanup.policy=compact", "segment.ms=600000", "min.cleanable.dirty.ratio=0")
		for i, took := 0, time.Hour; i < 3 || took > 10*time.Second; i++ {
			if i == 7 {
				t.Fatalf("the log is cleaned again only after %v", took)
			}
			began := time.Now()
			// The record begins a new segment, so that the previous one is cleaned.
			r := &kgo.Record{Topic: "t", Key: []byte("k"), Timestamp: first.Add(time.Duration(i) * 20 * time.Minute)}
			if err := b.Client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if i > 0 {
				rig.AwaitFile(t, data+"/cleaner-offset-checkpoint", fmt.Sprintf(`(?m)^t 0 %d$`, i))
			}
			took = time.Since(began)
		}
	})
}
