package conn

import "testing"

func TestBuffersOfALargeFrame(t *testing.T) {
	for _, frameSize := range []int{firstGrant + 1, nextGrant, nextGrant + 1, 16<<20 + 1, 18_000_001, 100 << 20} {
		total := 0
		for received := firstGrant; received < frameSize; {
			next := grownSize(received, frameSize)
			if next <= received || next > min(frameSize, max(nextGrant, 2*received)) {
				t.Fatalf("frame of %d bytes: the buffer grows from %d to %d bytes", frameSize, received, next)
			}
			received, total = next, total+next
		}
		if total > 2*frameSize {
			t.Errorf("frame of %d bytes: the buffers have %d bytes in total", frameSize, total)
		}
	}
}
