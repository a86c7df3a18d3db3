package partlog

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestRollByTime: a new record is compared with the first record of the segment. If it is newer by
// more than segment.ms minus the jitter, the segment is rolled. A segment without timestamps is rolled
// by Tick.
func TestRollByTime(t *testing.T) {
	for _, c := range []struct {
		name      string
		times     bool
		atOnce    int64 // the largest age in ms at which the segment is not rolled
		jitter    int64 // segment.jitter.ms; the random jitter has its largest value
		maxLag    int64 // max.compaction.lag.ms of a compacted log
		byItself  bool
		compacted bool
	}{
		{name: "by the records", times: true, atOnce: 1000},
		{name: "by the clock", atOnce: 1000, byItself: true},
		{name: "with jitter", times: true, jitter: 400, atOnce: 601},
		{name: "with jitter, by the clock", jitter: 400, atOnce: 601, byItself: true},
		{name: "for the cleaner", times: true, compacted: true, maxLag: 300, atOnce: 300},
	} {
		now := int64(testNow)
		env := &Env{Clock: func() int64 { return now }, Random: func(n int64) int64 { return n - 1 }}
		cfg := DefaultConfig()
		cfg.SegmentMs, cfg.SegmentJitterMs, cfg.Compact = 1000, c.jitter, c.compacted
		if c.compacted {
			cfg.MaxCompactionLagMs = c.maxLag
		}
		l := mustOpen(t, testOptions(vfs.NewMem(), env, &cfg))
		step := func(ms int64, send bool, want int) {
			t.Helper()
			now += ms
			if send {
				ts := int64(batch.NoTimestamp)
				if c.times {
					ts = now
				}
				if _, err := l.AppendAsLeader(makeBatch(1, ts, 10, 1, batch.Options{}), 1, Client, now, nil); err != nil {
					t.Fatal(err)
				}
			}
			if err := l.Tick(now); err != nil {
				t.Fatal(err)
			}
			if got := l.Segments(); got != want {
				t.Errorf("%s: %d segments after %d ms, want %d", c.name, got, now-testNow, want)
			}
		}
		step(0, true, 1)
		step(c.atOnce, !c.byItself, 1)
		step(1, !c.byItself, 2)
	}
}

// TestRollByOffset: index entries have 32-bit offsets relative to the segment's base. Compaction
// leaves gaps between offsets. If a batch after a gap is too far from the base, it begins a new
// segment, even if the active segment is empty.
func TestRollByOffset(t *testing.T) {
	const far = 1 << 31
	for _, empty := range []bool{false, true} {
		cfg := DefaultConfig()
		cfg.IndexIntervalBytes = 1
		l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
		bases := []ids.Offset{0, far - 1, far, 2*far - 1, 2 * far}
		if empty {
			bases = []ids.Offset{0, far + 1, 2*far + 1}
		}
		for i, base := range bases {
			b := batch.View(makeBatch(1, testNow, 10, int64(i), batch.Options{}))
			b.SetBaseOffset(base)
			b.SetLeaderEpoch(1)
			if _, err := l.AppendAsFollower(b, 1); err != nil {
				t.Fatal(err)
			}
			if empty && base == 0 {
				if err := l.Roll(); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, base := range bases {
			if in := l.segs[l.segs.floor(base)].Base; base-in > far-1 {
				t.Errorf("empty %v: offset %d in the segment from %d", empty, base, in)
			}
			s, err := l.Read(base, 1, l.EndOffset(), true)
			if err != nil {
				t.Fatal(base, err)
			}
			b := make(batch.View, s.Len)
			if _, err := s.ReadAt(b, 0); err != nil || b.BaseOffset() != base {
				t.Errorf("empty %v: offset %d is answered with %d, %v", empty, base, b.BaseOffset(), err)
			}
			s.Release()
		}
	}
}

// TestCopyOfACompactedLog: the first records of the leader's log were compacted. The log of a new replica must
// nevertheless begin at offset 0, also after a restart. Otherwise, a consumer that continues at one of the removed
// offsets would get OFFSET_OUT_OF_RANGE, and would skip all records by default.
func TestCopyOfACompactedLog(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Compact = true
	o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
	l := mustOpen(t, o)
	b := batch.View(makeBatch(1, testNow, 10, 1, batch.Options{}))
	b.SetBaseOffset(39)
	b.SetLeaderEpoch(1)
	if _, err := l.AppendAsFollower(b, 1); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	o.CleanShutdown = true
	l = mustOpen(t, o)
	if start := l.StartOffset(); start != 0 {
		t.Errorf("the log starts at %d", start)
	}
	if got := batch.View(readAll(t, l, 10, 1000)); got.BaseOffset() != 39 {
		t.Errorf("offset 10 is answered with %d", got.BaseOffset())
	}
}
