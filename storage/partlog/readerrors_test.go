package partlog

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const readTestBytes = 3000 // of a value

var errDisk = &fs.PathError{Op: "sendfile", Path: "a segment", Err: syscall.EIO}

// readTest is a committed log whose segments begin at 0 and 10. This process has written its 20 batches.
type readTest struct {
	*Log
	t        *testing.T
	disk     *vfs.Faulty
	failures int
}

func newReadTest(t *testing.T) *readTest {
	r := &readTest{t: t, disk: vfs.NewFaulty(dataDisk(t))}
	cfg := *tieredConfig()
	cfg.Tiered, cfg.SegmentBytes = false, 10*readTestBytes+readTestBytes/2
	o := testOptions(r.disk, quietEnv(), &cfg)
	o.OnFailure = func(error) { r.failures++ }
	r.Log = mustOpen(t, o)
	for offset := range ids.Offset(20) {
		_, err := r.AppendAsFollower(storedBatch(offset, 1, readTestBytes), 1)
		must(t, err)
	}
	r.SetHighWatermark(20)
	return r
}

// slice returns the rest of a segment, like a response that is not sent yet.
func (r *readTest) slice(from ids.Offset) Slice {
	s, err := r.Read(from, 1<<20, r.EndOffset(), true)
	must(r.t, err)
	r.t.Cleanup(s.Release)
	return s
}

// shorten cuts a segment's file within its third batch, behind the back of the log.
func (r *readTest) shorten(base ids.Offset) {
	f, err := r.disk.OpenFile(r.Dir()+"/"+segment.FileName(base, segment.LogSuffix), os.O_RDWR)
	must(r.t, err)
	must(r.t, errors.Join(f.Truncate(5*readTestBytes/2), f.Close()))
}

func (r *readTest) mustBeWhole() {
	r.t.Helper()
	if r.failures > 0 || len(r.Defects()) > 0 {
		r.t.Fatalf("%d failures, and the defects %v", r.failures, r.Defects())
	}
}

func TestReadErrorOfAReaderStopsTheLog(t *testing.T) {
	fault := vfs.Fault{Op: vfs.OpRead, Name: ".log", Times: 1, Err: syscall.EIO}
	for name, read := range map[string]func(*readTest){
		"connection": func(r *readTest) { r.slice(0).Owner().ReadFailed(errDisk) },
		"queue":      func(r *readTest) { _ = r.slice(0).ReportError(errDisk) },
		"copy": func(r *readTest) {
			s := r.slice(0)
			r.disk.Set(fault)
			_, _ = s.ReadAt(make([]byte, s.Len), 0)
		},
		"upload": func(r *readTest) {
			files, err := r.OpenSealed(0)
			must(t, err)
			defer files.Close()
			if _, err = files.Log.ReadAt(make([]byte, files.Size+1), 0); err != io.EOF {
				t.Errorf("a read beyond the end: %v", err)
			}
			r.mustBeWhole()
			r.disk.Set(fault)
			_, _ = files.Log.ReadAt(make([]byte, files.Size), 0)
		},
	} {
		r := newReadTest(t)
		read(r)
		if r.failures != 1 || !errors.Is(r.Err(), syscall.EIO) {
			t.Errorf("%s: %d failures, %v", name, r.failures, r.Err())
		}
	}
}

func TestLackOfDescriptorsIsNoReadError(t *testing.T) {
	r := newReadTest(t)
	r.slice(0).Owner().ReadFailed(&fs.PathError{Op: "open", Path: "a segment", Err: syscall.EMFILE})
	r.mustBeWhole()
}

func TestShortenedActiveSegmentIsRepaired(t *testing.T) {
	for _, appends := range []bool{false, true} { // an append fills the gap with zeros
		for _, from := range []ids.Offset{10, 16} { // before and after the cut
			r, other := newReadTest(t), newReadTest(t)
			s := r.slice(from)
			r.shorten(10)
			s.Owner().ReadFailed(io.ErrUnexpectedEOF)
			for _, l := range []*readTest{r, other} {
				if appends {
					_, err := l.AppendAsFollower(storedBatch(20, 1, 5), 1)
					must(t, err)
				}
			}
			_, _ = r.Read(from, 1<<20, r.EndOffset(), true) // the client's retry
			r.replaceAllFrom(other)
			if !bytes.Equal(readAll(t, r.Log, 0, 1<<20), readAll(t, other.Log, 0, 1<<20)) {
				t.Errorf("appends=%v from=%d: the logs differ", appends, from)
			}
			r.mustBeWhole()
		}
	}
}

