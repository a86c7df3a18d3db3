package partlog

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// appendOrFind appends a client's batch as a leader does.
func appendOrFind(l *Log, b []byte, now int64) (AppendInfo, error) {
	info, refusal := l.AppendAsLeader(b, 0, Client, now, nil)
	if !info.MayBeRetry {
		return info, refusal
	}
	if found, err := l.FindRetried(b); found.Duplicate || err != nil {
		return found, err
	}
	return info, refusal
}

// A replica truncates and then leads. The producer has got no answer, and sends its five batches again.
func TestRetriesAreRecognizedAfterATruncation(t *testing.T) {
	for rollAt := range ids.Offset(5) {
		for end := range ids.Offset(5) {
			l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), new(DefaultConfig())))
			send := func(n ids.Offset, duplicate bool) {
				b := makeBatch(1, testNow, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: int32(n)}})
				if info, err := l.AppendAsLeader(b, 0, Client, testNow, nil); err != nil || info.FirstOffset != n || info.Duplicate != duplicate {
					t.Fatalf("roll after %d, truncation to %d, batch %d: %+v, %v", rollAt, end, n, info, err)
				}
			}
			for n := range ids.Offset(5) {
				if send(n, false); n == rollAt && l.Roll() != nil {
					t.Fatal("the log cannot roll")
				}
			}
			for _, to := range []ids.Offset{4, end} {
				if err := l.TruncateTo(to); err != nil {
					t.Fatal(err)
				}
			}
			for n := range ids.Offset(5) {
				send(n, n < end)
			}
		}
	}
}

// A producer sends 40 batches with very old timestamps again. They lie in three segments, and their sequence numbers wrap.
func TestRetriesAreRecognized(t *testing.T) {
	const count = 40
	for _, event := range []string{"nothing", "stop", "stop of Kafka", "kill", "idle", "truncation", "deletion", "time limit", "size limit",
		"kill and deletion", "truncation and deletion", "deletion and power cut", "deletion, roll and power cut"} {
		t.Run(event, func(t *testing.T) {
			mem, cfg := vfs.NewMemWithClock(func() time.Time { return time.UnixMilli(testNow) }), DefaultConfig()
			o := testOptions(mem, &Env{Clock: func() int64 { return testNow }, ProducerExpirationMs: 86_400_000}, &cfg)
			l := mustOpen(t, o)
			deleted := int32(0) // these batches have no known offset
			send := func(n int32, duplicate bool) {
				want := ids.Offset(3 * n)
				if n < deleted {
					want = ids.NoOffset
				}
				b := makeBatch(3, 1000, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: batch.AddSequence(math.MaxInt32-30, 3*n)}})
				if info, err := appendOrFind(l, b, testNow); err != nil || info.FirstOffset != want || info.Duplicate != duplicate {
					t.Fatalf("batch %d: %+v, %v", n, info, err)
				}
			}
			must := func(errs ...error) {
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			restart := func(clean bool) {
				must(l.Close(clean))
				o.CleanShutdown, o.RecoveryPoint = clean, l.RecoveryPoint()
				l = mustOpen(t, o)
			}
			for n := range int32(count) {
				if send(n, false); n%19 == 18 {
					must(l.Roll())
				}
			}
			switch event {
			case "stop", "kill":
				restart(event == "stop")
			case "stop of Kafka":
				must(l.Close(true), mem.Remove(l.dir.recentName()))
				restart(true)
			case "idle":
				must(l.Tick(testNow))
				_, err := l.CloseIdle(testNow+30_000, 30_000)
				must(err)
			case "truncation":
				send(count, false)
				must(l.TruncateTo(3 * count))
			case "deletion":
				if n, err := l.ApplyRetention(testNow, 3*count); n != 3 || err != nil {
					t.Fatal("deleted segments:", n, err)
				}
				restart(true)
				deleted = count - 5
			case "kill and deletion", "truncation and deletion":
				must(l.Flush())
				send(count, false)
				must(l.Roll())
				if event == "kill and deletion" {
					restart(false)
				}
				must(l.TruncateTo(3 * count))
				_, err := l.AdvanceStartOffset(30)
				must(err)
				deleted = 10
			case "deletion and power cut", "deletion, roll and power cut":
				must(mem.SyncDir("/"), l.Flush())
				_, err := l.ApplyRetention(testNow, 3*count)
				must(err)
				if deleted = count - 5; event == "deletion, roll and power cut" {
					send(count, false)
					must(l.Roll(), l.Flush())
					deleted++
				}
				o.FS, o.CleanShutdown, o.RecoveryPoint = mem.CrashClone(0, rand.New(rand.NewPCG(1, 1))), false, l.RecoveryPoint()
				l = mustOpen(t, o)
			case "time limit":
				cfg.TimestampBeforeMaxMs = 1000
			case "size limit":
				cfg.MaxMessageBytes = 10
			}
			for n := range int32(count) {
				send(n, true)
				must(l.Tick(testNow))
			}
		})
	}
}

