package integration

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tools/cli"
)

// startCopies starts a share group that copies its dead letters to the topic dlq.g. This topic does not exist yet.
func startCopies(t *testing.T, properties ...string) *shareReader {
	r := startShareGroup(t, append(properties, "gregor.http.listener=127.0.0.1:0")...)
	rig.Must(r.b.T, r.b.groupConfig("share.auto.offset.reset", "earliest"))
	rig.Must(r.b.T, r.b.groupConfig("errors.deadletterqueue.topic.name", "dlq.g"))
	rig.Must(r.b.T, r.b.groupConfig("errors.deadletterqueue.copy.record.enable", "true"))
	return r
}

// createLetterTopic creates dlq.g. The settings are pairs of a key and a value.
func (r *shareReader) createLetterTopic(settings ...string) {
	own := map[string]*string{"errors.deadletterqueue.group.enable": kmsg.StringPtr("true")}
	for i := 0; i < len(settings); i += 2 {
		own[settings[i]] = &settings[i+1]
	}
	_, err := kadm.NewClient(r.b.Client).CreateTopic(r.b.T.Context(), 1, 1, own, "dlq.g")
	rig.Must(r.b.T, err)
}

// sendBatch writes one batch to topic t. The records are pairs of a key and a value.
func (r *shareReader) sendBatch(codec batch.Codec, records ...[]byte) {
	r.b.T.Helper()
	w, req := batch.NewBuilder(batch.Options{Codec: codec}), produceRequest(r.b.T, 0)
	for i := 0; i < len(records); i += 2 {
		w.Append(time.Now().UnixMilli(), records[i], records[i+1], nil)
	}
	v, err := w.Bytes()
	rig.Must(r.b.T, err)
	req.Topics[0].TopicID, req.Topics[0].Partitions[0].Records = r.topic, v
	rig.Must(r.b.T, kerr.ErrorForCode(ask[*kmsg.ProduceResponse](r.b, req).Topics[0].Partitions[0].ErrorCode))
}

// answerAll acquires records, acknowledges all of them with one type, and returns the offset after them.
func (r *shareReader) answerAll(kind int8) (end int64) {
	r.b.T.Helper()
	for _, a := range r.fetch().AcquiredRecords {
		r.acknowledgeRange(a.FirstOffset, a.LastOffset, kind)
		end = a.LastOffset + 1
	}
	return end
}

// letters returns the first n records of dlq.g.
func (r *shareReader) letters(n int) (out []*kgo.Record) {
	for cl := deadLetterReader(r.b, "dlq.g"); len(out) < n; {
		out = append(out, cl.PollFetches(cl.Context()).Records()...)
	}
	return out
}

// awaitLetterCounts waits until the metrics have these numbers of records.
func (r *shareReader) awaitLetterCounts(written, lost, waiting int) {
	r.b.T.Helper()
	for name, n := range map[string]int{"total": written, "lost_total": lost, "waiting": waiting} {
		line := fmt.Sprintf(`gregor_sharegroup_dead_letters_%s{partition="0",sharegroup="g",topic="t"} %d`, name, n)
		rig.Until(r.b.T, line, func() bool {
			_, text := r.b.Page("/metrics")
			return strings.Contains(text, line+"\n")
		})
	}
}

