package partlog

import (
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// appendIndexed appends a batch that is large enough for an entry in the offset index.
func appendIndexed(t *testing.T, l *Log) {
	t.Helper()
	if _, err := l.AppendAsLeader(makeBatch(1, testNow, 5000, 1, batch.Options{}), 0, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
}

func TestReadersOfTheNewestBatchDoNotSearchTheFile(t *testing.T) {
	fsys := vfs.NewFaulty(vfs.NewMem().WithRules(vfs.Ext4)) // Windows does not say what is cached, so each reader verifies
	l := mustOpen(t, testOptions(fsys, testEnv(t), new(DefaultConfig())))
	appendIndexed(t, l)
	appendIndexed(t, l)
	fsys.Set(vfs.Fault{Op: vfs.OpRead, Err: syscall.EIO})
	for reader := range 100 {
		s, err := l.Read(1, 1<<20, 2, true)
		if s.Release(); err != nil || s.Len == 0 {
			t.Fatalf("reader %d: %d bytes, %v", reader, s.Len, err)
		}
	}
}

func TestBusyLogWritesItsIndexSeldom(t *testing.T) {
	fsys := vfs.NewMem()
	l := mustOpen(t, testOptions(fsys, testEnv(t), new(DefaultConfig())))
	entriesAfterTick := func() int64 {
		if err := l.Tick(testNow); err != nil {
			t.Fatal(err)
		}
		info, err := fsys.Stat("/data/orders-3/00000000000000000000.index")
		if err != nil {
			t.Fatal(err)
		}
		return info.Size / 8
	}
	appendIndexed(t, l)
	for tick := range int64(2 * indexTicks) {
		appendIndexed(t, l)
		if got, want := entriesAfterTick(), 1+tick/indexTicks*indexTicks; got != want {
			t.Fatalf("tick %d: the file has %d entries, want %d", tick, got, want)
		}
	}
	appendIndexed(t, l)
	entriesAfterTick()
	appendIndexed(t, l)
	entriesAfterTick()
	if got := entriesAfterTick(); got != 2*indexTicks+2 {
		t.Fatalf("after a tick without use, the file has %d entries", got)
	}
}

func TestBatchThatDoesNotFitIsSearchedOnce(t *testing.T) {
	fsys := vfs.NewFaulty(vfs.NewMem())
	l := mustOpen(t, testOptions(fsys, testEnv(t), new(DefaultConfig())))
	size := len(appendSmall(t, l, 1))
	appendIndexed(t, l)
	read := func(from ids.Offset, maxBytes int, minOneBatch bool, want int) {
		t.Helper()
		s, err := l.Read(from, maxBytes, l.EndOffset(), minOneBatch)
		if s.Release(); err != nil || s.Len != want {
			t.Fatalf("got %d bytes and %v, want %d bytes", s.Len, err, want)
		}
	}
	read(0, 1, false, 0)
	fsys.Set(vfs.Fault{Op: vfs.OpRead, Err: syscall.EIO})
	read(0, size-1, false, 0)
	fsys.Set()
	read(0, size, false, size)
	read(0, 1, true, size)
	read(1, size, false, 0)
	read(0, size, false, size)
}
