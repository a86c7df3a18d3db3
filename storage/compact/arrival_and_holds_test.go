package compact

import (
	"errors"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/hold"
	"github.com/gregorbroker/gregor/storage/partlog"
)

const dayMs = 24 * 3600_000

// retainedLate returns the first offset after a record has arrived with a timestamp from last month.
func (w *trial) retainedLate() any {
	w.must(w.l.Roll())
	w.now += 8 * dayMs
	w.must(w.send([]byte("late"), -30*dayMs))
	w.retain(hold.Set{})
	return w.l.StartOffset()
}

func (w *trial) retain(held hold.Set) (heldBytes int64) {
	w.t.Helper()
	_, heldBytes, err := w.l.ApplyRetentionExcept(w.now, w.l.EndOffset(), held)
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
	cfg.CountsFromArrival = true
	change(&cfg)
	return newTrial(t, &cfg)
}

func TestCleaningDoesNotPostponeTheRetention(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.Compact = true })
	w.must(errors.Join(w.send([]byte("late"), -30*dayMs), w.l.Roll()))
	w.now += 6 * dayMs
	if stats, err := Clean(w.l, Options{Stable: 1, Now: w.now}); err != nil || stats.BytesWritten == 0 {
		t.Fatal(stats, err)
	}
	w.retain(hold.Set{})
	w.wantStart(0)
	w.now += 2 * dayMs
	w.retain(hold.Set{})
	w.wantStart(1)
}

func TestFileFromTheFutureExpiresByItsTimestamps(t *testing.T) {
	w := newDefaultTrial(t, func(*partlog.Config) {})
	w.fill(1)
	w.must(w.fs.SetModTime(w.l.Dir()+"/00000000000000000000.log", time.UnixMilli(w.now+400*dayMs)))
	w.now += 8 * dayMs
	w.retain(hold.Set{})
	w.wantStart(1)
}

func TestHeldRecordsYieldOnlyToTheirLimitAndToTheSize(t *testing.T) {
	for name, test := range map[string]struct {
		change                func(*partlog.Config)
		limitMs, knownAfterMs int64
		start                 ids.Offset
		heldSegments          int64
	}{
		"no limit":         {func(*partlog.Config) {}, hold.NoLimit, 8 * dayMs, 2, 3},
		"by timestamps":    {func(c *partlog.Config) { c.CountsFromArrival = false }, hold.NoLimit, 8 * dayMs, 2, 3},
		"below the limit":  {func(*partlog.Config) {}, 9 * dayMs, 8 * dayMs, 2, 3},
		"beyond the limit": {func(*partlog.Config) {}, 7*dayMs + 1000, 8 * dayMs, 8, 0},
		"an old answer":    {func(*partlog.Config) {}, hold.NoLimit, 6 * dayMs, 0, 0},
		"retention.bytes":  {func(c *partlog.Config) { c.RetentionBytes = 1 }, hold.NoLimit, 8 * dayMs, 6, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDefaultTrial(t, test.change)
			for range 4 {
				w.fill(2)
				w.must(w.l.Roll())
			}
			segmentBytes := w.l.Size() / 4
			holds := hold.Set{Holds: []hold.Hold{{From: 3, LimitMs: test.limitMs}}, KnownAt: w.now + test.knownAfterMs}
			w.now += 8 * dayMs
			if held := w.retain(holds); held != test.heldSegments*segmentBytes {
				t.Errorf("%d bytes are held, in segments of %d", held, segmentBytes)
			}
			w.wantStart(test.start)
		})
	}
}

func TestTrimDoesNotPostponeTheRetention(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.Preallocate, c.SegmentBytes = true, 1<<20 })
	w.fill(1)
	w.now += 6 * dayMs
	w.must(w.l.Roll())
	w.now += 2 * dayMs
	w.retain(hold.Set{})
	w.wantStart(1)
}

// A plain copy gives all files a new modification time. The log has a sealed and an active segment.
func TestArrivalSurvivesACopyOfTheDirectory(t *testing.T) {
	w := newDefaultTrial(t, func(*partlog.Config) {})
	w.must(errors.Join(w.send([]byte("late"), -30*dayMs), w.l.Roll()))
	w.now += 2 * dayMs
	w.must(w.send([]byte("later"), -30*dayMs))
	dir, cfg := w.l.Dir(), w.l.Config()
	w.must(w.set.Close(1, func(ids.TopicPartition) (ids.Offset, bool) { return 2, true }))

	w.now += 4 * dayMs
	for _, name := range []string{"/00000000000000000000.log", "/00000000000000000001.log"} {
		w.must(w.fs.SetModTime(dir+name, time.UnixMilli(w.now)))
	}
	w.set = newSet(t, w.fs, func() int64 { return w.now })
	var err error
	w.l, _, err = w.set.OpenPartition(ids.TopicPartition{Topic: "t"}, ids.TopicID{1}, nil, cfg)
	w.must(err)
	for _, start := range []ids.Offset{0, 1, 2} {
		w.retain(hold.Set{})
		w.wantStart(start)
		w.now += 2 * dayMs
	}
}

func TestAppendEndsAStoredArrival(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.SegmentMs = 100 * dayMs })
	w.must(w.send([]byte("late"), -30*dayMs))
	_, err := w.l.SaveIfGrown(0)
	w.must(err)
	w.now += 6 * dayMs
	w.must(w.send([]byte("later"), -30*dayMs))
	w.now += 2 * dayMs
	w.retain(hold.Set{})
	w.wantStart(0)
}

func TestListOfAQuietLogStaysShortAndCurrent(t *testing.T) {
	w := newDefaultTrial(t, func(c *partlog.Config) { c.SegmentMs = 1000 * dayMs })
	for range 300 {
		w.now += dayMs / 24
		w.must(w.send([]byte("late"), -30*dayMs))
		w.must(w.l.Tick(w.now))
		if closed, err := w.l.CloseIdle(w.now, 0); !closed || err != nil {
			t.Fatal(closed, err)
		}
	}
	dir, cfg := w.l.Dir(), w.l.Config()
	if list, err := w.fs.Stat(dir + "/" + partlog.SegmentListFile); err != nil || list.Size > 8000 {
		t.Fatalf("the list has %d bytes: %v", list.Size, err)
	}
	w.must(w.set.Close(1, func(ids.TopicPartition) (ids.Offset, bool) { return 300, true }))
	w.now += 6 * dayMs
	w.must(w.fs.SetModTime(dir+"/00000000000000000000.log", time.UnixMilli(w.now)))
	w.set = newSet(t, w.fs, func() int64 { return w.now })
	var err error
	w.l, _, err = w.set.OpenPartition(ids.TopicPartition{Topic: "t"}, ids.TopicID{1}, nil, cfg)
	w.must(err)
	for _, start := range []ids.Offset{0, 300} {
		w.retain(hold.Set{})
		w.wantStart(start)
		w.now += 2 * dayMs
	}
}
