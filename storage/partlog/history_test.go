package partlog

import (
	"runtime"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// transact appends a transaction of one record.
func transact(t *testing.T, l *Log, producer int64, abort bool) {
	t.Helper()
	data := makeBatch(1, testNow, 1, 1, batch.Options{Producer: &batch.Producer{ID: producer}, Transactional: true})
	if _, err := l.AppendAsLeader(data, 1, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AppendAsLeader(txnEnd(producer, 0, abort, 1), 1, Coordinator, testNow, nil); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(l.EndOffset())
}

// Operations that add to a list of the log do not copy that list.
func TestCostDoesNotGrowWithHistory(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	const n = 3000
	for name, step := range map[string]func(l *Log, i int){
		"abort": func(l *Log, i int) { transact(t, l, int64(i), true) },
		"leader epoch": func(l *Log, i int) {
			if _, err := l.AppendAsLeader(makeBatch(1, testNow, 1, 1, batch.Options{}), ids.LeaderEpoch(i), Client, testNow, nil); err != nil {
				t.Fatal(err)
			}
		},
	} {
		cfg := DefaultConfig()
		l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
		allocated := func(from, to int) uint64 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for i := from; i < to; i++ {
				step(l, i)
			}
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / uint64(to-from)
		}
		if early, late := allocated(0, n/10), allocated(n/10, n); late > 2*early {
			t.Errorf("%s: %d bytes each at first, %d later", name, early, late)
		}
	}
}

// A read of committed records asks all later segments for aborted transactions. It opens their files only once.
func TestSegmentsWithoutAbortsAreAskedOnce(t *testing.T) {
	disk, cfg := &watchedFS{FS: vfs.NewMem()}, DefaultConfig()
	cfg.SegmentBytes = 200
	l := mustOpen(t, testOptions(disk, testEnv(t), &cfg))
	appendSome(t, l, 20)
	for round := range 2 {
		if err := l.Tick(testNow); err != nil {
			t.Fatal(err)
		}
		if round > 0 {
			disk.before = func(op, name string) { t.Errorf("%s of %s", op, name) }
		}
		if aborted, err := l.AbortedTxns(nil, 0, 1); len(aborted) > 0 || err != nil {
			t.Fatal(aborted, err)
		}
	}
}

// After a kill, a segment with markers has no transaction index if nothing was aborted before the last flush.
func TestNoWarningAboutTransactionIndexAfterAKill(t *testing.T) {
	for _, c := range []struct {
		abort, flushed bool
		warnings       int
	}{{false, false, 0}, {false, true, 0}, {true, false, 0}, {true, true, 1}} {
		cfg, mem, warnings := DefaultConfig(), vfs.NewMem(), 0
		o := testOptions(mem, testEnv(t), &cfg)
		o.Env.Warn = func(_ ids.TopicPartition, msg string, _ error) { warnings += strings.Count(msg, "transaction index") }
		l := mustOpen(t, o)
		transact(t, l, 1, c.abort)
		if c.flushed {
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			_ = mem.Remove(o.Dir + "/00000000000000000000.txnindex") // it exists only after an abort
		}
		o.RecoveryPoint = l.RecoveryPoint()
		aborted, err := mustOpen(t, o).AbortedTxns(nil, 0, 2)
		if err != nil || (len(aborted) == 1) != c.abort || warnings != c.warnings {
			t.Errorf("%+v: aborted %v, %d warnings, %v", c, aborted, warnings, err)
		}
	}
}
