package produce

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestATextIsKeptUntilItsLineIsFinished(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s slabs
		var kept [][]byte
		for s.reading = 1; s.reading < 30; s.reading++ {
			var text []byte
			for range rapid.IntRange(1, 3).Draw(t, "parts") {
				text = s.extend(text, bytes.Repeat([]byte{byte(s.reading)}, rapid.SampledFrom([]int{0, 1, slabBytes / 7, slabBytes / 3}).Draw(t, "size")))
			}
			kept = append(kept, s.keep(text))
			finished := int(s.finished.Load())
			for i, text := range kept[finished:] {
				if text == nil || bytes.Count(text, []byte{byte(finished + i + 1)}) != len(text) {
					t.Fatalf("line %d is overwritten", finished+i+1)
				}
			}
			s.finished.Store(int64(rapid.IntRange(finished, s.reading).Draw(t, "finished")))
		}
	})
}
