package partlog

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestFlushMessagesComesBeforeTheAnswer: with flush.messages=n, a power cut after FlushIfDue removes
// fewer than n records. If flush.messages is changed, the new value applies to the next append.
func TestFlushMessagesComesBeforeTheAnswer(t *testing.T) {
	for _, follower := range []bool{false, true} {
		for _, n := range []int64{1, 3} {
			mem := vfs.NewMem()
			if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
				t.Fatal(err)
			}
			cfg := DefaultConfig()
			l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
			appendOne(t, l, follower)
			if survivors(t, mem, l, &cfg) != 0 {
				t.Fatal("what was never flushed survives: this disk proves nothing")
			}
			altered := cfg
			altered.FlushMessages, altered.SegmentBytes = n, 300 // so that some appends roll the segment
			l.SetConfig(&altered)
			for range 12 {
				appendOne(t, l, follower)
				if got, end := survivors(t, mem, l, &cfg), l.EndOffset(); got <= end-ids.Offset(n) {
					t.Fatalf("flush.messages %d, follower %v: %d records were answered, %d survive", n, follower, end, got)
				}
			}
		}
	}
}

// TestFlushMessagesWithoutRoom: the disk has space for the batches, but not for the other files that a
// flush writes. The batches are still durable and the append succeeds. If the directory cannot be
// opened, the flush can be repeated.
func TestFlushMessagesWithoutRoom(t *testing.T) {
	mem := vfs.NewMem()
	fsys := vfs.NewFaulty(mem)
	if err := errors.Join(fsys.MkdirAll("/data"), fsys.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.FlushMessages = 1
	l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
	fsys.Set(vfs.Fault{Op: vfs.OpWrite, Name: "leader-epoch-checkpoint", Err: vfs.ErrNoSpace})
	for range 3 {
		appendOne(t, l, false)
		if got := survivors(t, mem, l, &cfg); got != l.EndOffset() || l.RecoveryPoint() != 0 || l.Err() != nil {
			t.Fatalf("%d of %d records survive, durable up to %d, %v", got, l.EndOffset(), l.RecoveryPoint(), l.Err())
		}
	}
	if err := l.TruncateTo(2); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AppendAsLeader(makeBatch(1, testNow, 10, 1, batch.Options{}), 1, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
	if durable, due := l.FlushDue(); durable != 2 || !due {
		t.Fatalf("a record in the place of a truncated one: durable up to %d, due %v", durable, due)
	}
	fsys.Set()
	appendOne(t, l, false)
	if l.RecoveryPoint() != 4 {
		t.Fatal("with room again:", l.RecoveryPoint())
	}
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	fsys.Set(vfs.Fault{Op: vfs.OpSyncDir, Err: syscall.EMFILE})
	if err := appendAndFlush(l); !errors.Is(err, ErrFileUnavailable) || l.Err() != nil {
		t.Fatal("a new file whose name nobody could sync:", err)
	}
	if durable, due := l.FlushDue(); durable != 4 || !due {
		t.Fatalf("without descriptors: durable up to %d, due %v", durable, due)
	}
	fsys.Set()
	if err := l.FlushIfDue(); err != nil || survivors(t, mem, l, &cfg) != 5 {
		t.Fatal("with descriptors again:", err)
	}
}

func appendOne(t *testing.T, l *Log, follower bool) {
	t.Helper()
	b := batch.View(makeBatch(1, testNow, 60, int64(l.EndOffset()), batch.Options{}))
	var err error
	if follower {
		b.SetBaseOffset(l.EndOffset())
		b.SetLeaderEpoch(1)
		_, err = l.AppendAsFollower(b, 1)
	} else {
		_, err = l.AppendAsLeader(b, 1, Client, testNow, nil)
	}
	if err := errors.Join(err, l.FlushIfDue()); err != nil {
		t.Fatal(err)
	}
	if durable, due := l.FlushDue(); due {
		t.Fatalf("after the flush: durable up to %d of %d", durable, l.EndOffset())
	}
}

func appendAndFlush(l *Log) error {
	if _, err := l.AppendAsLeader(makeBatch(1, testNow, 10, 1, batch.Options{}), 1, Client, testNow, nil); err != nil {
		return err
	}
	return l.FlushIfDue()
}

// survivors returns the end offset after a power cut that removes everything that was
// not synced.
func survivors(t *testing.T, mem *vfs.Mem, l *Log, cfg *Config) ids.Offset {
	t.Helper()
	again := mustOpen(t, testOptions(mem.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), cfg))
	defer again.Close(false)
	return again.EndOffset()
}

// TestFlushMessagesFails: after a failed flush, its records may never be acknowledged.
func TestFlushMessagesFails(t *testing.T) {
	fsys := vfs.NewFaulty(vfs.NewMem())
	if err := fsys.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.FlushMessages = 1
	l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
	appendOne(t, l, false)
	fsys.Set(vfs.Fault{Op: vfs.OpSync, Name: ".log", Times: 1, Err: errors.New("medium error")})
	if err := appendAndFlush(l); !errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	if durable, due := l.FlushDue(); durable != 1 || !due {
		t.Errorf("after the failure: durable up to %d, due %v", durable, due)
	}
}
