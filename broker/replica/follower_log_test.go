package replica

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// writebackFS records the ranges that are passed to StartWriteback, in MiB.
type writebackFS struct {
	vfs.FS
	ranges [][2]int64
}

type writebackFile struct {
	vfs.File
	fs *writebackFS
}

func (fs *writebackFS) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := fs.FS.OpenFile(name, flag)
	return writebackFile{f, fs}, err
}

func (f writebackFile) StartWriteback(off, n int64) {
	f.fs.ranges = append(f.fs.ranges, [2]int64{off >> 20, (off + n) >> 20})
}

// A replica that catches up passes its records to the disk as they arrive. One that is in sync leaves that to the kernel.
func TestReplicaThatCatchesUpStartsWriteback(t *testing.T) {
	w := newWorld(t)
	if err := w.logs.Close(1, nil); err != nil {
		t.Fatal(err)
	}
	disk := &writebackFS{FS: w.fs}
	w.fs = disk
	w.open()
	w.create("t", 1, 1, 2, 1)
	const highWatermark = 6
	for offset := range ids.Offset(12) {
		b := batch.NewBuilder(batch.Options{})
		b.Append(0, nil, make([]byte, 900<<10), nil)
		v, err := b.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		v.SetBaseOffset(offset)
		v.SetLeaderEpoch(0)
		if _, err := (&Following{Partition: mustGet(t, w.m), Epoch: 0}).Replicate(v, highWatermark, 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	if want := [][2]int64{{0, 2}, {2, 4}}; !slices.Equal(disk.ranges, want) {
		t.Errorf("ranges %v, want %v", disk.ranges, want)
	}
}
