package journal

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const segmentName = "/t-0/00000000000000000000.log"

var incarnation = ids.UUID{5}

// world is a directory with a journal and one log, whose first batch is synced in its segment.
type world struct {
	t        *testing.T
	dir      string
	mem      *vfs.Mem
	fs       *vfs.Faulty
	j        *Journal
	log      *partlog.Log
	failures []error
}

func newWorld(t *testing.T, fileBytes int64) *world {
	mem := vfs.NewMem()
	w := newWorldOn(t, mem, "/d", fileBytes)
	w.mem = mem
	w.must(mem.SyncDir("/"))
	return w
}

func newWorldOn(t *testing.T, fsys vfs.FS, dir string, fileBytes int64) *world {
	w := &world{t: t, dir: dir, fs: vfs.NewFaulty(fsys)}
	w.must(w.fs.MkdirAll(dir))
	cfg := partlog.DefaultConfig()
	cfg.Sync = true
	var err error
	w.log, err = partlog.Open(partlog.Options{FS: w.fs, Dir: dir + "/t-0", TP: ids.TopicPartition{Topic: "t"}, TopicID: ids.TopicID{1},
		Config: &cfg, Env: &partlog.Env{Clock: func() int64 { return 1 }, Random: rand.Int64N}})
	w.must(err)
	w.j = New(Options{FS: w.fs, Dir: dir, FileBytes: fileBytes, Incarnation: incarnation, OnFailure: func(err error) { w.failures = append(w.failures, err) },
		SyncLogs: func(logs []*partlog.Log) (err error) {
			for _, l := range logs {
				err = errors.Join(err, l.SyncSegments())
			}
			return err
		}})
	t.Cleanup(func() {
		w.j.Close()
		w.must(w.log.Close(false))
	})
	w.checkpoint()
	w.append("first")
	w.must(w.log.FlushIfDue())
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) append(value string) {
	b := batch.NewBuilder(batch.Options{})
	b.Append(1, nil, []byte(value), nil)
	v, err := b.Bytes()
	w.must(err)
	_, err = w.log.AppendAsLeader(v, 1, partlog.Client, 1, nil)
	w.must(err)
}

// commit appends a record, and makes it durable in the journal.
func (w *world) commit(value string) error {
	w.t.Helper()
	w.append(value)
	tail, way := w.log.Tail()
	if way != partlog.ByJournal {
		w.t.Fatalf("the way of the tail is %d", way)
	}
	defer tail.Release()
	w.must(w.j.Add(&tail))
	err := w.j.Commit()
	if err == nil {
		tail.Confirm()
	}
	return err
}

func (w *world) checkpoint() { w.j.Checkpoint(func(time.Duration) bool { return true }) }

func (w *world) powerCut() *vfs.Mem { return w.mem.CrashClone(0, rand.New(rand.NewPCG(0, 0))) }

func (w *world) read(fsys vfs.FS, name string) []byte {
	w.t.Helper()
	b, err := vfs.ReadFile(fsys, w.dir+name, 1<<30)
	w.must(err)
	return b
}