// replaceAllFrom repairs like a replica, which repeats failed attempts.
func (r *readTest) replaceAllFrom(other *readTest) {
	for range 20 {
		for _, base := range r.DamagedBatches() {
			s, err := other.Read(base, 1, other.EndOffset(), true)
			must(r.t, err)
			copied := make([]byte, s.Len)
			_, err = s.ReadAt(copied, 0)
			must(r.t, err)
			s.Release()
			_ = r.ReplaceDamaged(copied)
		}
	}
}

func TestShortenedSealedSegmentIsCopiedWhole(t *testing.T) {
	r, other := newReadTest(t), newReadTest(t)
	s := r.slice(0)
	r.shorten(0)
	if _, err := s.ReadAt(make([]byte, s.Len), 0); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	if s = r.slice(0); s.Len > 5*readTestBytes/2 || !r.Defects().Has(defects.Damage) {
		t.Fatalf("the retry gets %d bytes, and finds %v", s.Len, r.Defects())
	}
	if err := r.ReplaceDamaged(storedBatch(2, 1, readTestBytes)); !errors.Is(err, segment.ErrCorrupt) {
		t.Fatalf("the copy of one batch: %v", err)
	}
	must(t, r.Refill(0, otherReplica{t: t, log: other.Log}))
	if !bytes.Equal(readAll(t, r.Log, 0, 1<<20), readAll(t, other.Log, 0, 1<<20)) {
		t.Error("the logs differ")
	}
	r.mustBeWhole()
}

func TestOwnTruncationIsNoDamage(t *testing.T) {
	r := newReadTest(t)
	s := r.slice(10)
	must(t, r.TruncateTo(13))
	s.Owner().ReadFailed(io.ErrUnexpectedEOF)
	if _, err := s.ReadAt(make([]byte, s.Len), 0); !errors.Is(err, ErrChanged) {
		t.Errorf("read: %v", err)
	}
	if err := r.Verify(s); !errors.Is(err, ErrChanged) {
		t.Errorf("verify: %v", err)
	}
	readAll(t, r.Log, 0, 1<<20)
	r.mustBeWhole()
}

// truncatingFS truncates a log when one of its files is read.
type truncatingFS struct {
	vfs.FS
	truncate *func()
}

type truncatingFile struct {
	vfs.File
	truncate *func()
}

func (d truncatingFS) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return truncatingFile{f, d.truncate}, nil
}

func (f truncatingFile) ReadAt(p []byte, off int64) (int, error) {
	if truncate := *f.truncate; truncate != nil {
		*f.truncate = nil
		truncate()
	}
	return f.File.ReadAt(p, off)
}

func TestTruncationDuringAReadIsNoDamage(t *testing.T) {
	var truncate func()
	l := mustOpen(t, testOptions(truncatingFS{dataDisk(t), &truncate}, quietEnv(), tieredConfig()))
	for offset := range ids.Offset(3) {
		_, err := l.AppendAsFollower(storedBatch(offset, 1, 5), 1)
		must(t, err)
	}
	s, err := l.Read(0, 1<<20, 3, true)
	must(t, err)
	s.Owner().ReadFailed(io.ErrUnexpectedEOF) // so the next read verifies the batches
	s.Release()
	truncate = func() { must(t, l.TruncateTo(0)) }
	s, err = l.Read(0, 1<<20, 3, true)
	if err != nil || s.Len > 0 || len(l.Defects()) > 0 {
		t.Errorf("%d bytes, %v, and the defects %v", s.Len, err, l.Defects())
	}
}

func TestErrorOfARemovedSegmentIsIgnored(t *testing.T) {
	for name, remove := range map[string]func(*readTest) error{
		"deleted":  func(r *readTest) error { return r.TruncateFullyAndStartAt(30) },
		"replaced": func(r *readTest) error { return r.Refill(0, otherReplica{t: t, log: newReadTest(t).Log}) },
		"moved":    func(r *readTest) error { return r.Close(true) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newReadTest(t)
			s := r.slice(0)
			must(t, remove(r))
			s.Owner().ReadFailed(io.ErrUnexpectedEOF)
			s.Owner().ReadFailed(&fs.PathError{Op: "open", Path: "a segment", Err: fs.ErrNotExist})
			r.mustBeWhole()
		})
	}
}

func TestOwnerOfASliceNeedsNoAllocation(t *testing.T) {
	s := newReadTest(t).slice(0)
	var owner SliceOwner
	if n := testing.AllocsPerRun(100, func() { owner = s.Owner() }); n > 0 || owner == nil {
		t.Errorf("%v allocations", n)
	}
}
