package partlog

import (
	"bytes"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// appendSmall appends a batch whose content depends on the id, and whose size does not.
func appendSmall(t *testing.T, l *Log, id int64) []byte {
	t.Helper()
	v := makeBatch(1, testNow+id, 100, id, batch.Options{})
	if _, err := l.AppendAsLeader(v, 0, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
	return v
}

// readAsCrowd reads one batch so often that the last readers share it.
func readAsCrowd(t *testing.T, l *Log, from ids.Offset, want []byte) {
	t.Helper()
	for reader := range 2 * shareAfter {
		s, err := l.Read(from, 1<<20, from+1, true)
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, s.Len)
		_, err = s.SharedFile().ReadAt(got, s.Off)
		s.Release()
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("reader %d has read %x, %v; want %x", reader, got, err, want)
		}
	}
}

func TestManyReadersOfOneBatchShareARead(t *testing.T) {
	fsys := vfs.NewFaulty(vfs.NewMem().WithRules(vfs.Ext4)) // Windows does not say what is cached, so each reader verifies
	l := mustOpen(t, testOptions(fsys, testEnv(t), new(DefaultConfig())))
	want := appendSmall(t, l, 1)
	readAsCrowd(t, l, 0, want)
	fsys.Set(vfs.Fault{Op: vfs.OpRead, Err: syscall.EIO})
	readAsCrowd(t, l, 0, want)
}

func TestSharedReadEndsWithOtherBytesAtItsPosition(t *testing.T) {
	l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), new(DefaultConfig())))
	readAsCrowd(t, l, 0, appendSmall(t, l, 1))
	if err := l.TruncateTo(0); err != nil {
		t.Fatal(err)
	}
	first := appendSmall(t, l, 2)
	readAsCrowd(t, l, 0, first)
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	readAsCrowd(t, l, 1, appendSmall(t, l, 3))
	readAsCrowd(t, l, 0, first)
}