// An old sequence number is acknowledged only for the records that were stored with it.
func TestOtherRecordsAreNoRetry(t *testing.T) {
	cfg := DefaultConfig()
	cfg.LogAppendTime = true // so a retry has another checksum than the stored batch
	l, now := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg)), int64(testNow)
	send := func(sequence int32, records, size int, want error) {
		t.Helper()
		now++
		b := makeBatch(records, testNow, size, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: sequence}})
		if info, err := appendOrFind(l, b, now); !errors.Is(err, want) || err == nil && info.FirstOffset != ids.Offset(sequence-2) {
			t.Fatalf("%+v, %v; want %v", info, err, want)
		}
	}
	for n := range int32(9) {
		send(2+2*n, 2, 10, nil)
	}
	send(2, 2, 10, nil)
	send(2, 2, 11, producers.ErrOutOfOrderSequence)
	send(2, 3, 10, producers.ErrOutOfOrderSequence)
	send(0, 2, 10, producers.ErrOutOfOrderSequence)
}

// Without the stored batch, a retry is told from the batches that were never stored.
func TestDeletedBatchesAndOtherRecords(t *testing.T) {
	for _, appendTime := range []bool{false, true} {
		cfg := DefaultConfig()
		cfg.LogAppendTime, cfg.Recompress, cfg.Codec = appendTime, true, batch.Gzip
		l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
		send := func(sequence int32, created int64, want error) {
			t.Helper()
			b := makeBatch(1, created, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: sequence}})
			if info, err := appendOrFind(l, b, testNow); !errors.Is(err, want) || l.EndOffset() > 9 {
				t.Fatalf("%+v, %v; want %v", info, err, want)
			}
		}
		for n := range int32(9) {
			send(1+n, testNow+1000, nil)
		}
		if _, err := l.AdvanceStartOffset(9); err != nil {
			t.Fatal(err)
		}
		send(1, testNow+1000, nil)
		send(0, testNow+1000, producers.ErrOutOfOrderSequence) // it was overtaken
		send(1, testNow+1001, producers.ErrOutOfOrderSequence) // the client has begun again
	}
}

// Other producers have written much after the retried batch. When the budget is used up, the search ends early.
func TestSearchForARetryIsBounded(t *testing.T) {
	now := int64(testNow)
	l := mustOpen(t, testOptions(vfs.NewMem(), &Env{Clock: func() int64 { return now }, ProducerExpirationMs: 86_400_000}, new(DefaultConfig())))
	send := func(producer int64, sequence int32, size int) ids.Offset {
		t.Helper()
		info, err := appendOrFind(l, makeBatch(1, testNow, size, 1, batch.Options{Producer: &batch.Producer{ID: producer, Sequence: sequence}}), now)
		if err != nil {
			t.Fatal(err)
		}
		return info.FirstOffset
	}
	send(1, 0, 10)
	for n := range int32(50) {
		send(2, n, 50_000)
	}
	for n := range int32(5) {
		send(1, 1+n, 10)
	}
	searches := 0
	for ; send(1, 0, 10) == 0; searches++ {
		if searches > searchBurst/(50*50_000) {
			t.Fatal("the searches do not end")
		}
	}
	if got := send(2, 0, 50_000); searches == 0 || got != 1 {
		t.Errorf("after %d searches, a batch whose offset follows from its sequence number has %d", searches, got)
	}
	if now += 1000; send(1, 0, 10) != 0 || l.EndOffset() != 56 {
		t.Error("the budget was not refilled, or a retry was stored")
	}
}