// A letter waits for its topic, also without members. Meanwhile the group reads more records than its window holds.
func TestDeadLettersWaitForTheirTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t, "group.share.partition.max.record.locks=100")
		r.acknowledge(r.next(), reject)
		for range 5 {
			r.sendBatch(batch.None, make([][]byte, 2*60)...)
			r.answerAll(1)
		}
		r.closeSession()
		r.awaitLetterCounts(0, 0, 1)
		if offsets, _ := r.describe(); offsets[0].StartOffset != 0 || offsets[0].Lag != 1 {
			t.Errorf("while the letter waits, the group has %+v", offsets[0])
		}
		if text, err := rig.Command(t, cli.DoctorCommand(), r.b.Address); err == nil || !strings.Contains(text, "share group g: 1 dead letter waits") || !strings.Contains(text, "dlq.g does not exist") {
			t.Error(text)
		}
		r.createLetterTopic()
		if l := r.letters(1)[0]; string(l.Value) != "v" {
			t.Errorf("the letter has the value %q", l.Value)
		}
		r.finished(301)
		rig.Until(r.b.T, "the partition is unloaded", func() bool {
			_, stats := r.describe()
			return len(stats) == 1 && stats[0].OnlyCounters
		})
		r.awaitLetterCounts(1, 0, 0)
		if _, text := r.b.Page("/metrics"); !strings.Contains(text, `gregor_user_bytes_in_total{topic="dlq.g",user="gregor"}`) {
			t.Error("the letter that the broker has sent to itself is not counted")
		}
	})
}

// No member fetches after the restart of the broker.
func TestWaitingDeadLettersOutliveTheirLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t)
		r.acknowledge(r.next(), reject)
		file := r.b.Args[len(r.b.Args)-1]
		r.b.Send(syscall.SIGTERM)
		r.b.AwaitExit(0)
		r.b = &broker{rig.StartFormatted(t, file)}
		r.awaitLetterCounts(0, 0, 1)
		r.createLetterTopic()
		r.finished(1)
		r.awaitLetterCounts(1, 0, 0)
	})
}

func TestDeadLettersAreGivenUpAfterTheTimeout(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t, "gregor.share.dead.letters.timeout.ms=100")
		r.acknowledge(r.next(), reject)
		r.b.AwaitOutput("ERROR", "records could not be written to the dead-letter topic", "dlq.g does not exist")
		r.finished(1)
		r.awaitLetterCounts(0, 1, 0)
	})
}

// The retention deletes a record whose letter waits. The letter must still say where the record was.
func TestDeadLetterOfADeletedRecord(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t)
		r.acknowledge(r.next(), reject)
		r.send(0, 2)
		var end kadm.Offsets
		end.AddOffset("t", 0, 2, -1)
		_, err := kadm.NewClient(r.b.Client).DeleteRecords(t.Context(), end)
		rig.Must(r.b.T, err)
		r.answerAll(1)
		r.createLetterTopic()
		r.b.AwaitOutput("the record was deleted from its topic")
		r.letters(1)
		r.finished(3)
		r.awaitLetterCounts(0, 1, 0)
	})
}

// Letters are whole although their batches are large without compression, and although clients have a tiny quota.
func TestDeadLettersOfLargeBatchesAreWhole(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // franz-go's zstd cannot run in a bubble
	r := startCopies(t)
	r.createLetterTopic()
	document, small := bytes.Repeat([]byte("a"), 1_500_000), bytes.Repeat([]byte("b"), 4000)
	r.sendBatch(batch.Lz4, nil, document)
	var many [][]byte
	for range 400 {
		many = append(many, nil, small)
	}
	r.sendBatch(batch.Zstd, many...)
	r.b.SetQuota("producer_byte_rate", 100, "client-id", "")
	for r.answerAll(reject) < 401 {
	}
	r.finished(401)
	for i, l := range r.letters(401) {
		if want := map[bool][]byte{true: document, false: small}[i == 0]; !bytes.Equal(l.Value, want) {
			t.Fatalf("letter %d has %d bytes, want %d", i, len(l.Value), len(want))
		}
	}
}

