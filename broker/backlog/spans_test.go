package backlog

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// modelLog has the batches of a log, and says for each offset whether it has a record and whether it is finished.
type modelLog struct {
	batches          []span
	record, finished []bool
	headersRead      int
}

// append adds a batch after a gap. A batch has only records or none.
func (l *modelLog) append(gap, size int, records bool) {
	b := span{from: ids.Offset(len(l.record) + gap), to: ids.Offset(len(l.record) + gap + size)}
	if records {
		b.records = int64(size)
	}
	l.batches = append(l.batches, b)
	l.record = slices.Concat(l.record, make([]bool, gap), slices.Repeat([]bool{records}, size))
	l.finished = append(l.finished, make([]bool, gap+size)...)
}

func (l *modelLog) scan(steps int) scanFunc {
	return func(from, to ids.Offset, yield func(span)) {
		for _, b := range l.batches {
			if b.to > from && from < to && steps > 0 {
				yield(b)
				from, steps, l.headersRead = b.to, steps-1, l.headersRead+1
			}
		}
	}
}

func (l *modelLog) backlog() (ranges []deliverystate.Range, records int64) {
	for i, finished := range l.finished {
		if finished {
			continue
		}
		if l.record[i] {
			records++
		}
		if n := len(ranges); n > 0 && ranges[n-1].To == ids.Offset(i) {
			ranges[n-1].To++
		} else {
			ranges = append(ranges, deliverystate.Range{From: ids.Offset(i), To: ids.Offset(i + 1)})
		}
	}
	return ranges, records
}

func TestCountFollowsTheModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var log modelLog
		var known spans
		for range 12 {
			for range rapid.IntRange(1, 100).Draw(t, "batches") {
				log.append(rapid.IntRange(0, 1).Draw(t, "gap"), rapid.IntRange(1, 4).Draw(t, "size"), rapid.Bool().Draw(t, "records"))
			}
			from := rapid.IntRange(0, len(log.finished)).Draw(t, "from")
			to, finished := rapid.IntRange(from, len(log.finished)).Draw(t, "to"), rapid.Bool().Draw(t, "finished, or reset")
			copy(log.finished[from:to], slices.Repeat([]bool{finished}, to-from))
			ranges, want := log.backlog()

			var got int64
			if got, known = count(known, ranges, log.scan(rapid.IntRange(0, 20).Draw(t, "steps"))); got < want {
				t.Fatalf("with few steps: %d records, but there are %d", got, want)
			}
			if got, known = count(known, ranges, log.scan(1<<30)); got != want {
				t.Fatalf("%d records, want %d", got, want)
			}
			log.headersRead = 0
			if got, known = count(known, ranges, log.scan(1<<30)); got != want || log.headersRead > 0 {
				t.Fatalf("without a change: %d records after %d headers, want %d after none", got, log.headersRead, want)
			}
			if len(known) > maxSpans+len(ranges) {
				t.Fatalf("%d spans for %d ranges", len(known), len(ranges))
			}
		}
	})
}

func TestCountOfACompactedBatch(t *testing.T) {
	scan := func(_, _ ids.Offset, yield func(span)) { yield(span{0, 10, 3}) }
	for from, want := range map[ids.Offset]int64{0: 3, 5: 3, 8: 2} {
		if got, _ := count(nil, []deliverystate.Range{{From: from, To: 10}}, scan); got != want {
			t.Errorf("from offset %d: at most %d records, want %d", from, got, want)
		}
	}
}
