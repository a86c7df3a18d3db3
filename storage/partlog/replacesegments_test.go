package partlog

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// merge is a cleaning that keeps all records. Its steps are separate, so that a test can act between them.
type merge struct {
	t      *testing.T
	log    *Log
	listed Sealed
	out    *segment.Segment
	old    []ids.Offset
	size   int64
}

func beginMerge(t *testing.T, l *Log, base ids.Offset) *merge {
	t.Helper()
	listed, err := l.Sealed()
	if err != nil {
		t.Fatal(err)
	}
	out, err := segment.Create(l.CleanedDir(), base, testNow, 0)
	if err != nil {
		t.Fatal(err)
	}
	return &merge{t: t, log: l, listed: listed, out: out}
}

func (m *merge) copy(base ids.Offset) {
	m.t.Helper()
	from, err := m.log.OpenSegment(base)
	if err != nil {
		m.t.Fatal(err)
	}
	defer from.Release()
	to, err := m.out.Log()
	if err != nil {
		m.t.Fatal(err)
	}
	n, err := io.Copy(io.NewOffsetWriter(to, m.size), io.NewSectionReader(from, 0, 1<<20))
	if err = errors.Join(err, to.Sync()); err != nil {
		m.t.Fatal(err)
	}
	m.size += n
	m.old = append(m.old, base)
}

func (m *merge) install() error {
	m.out.Unload()
	return m.log.Replace(m.listed, m.old[0], m.old)
}

// loseSegment removes the files of a segment, and lets a reader notice that.
func loseSegment(t *testing.T, l *Log, o Options, base ids.Offset) {
	t.Helper()
	removeFiles(o, segment.FileName(base, ""))
	if _, err := l.Read(base, 1000, l.EndOffset(), true); !errors.Is(err, ErrMissing) {
		t.Fatalf("the read of a removed segment: %v", err)
	}
}

func wantSameBatches(t *testing.T, l, whole *Log) {
	t.Helper()
	if got, want := readAll(t, l, 0, 1000), readAll(t, whole, 0, 1000); !bytes.Equal(got, want) {
		t.Errorf("the log has %d bytes, and differs from the %d of the other replica", len(got), len(want))
	}
}

// The cleaner reads the empty file that stands for the lost segment.
func TestCleaningDoesNotHideALostSegment(t *testing.T) {
	whole, _ := abortedLog(t, true)
	for _, isRefilled := range []bool{false, true} {
		l, o := abortedLog(t, true)
		m := beginMerge(t, l, 2)
		loseSegment(t, l, o, 3)
		m.copy(2)
		m.copy(3)
		if isRefilled {
			if err := l.Refill(3, otherReplica{t: t, log: whole}); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.install(); !errors.Is(err, ErrChanged) {
			t.Errorf("refilled %v: Replace returns %v, want ErrChanged", isRefilled, err)
		}
		if isRefilled {
			wantSameBatches(t, l, whole)
		} else if !l.Defects().Has(defects.Hole) {
			t.Error("the log has forgotten its hole")
		}
	}
}

// The repair of a compacted log also copies the intact segments before a hole.
func TestRefillOfASegmentThatIsBeingCleaned(t *testing.T) {
	whole, _ := abortedLog(t, true)
	l, _ := abortedLog(t, true)
	m := beginMerge(t, l, 0)
	m.copy(0)
	if err := l.Refill(0, otherReplica{t: t, log: whole}); err != nil {
		t.Fatal(err)
	}
	m.copy(1)
	if err := m.install(); !errors.Is(err, ErrChanged) {
		t.Errorf("Replace returns %v, want ErrChanged", err)
	}
	wantSameBatches(t, l, whole)
}

// interruptedSource calls a function before each fetch.
type interruptedSource struct {
	otherReplica
	beforeFetch func()
}

func (s interruptedSource) Fetch(from ids.Offset) ([]byte, error) {
	s.beforeFetch()
	return s.otherReplica.Fetch(from)
}

func TestRefillOfASegmentThatIsMergedMeanwhile(t *testing.T) {
	whole, _ := abortedLog(t, true)
	l, _ := abortedLog(t, true)
	mergeTwo := func() {
		m := beginMerge(t, l, 0)
		m.copy(0)
		m.copy(1)
		if err := m.install(); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Refill(0, interruptedSource{otherReplica{t: t, log: whole}, mergeTwo}); !errors.Is(err, ErrChanged) {
		t.Errorf("Refill returns %v, want ErrChanged", err)
	}
	wantSameBatches(t, l, whole)
}
