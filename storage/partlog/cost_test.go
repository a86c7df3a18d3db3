package partlog

import (
	"errors"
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
	fsys := vfs.NewFaulty(vfs.NewMem())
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

func TestTickWritesNoIndexOfTheActiveSegment(t *testing.T) {
	fsys := vfs.NewMem()
	l := mustOpen(t, testOptions(fsys, testEnv(t), new(DefaultConfig())))
	const index = "/data/orders-3/00000000000000000000.index"
	for range 3 {
		appendIndexed(t, l)
		if err := errors.Join(l.Tick(testNow), l.Tick(testNow)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := fsys.Stat(index); err == nil {
		t.Error("a tick has written the index")
	}
	if _, err := l.SaveIfGrown(1); err != nil {
		t.Fatal(err)
	}
	if info, err := fsys.Stat(index); err != nil || info.Size != 2*8 {
		t.Errorf("after a save the index has %d bytes: %v", info.Size, err)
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
