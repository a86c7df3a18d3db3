package runtime

import "testing"

func TestOnlyASmallBatchKeepsItsMemory(t *testing.T) {
	for count, want := range map[int]bool{10: true, 100_000: false} {
		var g openBatch
		g.add(Outcome{Records: make([]Record, count)}, "group")
		if _, err := g.build(0); err != nil {
			t.Fatal(err)
		}
		g.reset()
		if isKept := g.builder != nil || cap(g.records) > 0; isKept != want {
			t.Errorf("after %d records, the memory is kept: %v, want %v", count, isKept, want)
		}
	}
}
