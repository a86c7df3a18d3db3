package spare

import (
	"runtime"
	"testing"
	"weak"
)

func TestBufferIsReusedOnceAndOnlyIfItFits(t *testing.T) {
	runtime.GC() // frees the buffers of other tests
	b := Get(9<<20 + 1)
	Put(b)
	for _, c := range []struct {
		size   int
		reused bool
	}{{10<<20 + 1, false}, {6 << 20, false}, {10 << 20, true}, {10 << 20, false}} {
		got := Get(c.size)
		if reused := &got[0] == &b[0]; reused != c.reused || len(got) != c.size {
			t.Errorf("Get(%d) returns %d bytes, reused: %v", c.size, len(got), reused)
		}
	}
}

func TestOneCollectionFreesAnUnusedBuffer(t *testing.T) {
	b := Get(step)
	first := weak.Make(&b[0])
	Put(b)
	runtime.GC()
	if first.Value() != nil {
		t.Error("the buffer is still in memory")
	}
	if got := Get(step); len(got) != step {
		t.Errorf("%d bytes after the collection", len(got))
	}
}
