package logdir

import (
	"errors"
	"os"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// fillUp gives a disk the given size, and fills it until only the given number of bytes is free.
func fillUp(t *testing.T, mem *vfs.Mem, size, free int64) {
	t.Helper()
	mem.SetCapacity(size)
	f, err := mem.OpenFile("/filler", os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	now, _, err := mem.Space("/")
	if err == nil {
		_, err = f.WriteAt(make([]byte, now-free), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// pour appends until an append is refused, and returns the number of bytes that were appended.
func (n *node) pour(l *partlog.Log, o partlog.Origin) (taken int64) {
	n.t.Helper()
	for taken < 4<<20 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(n.now, []byte("k"), make([]byte, 4000), nil)
		v, err := b.Bytes()
		n.must(err)
		if _, err = l.AppendAsLeader(v, 1, o, n.now, nil); errors.Is(err, partlog.ErrDiskFull) {
			return taken
		}
		n.must(err)
		taken += int64(len(v))
	}
	n.t.Fatal("never refused")
	return 0
}

// TestFreeSpaceBetweenReads: the free space is read only from time to time. If the disk becomes full
// between two reads, appends must still be refused in time. Clients are refused when only the reserve
// is free, and coordinators when only half of the reserve is free.
func TestFreeSpaceBetweenReads(t *testing.T) {
	const size, above = 8 << 20, 64 << 10
	mem := vfs.NewMem()
	n := newNode(t, mem, "/d")
	l := n.log(tp0, id1)
	n.must(n.append(l))
	reserve := Reserve(size)
	fillUp(t, mem, size, reserve+above)
	n.s.Tick(n.now, n.hw)
	for _, c := range []struct {
		who    string
		origin partlog.Origin
		takes  int64
		free   int64
	}{{"clients", partlog.Client, above, reserve}, {"coordinators", partlog.Coordinator, reserve / 2, reserve / 2}} {
		taken := n.pour(l, c.origin)
		if free, _, _ := mem.Space("/d"); taken > c.takes+5000 || taken < c.takes-10000 || free < c.free-5000 {
			t.Errorf("%s: %d bytes were taken, about %d were to be, %d are free", c.who, taken, c.takes, free)
		}
	}
}

// TestDiskSpaceHysteresis: appends are allowed again when the free space is a quarter larger than the
// reserve.
func TestDiskSpaceHysteresis(t *testing.T) {
	const size = 8 << 20
	mem := vfs.NewMem()
	n := newNode(t, mem, "/d")
	l := n.log(tp0, id1)
	n.must(n.append(l))
	fillUp(t, mem, size, Reserve(size)-1000)
	free, total, _ := mem.Space("/d")
	used := total - free
	for _, c := range []struct {
		free  int64 // free bytes per 1000 used bytes. The reserve is an eighth of the disk: appends are refused below 143, and allowed again from 185 on
		taken bool
	}{{140, false}, {160, false}, {180, false}, {190, true}, {160, true}, {140, false}} {
		mem.SetCapacity(used + used*c.free/1000)
		n.s.Tick(n.now, n.hw)
		if err := n.append(l); (err == nil) != c.taken || err != nil && !errors.Is(err, partlog.ErrDiskFull) {
			t.Errorf("%d of 1000 free, reserve %d: %v", c.free, Reserve(used+used*c.free/1000)*1000/used, err)
		}
	}
}

// sizeless is a file system that reports no size, as many FUSE file systems do.
type sizeless struct{ vfs.FS }

func (sizeless) Space(string) (free, total int64, err error) { return 0, 0, nil }

func TestFileSystemWithoutASizeIsNotFull(t *testing.T) {
	faulty := vfs.NewFaulty(sizeless{vfs.NewMem()})
	n := newNode(t, faulty, "/d")
	l := n.log(tp0, id1)
	n.must(n.append(l))
	faulty.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".log", Times: 1, Err: vfs.ErrNoSpace})
	if err := n.append(l); !errors.Is(err, partlog.ErrDiskFull) {
		t.Fatal(err)
	}
	n.s.Tick(n.now, n.hw)
	n.must(n.append(l))
}

// Both fail the periodic work in every round. One line a minute for each is enough.
func TestFullDiskAndDamageAreReportedOnceAMinute(t *testing.T) {
	n, warnings := newNode(t, vfs.NewMem(), "/d"), 0
	n.s.o.Env.Warn = func(ids.TopicPartition, string, error) { warnings++ }
	for range 2 {
		for range 100 {
			n.s.report(tp0, n.s.dirs[0], partlog.ErrDiskFull)
			n.s.report(tp0, n.s.dirs[0], segment.ErrCorrupt)
		}
		n.now += repeatReportMs
	}
	if warnings != 4 {
		t.Errorf("%d warnings", warnings)
	}
}

// A follower may have to truncate while its disk is full. Its log must work when there is space again, also after a restart.
func TestTruncationOnAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		truncate func(*partlog.Log) error
		end      ids.Offset
	}{
		"restart":     {func(l *partlog.Log) error { return l.TruncateFullyAndStartAt(100) }, 100},
		"to a record": {func(l *partlog.Log) error { return l.TruncateTo(1) }, 1},
	} {
		for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpOpen} {
			faulty := vfs.NewFaulty(vfs.NewMem())
			n := newNode(t, faulty, "/d")
			l := n.log(tp0, id1)
			n.must(errors.Join(n.append(l), n.append(l), n.append(l), l.Flush()))
			faulty.Set(vfs.Fault{Op: op, Name: "leader-epoch-checkpoint", Err: vfs.ErrNoSpace}, vfs.Fault{Op: op, Name: "100.log", Err: vfs.ErrNoSpace})
			if err := c.truncate(l); err != nil {
				t.Fatalf("%s, operation %d: %v", name, op, err)
			}
			faulty.Set()
			n.s.Tick(n.now, n.hw)
			n.must(errors.Join(n.append(l), n.s.Close(1, n.hw)))
			n.s = n.open("/d")
			if end := n.log(tp0, id1).EndOffset(); end != c.end+1 {
				t.Errorf("%s, operation %d: the log ends at %d", name, op, end)
			}
		}
	}
}
