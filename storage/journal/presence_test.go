package journal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/vfs"
)

func shorten(size int64) func(vfs.FS) error {
	return func(fsys vfs.FS) error {
		f, err := fsys.OpenFile("/d/"+fileNames[0], os.O_RDWR)
		if err != nil {
			return err
		}
		return errors.Join(f.Truncate(size), f.Sync(), f.Close())
	}
}

var losses = map[string]func(vfs.FS) error{
	"removed":            func(fsys vfs.FS) error { return errors.Join(fsys.Remove("/d/"+fileNames[0]), fsys.SyncDir("/d")) },
	"emptied":            shorten(0),
	"cut between frames": shorten(3 * blockBytes),
	"cut in a frame":     shorten(3*blockBytes + 50),
}

func newWorldWithFrames(t *testing.T) *world {
	w := newWorld(t, MaxFileBytes)
	for range 5 {
		w.must(w.commit("value"))
	}
	return w
}

func TestStartFindsALostJournal(t *testing.T) {
	for name, lose := range losses {
		w := newWorldWithFrames(t)
		disk := w.powerCut()
		w.must(lose(disk))
		if _, warnings := w.replay(disk); len(warnings) != 1 {
			t.Errorf("%s: %v", name, warnings)
		}
	}
}

func TestRunningJournalReplacesItsLostFiles(t *testing.T) {
	for name, lose := range losses {
		w := newWorldWithFrames(t)
		w.must(w.j.Verify())
		w.must(lose(w.mem))
		if w.j.Verify() == nil || len(w.j.Due) == 0 || w.j.Room() > 0 || w.j.IsEmpty() {
			t.Fatalf("%s: the loss is not noticed", name)
		}
		w.checkpoint()
		w.wantRestored()
		w.must(errors.Join(w.commit("later"), w.j.Verify()))
		w.wantRestored()
	}
}

func TestCommitDoesNotHideACut(t *testing.T) {
	w := newWorldWithFrames(t)
	w.must(shorten(2 * blockBytes)(w.mem))
	if err := w.commit(strings.Repeat("x", 100_000)); !errors.Is(err, ErrNoRoom) || w.j.Verify() == nil {
		t.Fatal("the cut is not noticed:", err)
	}
	w.checkpoint()
	w.wantRestored()
}

func TestDamagedHeaderLosesNoFrame(t *testing.T) {
	w := newWorldWithFrames(t)
	disk := w.powerCut()
	b := w.read(disk, "/"+fileNames[0])
	b[30]++
	w.write(disk, "/"+fileNames[0], b)
	if _, warnings := w.replay(disk); len(warnings) != 1 || !bytes.Equal(w.read(disk, segmentName), w.read(w.mem, segmentName)) {
		t.Errorf("the segment is not restored, or the warnings are wrong: %v", warnings)
	}
}

func TestEntriesOfALostFolderAreSetAside(t *testing.T) {
	for _, isMountPoint := range []bool{false, true} {
		w := newWorldWithFrames(t)
		disk := w.powerCut()
		w.must(disk.RemoveAll("/d/t-0"))
		if isMountPoint {
			w.must(disk.MkdirAll("/d/t-0"))
		}
		if aside, _ := w.replay(disk); len(aside) != 1 || bytes.Count(aside[0].Data, []byte("value")) != 5 {
			t.Errorf("set aside: %v", aside)
		}
	}
}

// Both files have frames, the second one the older ones.
func TestReplayHoldsOneChunkAtATime(t *testing.T) {
	w := newWorld(t, 2*chunkBytes)
	w.checkpoint()
	for w.j.Room() > 1<<20 {
		w.must(w.commit(strings.Repeat("x", 100_000)))
	}
	disk, total := w.powerCut(), 0
	_, err := read(disk, "/d", func(segments [][]Entry) error {
		size := len(joined(segments[0])[0].Data)
		if total += size; size > chunkBytes+maxFrameBytes {
			t.Errorf("a chunk has %d bytes", size)
		}
		return nil
	})
	if err != nil || total < 3*chunkBytes {
		t.Fatal(total, err)
	}
	if !bytes.Equal(w.read(NewView(disk), segmentName), w.read(w.mem, segmentName)) {
		t.Error("the view differs from the segment")
	}
	w.wantRestored()
}

// After a crash in a write, the files are as before or after it, and never seem damaged.
func TestTornWritesAreNoDamage(t *testing.T) {
	w, rnd := newWorld(t, 40*blockBytes), rand.New(rand.NewPCG(1, 2))
	inspect := func() {
		if aside, warnings := w.replay(w.mem.CrashClone(0.5, rnd)); aside != nil || warnings != nil {
			t.Fatal(aside, warnings)
		}
	}
	for i, f := range w.j.handles {
		w.j.handles[i] = beforeSync{f, inspect}
	}
	for range 200 {
		if rnd.IntN(4) == 0 || w.j.Room() < 4*blockBytes {
			w.checkpoint()
			inspect()
		} else {
			w.must(w.commit(strings.Repeat("x", rnd.IntN(2*blockBytes))))
		}
	}
}

type beforeSync struct {
	vfs.File
	call func()
}

func (f beforeSync) Sync() error {
	f.call()
	return f.File.Sync()
}

// Up to commit 6f8bcdcff, a file had no header and no sizes, and a directory no incarnation.
func TestReplayOfAJournalWithoutHeaders(t *testing.T) {
	w := newWorldWithFrames(t)
	disk := w.powerCut()
	var old []byte
	for b := w.read(disk, "/"+fileNames[0])[blockBytes:]; len(b) > 0 && frameSize(b) > 0; b = b[blockBytes:] {
		frame := append(bytes.Clone(b[:frameBytes]), b[prefixBytes:frameSize(b)]...)
		sealHeader(frame, 0)
		old = append(append(old, frame...), make([]byte, blockBytes-len(frame))...)
	}
	w.must(Remove(disk, "/d"))
	w.write(disk, "/"+fileNames[0], old)
	pending, err := NewView(disk).Pending("/d")
	if err != nil || pending.Damage != nil || !bytes.Equal(w.read(NewView(disk), segmentName), w.read(w.mem, segmentName)) {
		t.Errorf("the segment is not restored: %+v, %v", pending, err)
	}
}
