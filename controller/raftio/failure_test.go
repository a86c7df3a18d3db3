package raftio

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A node ends when its disk fails. It commits none of the records that it was asked to append, and
// answers all waiting callers. After a failed flush it does not write to the log again.
func TestFailingDiskEndsTheNode(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpSync, vfs.OpWrite} {
		fs := vfs.NewFaulty(vfs.NewMem())
		rec := newRecorder()
		o := testOptions(fs, rec)
		failed := make(chan error, 1)
		o.Failed = func(err error) { failed <- err }
		n, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		rec.wait(t, "leadership", leads(rec))
		fs.Set(vfs.Fault{Op: op, Name: ".log", Err: syscall.EIO})
		if _, err := n.Append(1, [][]byte{{1}}, 0); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-failed:
			if !errors.Is(err, syscall.EIO) {
				t.Errorf("failed with %v", err)
			}
		case <-time.After(time.Minute):
			t.Fatal("the node goes on")
		}
		if _, err := n.Append(1, [][]byte{{1}}, 0); !errors.Is(err, ErrClosed) {
			t.Errorf("append after the failure: %v", err)
		}
		_ = n.Close() // the node has ended already, so closing it reports an error
		if len(rec.records) != 0 {
			t.Errorf("%d records were committed", len(rec.records))
		}
	}
}

// TestElectionWithoutFreeFiles: while the process cannot open files, an election waits. The node does not end, but it
// can be closed.
func TestElectionWithoutFreeFiles(t *testing.T) {
	fs := vfs.NewFaulty(vfs.NewMem())
	rec := newRecorder()
	o := testOptions(fs, rec)
	core, logs := observer.New(zapcore.InfoLevel)
	o.Logger = zap.New(core)
	failed := make(chan error, 1)
	o.Failed = func(err error) { failed <- err; poke(rec.changed) }
	n, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	rec.wait(t, "leadership", leads(rec))
	for _, file := range []string{"quorum-state", "leader-epoch-checkpoint"} {
		fs.Set(vfs.Fault{Op: vfs.OpOpen, Name: file, Times: 2, Err: syscall.EMFILE})
		before := n.Leader().Epoch
		n.Resign(before)
		rec.wait(t, "another epoch", func() bool { return len(failed) > 0 || leads(rec)() && rec.leader.Epoch > before })
		if len(failed) > 0 {
			t.Fatalf("%s: the node has ended: %v", file, <-failed)
		}
	}
	fs.Set(vfs.Fault{Op: vfs.OpOpen, Name: "quorum-state", Err: syscall.EMFILE})
	logs.TakeAll()
	n.Resign(n.Leader().Epoch)
	for logs.FilterMessageSnippet("until files can be opened").Len() == 0 {
		if len(failed) > 0 {
			t.Fatalf("the node has ended: %v", <-failed)
		}
		time.Sleep(time.Millisecond)
	}
	_ = n.Close() // returns the error, because the last epoch could not be saved
}

// A node does not start if it cannot read its vote.
func TestDamagedElectionStateStopsTheStart(t *testing.T) {
	fs := vfs.NewMem()
	rec := newRecorder()
	o := testOptions(fs, rec)
	n := startNode(t, o)
	rec.wait(t, "leadership", leads(rec))
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if err := writeWhole(fs, o.Dir+"/quorum-state", []byte(`{"leaderId":1`)); err != nil {
		t.Fatal(err)
	}
	if _, err := New(o); !errors.Is(err, errQuorumState) {
		t.Fatalf("started with a damaged quorum-state: %v", err)
	}
}

// If the start of the log was deleted, the node needs the snapshot that replaces the deleted records.
func TestMissingSnapshotStopsTheStart(t *testing.T) {
	fs := vfs.NewMem()
	rec := newRecorder()
	o := testOptions(fs, rec)
	o.Config.SegmentBytes, o.Config.RetentionBytes = 4096, 1
	n := startNode(t, o)
	rec.wait(t, "leadership", leads(rec))
	for snap := 1; snap <= 2; snap++ {
		for range 100 {
			if _, err := n.Append(1, [][]byte{make([]byte, 100)}, 0); err != nil {
				t.Fatal(err)
			}
		}
		rec.wait(t, "commit", func() bool { return len(rec.records) == 100*snap })
		if err := n.WriteSnapshot(rec.at, 0, func(func([]byte) bool) {}); err != nil {
			t.Fatal(err)
		}
	}
	at, _ := n.LatestSnapshot()
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if err := fs.Remove(o.Dir + "/" + SnapshotName(at)); err != nil {
		t.Fatal(err)
	}
	if _, err := New(o); err == nil {
		t.Fatal("started without the records below the log's start")
	}
}

// An error of the disk ends the node, like one of the log. The innocent errors are answered.
func TestUnreadableSnapshotEndsTheNode(t *testing.T) {
	id := ids.OffsetAndEpoch{Offset: 7, Epoch: 1}
	for _, c := range []struct {
		fault vfs.Fault
		code  raft.Code // 0 if the node ends
	}{
		{vfs.Fault{Op: vfs.OpRead, Err: syscall.EIO}, 0},
		{vfs.Fault{Op: vfs.OpOpen, Err: syscall.EIO}, 0},
		{vfs.Fault{Op: vfs.OpOpen, Err: syscall.EMFILE}, raft.UnknownServerError},
		{vfs.Fault{Op: vfs.OpOpen, Err: syscall.ENOENT}, raft.SnapshotNotFound},
	} {
		fs := vfs.NewFaulty(vfs.NewMem())
		d := driver{store: &store{fs: fs, dir: "/metadata"}}
		err := errors.Join(fs.MkdirAll("/metadata"), writeWhole(fs, d.store.snapshotPath(id), []byte{1}))
		if err != nil {
			t.Fatal(err)
		}
		fs.Set(c.fault)
		m, err := d.fill(raft.Message{Body: raft.SnapshotReply{ID: id, MaxBytes: 1}})
		if code := m.Body.(raft.SnapshotReply).Err; code != c.code || errors.Is(err, syscall.EIO) != (c.code == 0) {
			t.Errorf("%v: the code %v, and the error %v", c.fault.Err, code, err)
		}
	}
}
