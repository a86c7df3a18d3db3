package vfs

import (
	"math"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceCountsInFragments(t *testing.T) {
	for _, c := range []struct {
		st          unix.Statfs_t
		free, total int64
	}{
		{unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 2, Blocks: 10}, 8192, 40960},
		{unix.Statfs_t{Bsize: 512, Bavail: 2, Blocks: 10}, 1024, 5120},
		{unix.Statfs_t{Bsize: 1, Frsize: 1, Bavail: math.MaxUint64, Blocks: math.MaxUint64}, math.MaxInt64, math.MaxInt64},
		{unix.Statfs_t{}, 0, 0},
	} {
		if free, total := spaceOf(&c.st); free != c.free || total != c.total {
			t.Errorf("%+v: %d of %d bytes are free, want %d of %d", c.st, free, total, c.free, c.total)
		}
	}
}