// The letters wait while their topic is compacted, or too small for any letter. Then one of five is still too large.
func TestRefusedDeadLettersHoldNoOthersBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t)
		r.createLetterTopic("max.message.bytes", "100", "cleanup.policy", "compact")
		large, v := make([]byte, 3000), []byte("v")
		rand.Read(large)
		r.sendBatch(batch.Gzip, []byte("a"), v, []byte("large"), large, []byte("b"), v, nil, v, []byte("c"), v)
		r.answerAll(reject)
		r.awaitLetterError("compaction would delete")
		r.configure("dlq.g", "cleanup.policy", "delete")
		r.awaitLetterError("larger than max.message.bytes")
		r.configure("dlq.g", "max.message.bytes", "2000")
		r.finished(5)
		keys := ""
		for _, l := range r.letters(5) {
			keys += string(l.Key)
		}
		if keys != "abc" {
			t.Errorf("the letters have the keys %q", keys)
		}
		r.b.AwaitOutput("ERROR", `"first_offset": 1, "last_offset": 1`, "max.message.bytes")
		r.awaitLetterCounts(4, 1, 0)
	})
}

// The letters of a queue keep their copies. The second large job is compressed, and larger than a scanner's buffer.
func TestLargeDeadLettersOfAQueueWait(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t)
		rig.Must(t, r.b.groupConfig("gregor.share.order", "none"))
		r.createLetterTopic("max.message.bytes", "2000")
		large := make([]byte, 3000)
		rand.Read(large)
		r.sendBatch(batch.Gzip, nil, large, nil, []byte("small"))
		for r.answerAll(reject) < 2 {
		}
		r.awaitLetterCounts(1, 0, 1)
		const fix = "'gregor config set topic dlq.g max.message.bytes=1048576'"
		r.awaitLetterError(fix)
		if text, _ := rig.Command(t, cli.DoctorCommand(), r.b.Address); !strings.Contains(text, fix) {
			t.Error(text)
		}
		r.configure("dlq.g", "max.message.bytes", "1048576")
		if l := r.letters(2); string(l[0].Value) != "small" || !bytes.Equal(l[1].Value, large) {
			t.Errorf("the letters have %d and %d bytes", len(l[0].Value), len(l[1].Value))
		}
		r.awaitLetterCounts(2, 0, 0)

		r.configure("dlq.g", "max.message.bytes", "2000")
		r.sendBatch(batch.Gzip, nil, make([]byte, 20<<20))
		r.answerAll(reject)
		r.awaitLetterError("the job at offset 2 cannot be copied")
		rig.Must(t, r.b.groupConfig("errors.deadletterqueue.copy.record.enable", "false"))
		r.finished(3)
		r.awaitLetterCounts(3, 0, 0)
	})
}

// A member that fails releases the offset of a transaction marker together with the records.
func TestMarkersAreNoDeadLetters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t, "group.share.delivery.count.limit=2", "transaction.state.log.num.partitions=1")
		r.createLetterTopic()
		cl, err := loopback.NewClient(kgo.SeedBrokers(r.b.Address), kgo.TransactionalID("x"))
		rig.Must(r.b.T, err)
		defer cl.Close()
		for range 2 {
			rig.Must(r.b.T, cl.BeginTransaction())
			rig.Must(r.b.T, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
			rig.Must(r.b.T, cl.EndTransaction(t.Context(), kgo.TryCommit))
		}
		rig.Until(r.b.T, "the second marker is written", func() bool {
			ends, _ := kadm.NewClient(r.b.Client).ListEndOffsets(t.Context(), "t")
			return ends["t"][0].Offset == 4
		})
		r.answerAll(release)
		r.answerAll(release)
		r.finished(4)
		r.awaitLetterCounts(2, 0, 0)
	})
}

// A letter from the dead-letter topic to itself would be delivered, rejected and written again without end.
func TestGroupReadsItsDeadLetterTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t, "errors.deadletterqueue.topic.name.prefix=")
		r.configure("t", "errors.deadletterqueue.group.enable", "true")
		rig.Must(r.b.T, r.b.groupConfig("errors.deadletterqueue.topic.name", "t"))
		r.acknowledge(r.next(), reject)
		r.awaitLetterError("the group reads its own dead-letter topic")
		r.createLetterTopic()
		rig.Must(r.b.T, r.b.groupConfig("errors.deadletterqueue.topic.name", "dlq.g"))
		r.finished(1)
		r.awaitLetterCounts(1, 0, 0)
	})
}
