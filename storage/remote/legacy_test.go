package remote

import (
	"os"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func TestCheckerTakesOldMessagesInSlicesOfEverySize(t *testing.T) {
	data := must(os.ReadFile("../../protocol/batch/testdata/legacy.segment"))
	seg := &catalog.Segment{Last: 35, Size: int64(len(data))}
	passes := func(data []byte, size int) bool {
		c := newLogChecker(seg, nil, 0)
		for p := range slices.Chunk(data, size) {
			if c.check(p) != nil {
				return false
			}
		}
		return c.at.pos == seg.Size
	}
	for size := 1; size < 200; size++ {
		if !passes(data, size) || passes(flipped(data, len(data)-1, 0), size) {
			t.Fatalf("slices of %d bytes", size)
		}
	}
}
