package compact

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

const dayMs = 24 * 3600_000

// retainedLate returns the first offset after a record has arrived with a timestamp from last month.
func (w *trial) retainedLate() any {
	w.must(w.l.Roll())
	w.now += 8 * dayMs
	w.must(w.send([]byte("late"), -30*dayMs))
	w.retain(math.MaxInt64)
	return w.l.StartOffset()
}

func (w *trial) retain(heldFrom ids.Offset) (heldBytes int64) {
	w.t.Helper()
	_, heldBytes, err := w.l.ApplyRetentionBefore(w.now, w.l.EndOffset(), heldFrom)
	w.must(err)
	return heldBytes
}

func (w *trial) wantStart(want ids.Offset) {
	w.t.Helper()
	if got := w.l.StartOffset(); got != want {
		w.t.Fatalf("the log starts at %d, want %d", got, want)
	}
}

func newDefaultTrial(t *testing.T, change func(*partlog.Config)) *trial {
	cfg := partlog.DefaultConfig()
	cfg.IsRetentionDefault = true
	change(&cfg)
	return newTrial(t, &cfg)
}

func TestCleaningDoesNotPostponeTheDefaultRetention(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.Compact = true })
	w.must(errors.Join(w.send([]byte("late"), -30*dayMs), w.l.Roll()))
	w.now += 6 * dayMs
	if stats, err := Clean(w.l, Options{Stable: 1, Now: w.now}); err != nil || stats.BytesWritten == 0 {
		t.Fatal(stats, err)
	}
	w.retain(math.MaxInt64)
	w.wantStart(0)
	w.now += 2 * dayMs
	w.retain(math.MaxInt64)
	w.wantStart(1)
}

func TestFileFromTheFutureExpiresByItsTimestamps(t *testing.T) {
	w := newDefaultTrial(t, func(*partlog.Config) {})
	w.fill(1)
	w.must(w.fs.SetModTime(w.l.Dir()+"/00000000000000000000.log", time.UnixMilli(w.now+400*dayMs)))
	w.now += 8 * dayMs
	w.retain(math.MaxInt64)
	w.wantStart(1)
}

func TestHeldRecordsYieldOnlyToChosenLimits(t *testing.T) {
	for name, test := range map[string]struct {
		change       func(*partlog.Config)
		start        ids.Offset
		heldSegments int64
	}{
		"default":         {func(*partlog.Config) {}, 2, 3},
		"retention.ms":    {func(c *partlog.Config) { c.IsRetentionDefault = false }, 8, 0},
		"retention.bytes": {func(c *partlog.Config) { c.RetentionBytes = 1 }, 6, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDefaultTrial(t, test.change)
			for range 4 {
				w.fill(2)
				w.must(w.l.Roll())
			}
			segmentBytes := w.l.Size() / 4
			w.now += 8 * dayMs
			if held := w.retain(3); held != test.heldSegments*segmentBytes {
				t.Errorf("%d bytes are held, in segments of %d", held, segmentBytes)
			}
			w.wantStart(test.start)
		})
	}
}

func TestTrimDoesNotPostponeTheDefaultRetention(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.Preallocate, c.SegmentBytes = true, 1<<20 })
	w.fill(1)
	w.now += 6 * dayMs
	w.must(w.l.Roll())
	w.now += 2 * dayMs
	w.retain(math.MaxInt64)
	w.wantStart(1)
}
