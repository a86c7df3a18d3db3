package share

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Apache Kafka reports only a start offset and a lag, and gregor also the ranges.
func TestEffectOfAResetIsExactOrAnUpperBound(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		log := logRange{start: random.Int64N(3), end: 3 + random.Int64N(6)}
		next := log.start + random.Int64N(log.end-log.start+1)
		var exact backlog
		var skipped, repeated int64
		for offset := log.start; offset < log.end; offset++ {
			isUnfinished := random.IntN(2) == 0
			if isUnfinished {
				exact.records++
				exact.ranges = append(exact.ranges, [2]ids.Offset{ids.Offset(offset), ids.Offset(offset + 1)})
			}
			if isUnfinished && offset < next {
				skipped++
			} else if !isUnfinished && offset >= next {
				repeated++
			}
		}
		exact.ranges = append(exact.ranges, [2]ids.Offset{ids.Offset(log.end), math.MaxInt64})
		fromStart := [][2]ids.Offset{{0, math.MaxInt64}}
		for i, b := range []backlog{exact, {fromStart, exact.records}, {fromStart, -1}} {
			got := b.effectOfReset(next, log)
			isExact := got.Skipped == skipped && got.Repeated == repeated
			if got.Skipped < skipped || got.Repeated < repeated || !isExact && !got.IsUpperBound || i == 0 && got.IsUpperBound {
				t.Fatalf("%v to %d in %v: got %+v, want %d and %d", b, next, log, got, skipped, repeated)
			}
		}
	}
}
