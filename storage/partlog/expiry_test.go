package partlog

import (
	"errors"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// known returns the ids of the producers whose state the log holds.
func known(t *testing.T, l *Log) (out []int64) {
	t.Helper()
	all, err := l.ActiveProducers()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		out = append(out, p.ProducerID)
	}
	return out
}

// TestProducerOfOldRecords: the log does not forget a producer that has just written records with old
// timestamps. It recognizes a repeated batch, also after the log was idle.
func TestProducerOfOldRecords(t *testing.T) {
	now := int64(testNow)
	env := &Env{Clock: func() int64 { return now }, ProducerExpirationMs: 86_400_000}
	cfg := DefaultConfig()
	l := mustOpen(t, testOptions(vfs.NewMem(), env, &cfg))
	b := makeBatch(1, 1000, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1}})
	for _, idle := range []int64{0, 1000, 60_000} {
		now += idle
		if err := l.Tick(now); err != nil {
			t.Fatal(err)
		}
		if _, err := l.CloseIdle(now, 30_000); err != nil {
			t.Fatal(err)
		}
		info, err := l.AppendAsLeader(b, 1, Client, now, nil)
		if err != nil || info.Duplicate != (idle > 0) {
			t.Fatalf("after %d ms: %+v %v", idle, info, err)
		}
	}
	now += 86_400_000
	if err := l.Tick(now); err != nil {
		t.Fatal(err)
	}
	if got := known(t, l); len(got) != 0 {
		t.Fatal("not forgotten after a day:", got)
	}
}

// TestSilentProducersAreForgotten: the log forgets a producer that has sent no batch for
// producer.id.expiration.ms, unless the producer has an open transaction. A forgotten producer may
// begin with any sequence number. A change of producer.id.expiration.ms applies at once.
func TestSilentProducersAreForgotten(t *testing.T) {
	now := int64(testNow)
	env := &Env{Clock: func() int64 { return now }, ProducerExpirationMs: 1000}
	cfg := DefaultConfig()
	o := testOptions(vfs.NewMem(), env, &cfg)
	l := mustOpen(t, o)
	send := func(pid int64, seq int32, txn bool) error {
		b := makeBatch(1, now, 10, 1, batch.Options{Producer: &batch.Producer{ID: pid, Sequence: seq}, Transactional: txn})
		_, err := l.AppendAsLeader(b, 1, Client, now, nil)
		return err
	}
	expect := func(when string, n int) {
		t.Helper()
		if got := known(t, l); len(got) != n {
			t.Fatalf("%s: producers %v are known, want %d", when, got, n)
		}
	}
	tick := func(ms int64) {
		t.Helper()
		now += ms
		if err := l.Tick(now); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(send(1, 0, false), send(2, 0, true)); err != nil {
		t.Fatal(err)
	}
	tick(999)
	expect("in time", 2)
	if err := send(1, 7, false); !errors.Is(err, producers.ErrOutOfOrderSequence) {
		t.Fatal("a gap:", err)
	}
	tick(1)
	expect("one is silent, the other in a transaction", 1)
	if err := send(1, 7, false); err != nil {
		t.Fatal("nothing is known of it, so any sequence may come:", err)
	}

	env.SetProducerExpiration(5000)
	tick(4999)
	expect("with more time", 2)
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	o.CleanShutdown, o.RecoveryPoint = true, l.RecoveryPoint()
	l = mustOpen(t, o)
	expect("read from the snapshot in time", 2)
	now++
	l = mustOpen(t, o)
	expect("read from the snapshot too late", 1)
	if off, open := l.FirstUnstableOffset(); !open || off != ids.Offset(1) {
		t.Fatal("the open transaction is lost", off, open)
	}
}