func (w *world) write(fsys vfs.FS, name string, b []byte) {
	f, err := fsys.OpenFile(w.dir+name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	w.must(err)
	_, err = f.WriteAt(b, 0)
	w.must(errors.Join(err, f.Close()))
}

// replay returns the entries that were set aside, and the warnings.
func (w *world) replay(fsys vfs.FS) (aside []Entry, warnings []error) {
	w.t.Helper()
	pool := vfs.NewPool(fsys, w.dir, vfs.NewDescriptors(0))
	defer pool.Close()
	r, err := Replay(ReplayOptions{FS: pool, Dir: w.dir, Parallel: 1, OnSynced: func(ids.TopicPartition) {},
		IsLost: func(ids.TopicPartition, ids.TopicID) (bool, error) { return true, nil },
		SetAside: func(entries []Entry) error {
			aside = append(aside, entries...)
			return nil
		}})
	w.must(err)
	if warnings = r.Damage; (r.Survived == incarnation) != (aside == nil && warnings == nil) {
		w.t.Fatalf("%d entries are set aside, and the result is %+v", len(aside), r)
	}
	return aside, warnings
}

// wantRestored checks that a power cut and a replay leave the segment as it is now, and no journal.
func (w *world) wantRestored() {
	w.t.Helper()
	disk := w.powerCut()
	if aside, warnings := w.replay(disk); aside != nil || warnings != nil {
		w.t.Fatal(aside, warnings)
	}
	disk = disk.CrashClone(0, rand.New(rand.NewPCG(0, 0)))
	if got, want := w.read(disk, segmentName), w.read(w.mem, segmentName); !bytes.Equal(got, want) {
		w.t.Fatalf("the segment has %d of %d bytes", len(got), len(want))
	}
	if _, err := disk.Stat("/d/" + fileNames[0]); !errors.Is(err, fs.ErrNotExist) {
		w.t.Fatal("the journal is still there:", err)
	}
}

func TestReplayRestoresWhatOnlyTheJournalHas(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	for range 3 {
		w.must(w.commit("second"))
	}
	disk := w.powerCut()
	if bytes.Contains(w.read(disk, segmentName), []byte("second")) {
		t.Fatal("the segment was synced, so this test proves nothing")
	}
	view := NewView(disk)
	pending, err := view.Pending("/d")
	w.must(err)
	if !bytes.Equal(w.read(view, segmentName), w.read(w.mem, segmentName)) || pending.Bytes == 0 {
		t.Errorf("the view differs from the segment, with %d pending bytes", pending.Bytes)
	}
	w.wantRestored()
}

// The real file system demands aligned writes.
func TestJournalOnTheSystemsDisk(t *testing.T) {
	w := newWorldOn(t, vfs.OS, t.TempDir(), 1<<20)
	first := w.read(vfs.OS, segmentName)
	for _, size := range []int{1, 5000, 100_000, 1} {
		w.must(w.commit(strings.Repeat("x", size)))
	}
	want := w.read(vfs.OS, segmentName)
	w.j.Close()
	w.must(w.log.Close(false))
	w.write(vfs.OS, segmentName, first)
	if w.replay(vfs.OS); !bytes.Equal(w.read(vfs.OS, segmentName), want) {
		t.Error("the replay has not restored the segment")
	}
}

func TestFullJournalWaitsForItsCheckpoint(t *testing.T) {
	w := newWorld(t, 5*blockBytes)
	for i := range 8 {
		if w.must(w.commit("value")); len(w.j.Due) != min(i/4, 1) {
			t.Fatalf("after %d frames, %d checkpoints are requested", i+1, len(w.j.Due))
		}
	}
	w.wantRestored()
	if err := w.commit("refused"); !errors.Is(err, ErrNoRoom) || w.j.Room() != 0 {
		t.Fatalf("%v, and room for %d bytes", err, w.j.Room())
	}
	w.checkpoint()
	w.must(w.commit("in the first file again"))
	w.wantRestored()
}

// Otherwise the records of a deleted topic would stay in the files of an idle broker.
func TestIdleJournalKeepsNoRecords(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	w.must(w.commit("secret"))
	w.must(w.commit("secret"))
	for range 3 {
		if w.j.IsEmpty() {
			t.Fatal("the journal counts as empty too early")
		}
		w.checkpoint()
	}
	if left := w.read(w.mem, "/"+fileNames[0]); len(left) > blockBytes || !w.j.IsEmpty() {
		t.Errorf("%d bytes are left", len(left))
	}
	w.wantRestored()
}

func TestShortageDoesNotStopTheJournal(t *testing.T) {
	for _, fault := range []vfs.Fault{
		{Op: vfs.OpWrite, Name: "journal.a", Err: vfs.ErrNoSpace, Short: true},
		{Op: vfs.OpOpen, Name: "journal.b", Err: syscall.EMFILE},
	} {
		w := newWorld(t, MaxFileBytes)
		w.fs.Set(fault)
		if fault.Op == vfs.OpOpen {
			w.j.files.exist = false
			w.checkpoint()
		}
		if err := w.commit("refused"); !errors.Is(err, ErrNoRoom) || w.failures != nil {
			t.Fatal(err, w.failures)
		}
		w.fs.Set()
		if fault.Op == vfs.OpOpen {
			w.checkpoint()
		}
		w.must(w.commit("accepted"))
		w.wantRestored()
	}
}

func TestFailedCommitStopsTheJournal(t *testing.T) {
	for _, cause := range []error{syscall.EIO, vfs.ErrNoSpace} {
		w := newWorld(t, MaxFileBytes)
		w.fs.Set(vfs.Fault{Op: vfs.OpSync, Name: "journal.a", Err: cause, Times: 1})
		for range 2 {
			if err := w.commit("lost"); !errors.Is(err, partlog.ErrFailed) || len(w.failures) != 1 {
				t.Fatal(err, w.failures)
			}
		}
	}
}

// After a failed sync, the page cache has bytes that no later sync writes. Only the journal can restore them.
func TestFailedCheckpointKeepsTheJournal(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	w.must(w.commit("second"))
	want := w.read(w.mem, segmentName)
	w.fs.Set(vfs.Fault{Op: vfs.OpSync, Name: ".log", Err: syscall.EIO, Times: 1})
	for range 3 {
		w.checkpoint()
	}
	if len(w.failures) != 1 {
		t.Fatal(w.failures)
	}
	w.replay(w.mem) // as a restart of the process does
	if !bytes.Equal(w.read(w.powerCut(), segmentName), want) {
		t.Error("the segment on the disk is missing the record")
	}
}

// The last frame may be torn. An invalid frame before it is damage, and the records after it are set aside.
func TestTornAndDamagedFrames(t *testing.T) {
	for frame := range 3 {
		for _, damage := range []func([]byte){func(b []byte) { b[100]++ }, func(b []byte) { clear(b[:512]) }} {
			w := newWorld(t, MaxFileBytes)
			for _, value := range []string{"frame 0", "frame 1", "frame 2"} {
				w.must(w.commit(value))
			}
			disk := w.powerCut()
			b := w.read(disk, "/"+fileNames[0])
			damage(b[(1+frame)*blockBytes:])
			w.write(disk, "/"+fileNames[0], b)
			aside, warnings := w.replay(disk)
			got := w.read(disk, segmentName)
			if !bytes.HasPrefix(w.read(w.mem, segmentName), got) || bytes.Count(got, []byte("frame")) != frame {
				t.Errorf("frame %d: the segment is %q", frame, got)
			}
			kept := 0
			for _, e := range aside {
				kept += bytes.Count(e.Data, []byte("frame"))
			}
			if kept != 2-frame || len(warnings) != min(kept, 1) {
				t.Errorf("frame %d: %d records were set aside, with the warnings %v", frame, kept, warnings)
			}
		}
	}
}

// removeToken does what another server, or an operator who frees space, does.
func (w *world) removeToken(disk vfs.FS) {
	names, err := disk.ReadDir("/d/t-0")
	w.must(err)
	for _, e := range names {
		if strings.HasSuffix(e.Name, ".deleted") {
			w.must(errors.Join(disk.Remove("/d/t-0/"+e.Name), disk.SyncDir("/d/t-0")))
		}
	}
}

func TestCheckpointReplacesARemovedToken(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	w.must(w.commit("second"))
	w.removeToken(w.mem)
	w.checkpoint()
	w.must(w.commit("third"))
	w.wantRestored()
}

// The cleaner rewrites a sealed segment, and a truncation that removes the next one is interrupted.
func TestEntriesNeverApplyAfterARoll(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	first := w.read(w.mem, segmentName)
	w.must(w.commit("compacted away"))
	w.must(errors.Join(w.log.Roll(), w.mem.SyncDir("/d/t-0")))
	disk := w.powerCut()
	w.write(disk, segmentName, first)
	w.must(disk.Remove("/d/t-0/00000000000000000002.log"))
	if w.replay(disk); !bytes.Equal(w.read(disk, segmentName), first) {
		t.Error("the replay has changed the segment")
	}
}

// Apache Kafka removes the token, and may append other records in the place of those that a power cut has taken.
func TestReplayLeavesTheLogOfAnotherServerAlone(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	w.must(w.commit("only in the journal"))
	for disk, setsAside := range map[*vfs.Mem]bool{w.powerCut(): true, w.mem.CrashClone(1, rand.New(rand.NewPCG(0, 0))): false} {
		if !setsAside {
			w.write(disk, segmentName, w.read(w.mem, segmentName))
		}
		w.removeToken(disk)
		theirs := append(w.read(disk, segmentName), strings.Repeat("their batch", 20)...)
		w.write(disk, segmentName, theirs)
		aside, _ := w.replay(disk)
		if !bytes.Equal(w.read(disk, segmentName), theirs) {
			t.Error("the replay has changed the segment")
		}
		if kept := len(aside) == 1 && bytes.Contains(aside[0].Data, []byte("only in the journal")); kept != setsAside {
			t.Errorf("set aside: %v", aside)
		}
	}
}

func TestLargeTailsAreWrittenOnce(t *testing.T) {
	w := newWorld(t, MaxFileBytes)
	w.append(strings.Repeat("x", 200_000))
	if way := w.log.Way(); way != partlog.BySync {
		t.Fatalf("the way is %d", way)
	}
	w.must(w.log.FlushIfDue())
	w.must(w.commit("a small one follows"))
	if n := len(w.read(w.mem, "/"+fileNames[0])); n > 4*blockBytes {
		t.Errorf("the journal has %d bytes", n)
	}
	w.wantRestored()
}

// FuzzRead checks that no file makes the reader fail, and that it finds a whole frame before any bytes.
func FuzzRead(f *testing.F) {
	place := partlog.Place{TP: ids.TopicPartition{Topic: "t", Partition: 3}, TopicID: ids.TopicID{7}, Token: 9, Segment: 5, Position: 11}
	frame := append(appendEntryHeader(make([]byte, prefixBytes), &place, 4), "data"...)
	sealFrame(frame, 1, 0)
	f.Add(frame)
	f.Add(frame[:frameBytes+5])
	f.Fuzz(func(t *testing.T, rest []byte) {
		w := &world{t: t, dir: "/"}
		mem := vfs.NewMem()
		w.write(mem, fileNames[0], append(append(bytes.Clone(frame), make([]byte, blockBytes-len(frame))...), rest...))
		isFound := false
		_, err := read(mem, "", func(segments [][]Entry) error {
			for _, entries := range segments {
				isFound = isFound || entries[0].Place == place && string(entries[0].Data) == "data"
			}
			return nil
		})
		if err != nil || !isFound {
			t.Errorf("the first frame is missing: %v", err)
		}
	})
}
