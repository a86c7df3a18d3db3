package window

import (
	"math"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// As in Apache Kafka, records that were delivered often are delivered in smaller groups. In its last
// delivery, each record is delivered alone.
func TestRecordsNearTheLimitAreSeparated(t *testing.T) {
	w, s := New(&deliverystate.State{}), &Settings{LockMs: 1, MaxDeliveries: 10, MaxRecords: 2000}
	var log []Batch
	for first := ids.Offset(0); first < 512; first += 128 {
		log = append(log, Batch{First: first, Last: first + 127})
	}
	deliver := func() (first, n ids.Offset) {
		from, _ := w.Next(512, AnyRound, s)
		got, _ := w.Acquire(&Request{Member: "a", MaxRecords: 512, BatchSize: 512}, s, from, log[from/128:])
		for _, g := range got {
			changes, err := w.Acknowledge("a", []Ack{{g.First, g.Last, []int8{Release}}}, s, 0)
			if err != nil {
				t.Fatal(err)
			}
			w.Stored(changes, true, s, 0)
			n += g.Last - g.First + 1
		}
		return got[0].First, n
	}
	for i, want := range []ids.Offset{512, 512, 512, 512, 512, 256, 128, 64, 32, 1} {
		if first, n := deliver(); first != 0 || n != want {
			t.Fatalf("delivery %d has %d records from %d on, want %d", i+1, n, first, want)
		}
	}
	if first, n := deliver(); first != 1 || n != 1 {
		t.Fatalf("after the first record: %d from %d on", n, first)
	}
}

// While letters wait, the group continues. The window and the stored state grow with the letters, not with the
// records, and the group stops before the state is too large to be stored.
func TestWaitingDeadLettersDoNotFillTheWindow(t *testing.T) {
	w, s := New(&deliverystate.State{}), &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 1000, DeadLetters: true}
	var stored []deliverystate.Batch
	process := func(types ...int8) bool {
		from, to := w.Next(int32(len(types)), AnyRound, s)
		if from == to {
			return false
		}
		w.Acquire(&Request{Member: "m", MaxRecords: int32(len(types))}, s, from, []Batch{{First: from, Last: to - 1}})
		changes, err := w.Acknowledge("m", []Ack{{from, to - 1, types}}, s, 0)
		if err != nil {
			t.Fatal(err)
		}
		w.Stored(changes, true, s, 0)
		stored = deliverystate.Combine(deliverystate.Combine(stored, changes, 0), w.Merge(), 0)
		return true
	}
	process(Reject)
	for range 2000 {
		if !process(Accept, Gap) {
			t.Fatalf("the group stops at offset %d", w.end)
		}
	}
	if len(w.runs) != 2 || len(stored) != 2 {
		t.Fatalf("%d runs and %d stored batches for one letter", len(w.runs), len(stored))
	}
	for process(slices.Repeat([]int8{Reject, Accept}, 500)...) {
		if len(stored) > maxWaitingRuns+1000 {
			t.Fatalf("%d stored batches", len(stored))
		}
	}
	if w.Archive(w.DeadLetters()); !process(Accept) {
		t.Fatal("the group does not continue after its letters are written")
	}
}

// An aborted batch uses up room in the window after Next has chosen the range. The records of the next batch for which
// there is no room are not a gap.
func TestRecordsBeyondTheRoomAreNotSkipped(t *testing.T) {
	w, s := New(&deliverystate.State{}), &Settings{LockMs: 1, MaxDeliveries: 5, MaxRecords: 11}
	w.Acquire(&Request{Member: "a", MaxRecords: 1}, s, 0, []Batch{{}})
	_, skipped := w.Acquire(&Request{Member: "b", MaxRecords: 10, Exact: true}, s, 1, []Batch{{First: 1, Last: 5, Aborted: true}, {First: 6, Last: 13}, {First: 14, Last: 20}})
	if len(skipped) != 1 || skipped[0].Last != 5 {
		t.Fatalf("skipped %v", skipped)
	}
}

// Every second record waits for a retry, and the others are finished in different ways. The group continues up to the
// bound, and the stored state stays small enough for one batch.
func TestWaitingRecordsAreBounded(t *testing.T) {
	w, s := New(&deliverystate.State{}), &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 2000, BackoffMs: 1000}
	var stored []deliverystate.Batch
	for {
		from, to := w.Next(2000, AnyRound, s)
		if from == to {
			break
		}
		w.Acquire(&Request{Member: "m", MaxRecords: 2000, Exact: true}, s, from, []Batch{{First: from, Last: from + 5000}})
		types := slices.Repeat([]int8{Release, Accept, Reject, Accept}, 500)[:to-from]
		changes, err := w.Acknowledge("m", []Ack{{from, to - 1, types}}, s, 0)
		if err != nil {
			t.Fatal(err)
		}
		stored = deliverystate.Combine(stored, deliverystate.Combine(w.Merge(), changes, ids.NoOffset), 0)
		w.Stored(changes, true, s, 0)
		if len(stored)*20 > 1_000_000 {
			t.Fatalf("%d stored batches", len(stored))
		}
	}
	if c := w.Count(s); c.Delayed != maxUnfinished {
		t.Fatalf("the group stops with %+v", c)
	}
	w.Expire(1001, s, Grace{})
	if from, to := w.Next(1, AnyRound, s); from != 0 || to != 1 {
		t.Fatalf("after the delay the next records are [%d, %d)", from, to)
	}
}

func TestDelayDoesNotOverflow(t *testing.T) {
	r := record{deliveries: math.MaxInt16, deadline: 5}
	if due := r.due(&Settings{BackoffMs: math.MaxInt32 - 1, MaxBackoffMs: math.MaxInt32}); due != 5+math.MaxInt32+1 {
		t.Fatalf("due at %d", due)
	}
}
