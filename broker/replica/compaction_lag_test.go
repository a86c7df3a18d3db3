package replica

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/storage/compact"
)

// A log whose oldest dirty record is older than max.compaction.lag.ms is cleaned, whatever its dirty
// ratio. A change of max.compaction.lag.ms applies at once.
func TestMaxCompactionLag(t *testing.T) {
	const now = 1_700_000_000_000 // timestamp of the records
	w := newWorld(t)
	w.create("t", 1, 1, 1)
	w.apply(compactedConfig("t")...)
	w.alter("t", "min.cleanable.dirty.ratio", "1")
	fill := func() {
		for i := range 60 {
			w.m.Append(tp("t", 0), keyed(fmt.Sprint(i%3), string(make([]byte, 100))), all, func(r AppendResult) {
				if r.Err != nil {
					t.Fatal(r.Err)
				}
			})
		}
	}
	c := compact.Cleaner{Set: w.logs, Stable: w.m.compactionLimit}
	round := func(what string, at int64, want bool) {
		t.Helper()
		if got := c.CleanOne(at, nil); got != want {
			t.Fatalf("%s: cleaned %v", what, got)
		}
	}
	fill()
	round("no dirty ratio is above 1", now, false)
	w.alter("t", "min.cleanable.dirty.ratio", "0.99")
	round("the whole log is dirty", now, true)
	fill()
	round("the dirty ratio is below 0.99", now+1000, false)
	w.alter("t", "max.compaction.lag.ms", "1000")
	round("the search for tombstones", now+1000, true)
	round("as old as the limit", now+1000, false)
	round("1 ms older", now+1001, true)
	round("the log is clean", now+1001, false)
}
