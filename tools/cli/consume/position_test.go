package consume

import (
	"math"
	"testing"
)

func TestParsePosition(t *testing.T) {
	for text, want := range map[string]position{
		"start": {kind: atStart}, "earliest": {kind: atStart}, "end": {kind: atEnd}, "latest": {kind: atEnd}, "7": {atOffset, 7}, "1970-01-02": {atTime, 86_400_000},
		"-7": {beforeEnd, 7}, "-0": {beforeEnd, 0}, "-9223372036854775808": {beforeEnd, math.MaxInt64},
	} {
		if got, err := parsePosition("from", text); got != want || err != nil {
			t.Errorf("%s is %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestTailSearchSkipsGaps(t *testing.T) {
	records, log := []int64{5, 6, 300, 301, 950}, logOffsets{start: 2, end: 1000}
	for n, want := range map[int64]int64{1: 950, 2: 301, 3: 300, 4: 6, 5: 5, 6: 2, 900: 2} {
		s, got := newTailSearch(log, n), int64(0)
		for done := false; !done; got, done = s.endWindow() {
			for _, offset := range records {
				if offset >= s.from { // a fetch also returns records after the window
					s.add(offset)
				}
			}
		}
		if got != want {
			t.Errorf("the last %d records begin at %d, want %d", n, got, want)
		}
	}
}
