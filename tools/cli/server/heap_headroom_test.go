package server

import "testing"

func TestHeapHeadroomNeedsThreadsAndMemory(t *testing.T) {
	for _, tt := range []struct {
		threads            int
		memoryMiB, wantMiB int64
	}{{1, 24 << 10, 0}, {2, 24 << 10, 0}, {8, 24 << 10, 96}, {64, 24 << 10, 256}, {64, 128, 2}} {
		if got := heapHeadroom(tt.threads, tt.memoryMiB<<20) >> 20; got != tt.wantMiB {
			t.Errorf("%d threads and %d MiB: %d MiB, want %d", tt.threads, tt.memoryMiB, got, tt.wantMiB)
		}
	}
}
