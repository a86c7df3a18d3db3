package compact

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// trial is an open log on which a configuration field is tried.
type trial struct {
	t   *testing.T
	fs  *vfs.Mem
	set *logdir.Set
	l   *partlog.Log
	now int64
	n   int
}

func newTrial(t *testing.T, cfg *partlog.Config) *trial {
	w := &trial{t: t, now: start}
	w.fs = vfs.NewMemWithClock(func() time.Time { return time.UnixMilli(w.now) })
	w.set = newSet(t, w.fs, func() int64 { return w.now })
	var err error
	w.l, _, err = w.set.OpenPartition(ids.TopicPartition{Topic: "t"}, ids.TopicID{1}, nil, cfg)
	w.must(err)
	return w
}

func (w *trial) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// send appends a batch of one record. The record's timestamp is the current time plus `ahead` ms.
func (w *trial) send(key []byte, ahead int64) error {
	b := batch.NewBuilder(batch.Options{})
	w.n++
	b.Append(w.now+ahead, key, bytes.Repeat(fmt.Appendf(nil, "value %d ", w.n%7), 40), nil)
	v, err := b.Bytes()
	w.must(err)
	_, err = w.l.AppendAsLeader(v, 1, partlog.Client, w.now, nil)
	return err
}

// fill appends n batches with different keys.
func (w *trial) fill(n int) {
	w.t.Helper()
	for range n {
		w.must(w.send(fmt.Appendf(nil, "key %d", w.n), 0))
	}
}

// first returns the first stored batch at or after an offset.
func (w *trial) first(off ids.Offset) batch.View {
	w.t.Helper()
	s, err := w.l.Read(off, 1, w.l.EndOffset(), true)
	w.must(err)
	defer s.Release()
	v := make(batch.View, s.Len)
	_, err = s.ReadAt(v, 0)
	w.must(err)
	return v
}

// files returns the number and size of the files whose names have the suffix.
func (w *trial) files(suffix string) (n int, size int64) {
	w.t.Helper()
	names, err := w.fs.ReadDir(w.l.Dir())
	w.must(err)
	for _, e := range names {
		if strings.HasSuffix(e.Name, suffix) {
			st, err := w.fs.Stat(w.l.Dir() + "/" + e.Name)
			w.must(err)
			n, size = n+1, size+st.Size
		}
	}
	return n, size
}

// segments returns the number of segments after ten batches.
func (w *trial) segments() any {
	w.fill(10)
	return w.l.Segments()
}

// retained returns the log start offset after retention.
func (w *trial) retained() any {
	for range 4 {
		w.fill(2)
		w.must(w.l.Roll())
	}
	w.now += 1000
	_, err := w.l.ApplyRetention(w.now, w.l.EndOffset())
	w.must(err)
	return w.l.FirstSegmentBase()
}

// retainedLocally does the same as retained(), for a log of which remote storage has the first five records.
func (w *trial) retainedLocally() any {
	w.fill(2)
	w.must(errors.Join(w.l.Roll(), w.l.Flush()))
	w.l.SetDeletableEnd(5, w.l.TruncationCount())
	return w.retained()
}

func tiered(c *partlog.Config) { c.Tiered, c.LocalRetentionBytes, c.LocalRetentionMs = true, -1, -1 }

// flushed returns the recovery point after a Tick.
func (w *trial) flushed() any {
	w.fill(3)
	w.now += 50
	w.must(w.l.Tick(w.now))
	return w.l.RecoveryPoint()
}

// refused returns a function that sends a batch and reports whether the log refuses the batch.
func refused(key string, ahead int64) func(*trial) any {
	return func(w *trial) any {
		k := []byte(key)
		if key == "" {
			k = nil
		}
		return w.send(k, ahead) != nil
	}
}

// compressedRefused reports whether the log refuses a compressed batch with a record of 100 bytes.
func compressedRefused(w *trial) any {
	b := batch.NewBuilder(batch.Options{Codec: batch.Gzip})
	b.Append(w.now, []byte("k"), make([]byte, 100), nil)
	v, err := b.Bytes()
	w.must(err)
	_, err = w.l.AppendAsLeader(v, 1, partlog.Client, w.now, nil)
	return err != nil
}

// cleaned returns the size of a log with few keys after a cleaning.
func (w *trial) cleaned() any {
	for i := range 40 {
		w.must(w.send(fmt.Appendf(nil, "%d", i%3), 0))
	}
	w.must(w.l.Roll())
	w.now += 100
	c := Cleaner{Set: w.set, Stable: func(ids.TopicPartition) (ids.Offset, bool) { return w.l.EndOffset(), true },
		OnFailure: func(_ ids.TopicPartition, err error) { w.t.Error(err) }}
	for c.CleanOne(w.now, nil) {
	}
	return w.l.Size()
}

// sizeWithTombstone returns the size of a log with a tombstone, at least one second after the cleaner has first
// read the tombstone.
func (w *trial) sizeWithTombstone() any {
	b := batch.NewBuilder(batch.Options{})
	b.Append(w.now, []byte("gone"), nil, nil)
	v, err := b.Bytes()
	w.must(err)
	_, err = w.l.AppendAsLeader(v, 1, partlog.Client, w.now, nil)
	w.must(err)
	for range 3 { // the first cleaning stores the time at which it has read the tombstone
		w.cleaned()
		w.now += 1000
	}
	return w.l.Size()
}

// experiment tests a field of partlog.Config: alter() changes the field, and ask() measures a property
// of a log. After the change of the field, the property must have another value.
type experiment struct {
	base  func(*partlog.Config) // sets other fields that the experiment needs; may be nil
	alter func(*partlog.Config)
	ask   func(*trial) any
}

func compacting(c *partlog.Config) { c.Compact, c.Delete, c.MinCleanableRatio = true, false, 0.01 }

var experiments = map[string]experiment{
	"SegmentBytes":        {nil, func(c *partlog.Config) { c.SegmentBytes = 1000 }, (*trial).segments},
	"SegmentIndexBytes":   {func(c *partlog.Config) { c.IndexIntervalBytes = 1 }, func(c *partlog.Config) { c.SegmentIndexBytes = 36 }, (*trial).segments},
	"IndexIntervalBytes":  {nil, func(c *partlog.Config) { c.IndexIntervalBytes = 1 }, func(w *trial) any { w.fill(20); w.must(w.l.Close(true)); _, n := w.files(".index"); return n }},
	"SegmentMs":           {nil, func(c *partlog.Config) { c.SegmentMs = 10 }, func(w *trial) any { w.now += 1000; return w.segments() }},
	"SegmentJitterMs":     {func(c *partlog.Config) { c.SegmentMs = 2000 }, func(c *partlog.Config) { c.SegmentJitterMs = 1900 }, func(w *trial) any { w.now += 1000; return w.segments() }},
	"MaxCompactionLagMs":  {compacting, func(c *partlog.Config) { c.MaxCompactionLagMs = 10 }, func(w *trial) any { w.now += 1000; return w.segments() }},
	"MaxMessageBytes":     {nil, func(c *partlog.Config) { c.MaxMessageBytes = 100 }, refused("k", 0)},
	"MaxRecordBytes":      {nil, func(c *partlog.Config) { c.MaxRecordBytes = 10 }, compressedRefused},
	"FlushMessages":       {nil, func(c *partlog.Config) { c.FlushMessages = 2 }, (*trial).flushed},
	"Sync":                {nil, func(c *partlog.Config) { c.Sync = true }, syncDue},
	"FlushMs":             {nil, func(c *partlog.Config) { c.FlushMs = 10 }, (*trial).flushed},
	"RetentionBytes":      {nil, func(c *partlog.Config) { c.RetentionBytes = 1000 }, (*trial).retained},
	"RetentionMs":         {nil, func(c *partlog.Config) { c.RetentionMs = 10 }, (*trial).retained},
	"CountsFromArrival":   {nil, func(c *partlog.Config) { c.CountsFromArrival = true }, (*trial).retainedLate},
	"Tiered":              {alter: func(c *partlog.Config) { c.Tiered = true }, base: func(c *partlog.Config) { c.RetentionMs = 10 }, ask: (*trial).retained},
	"LocalRetentionBytes": {alter: func(c *partlog.Config) { c.LocalRetentionBytes = 1 }, base: tiered, ask: (*trial).retainedLocally},
	"LocalRetentionMs":    {alter: func(c *partlog.Config) { c.LocalRetentionMs = 10 }, base: tiered, ask: (*trial).retainedLocally},
	"Delete":              {func(c *partlog.Config) { c.RetentionMs = 10 }, func(c *partlog.Config) { c.Delete = false }, (*trial).retained},
	"FileDeleteDelayMs": {func(c *partlog.Config) { c.RetentionMs = 10 }, func(c *partlog.Config) { c.FileDeleteDelayMs = 0 }, func(w *trial) any {
		w.retained()
		w.must(w.l.Tick(w.now))
		n, _ := w.files(".deleted")
		return n
	}},
	"DeleteRetentionMs":     {compacting, func(c *partlog.Config) { c.DeleteRetentionMs = 10 }, (*trial).sizeWithTombstone},
	"MinCompactionLagMs":    {compacting, func(c *partlog.Config) { c.MinCompactionLagMs = 1 << 40 }, (*trial).cleaned},
	"IsCompactionSuspended": {compacting, func(c *partlog.Config) { c.IsCompactionSuspended = true }, (*trial).cleaned},
	"MinCleanableRatio":     {compacting, func(c *partlog.Config) { c.MinCleanableRatio = math.Inf(1) }, (*trial).cleaned},
	"Compact":               {nil, func(c *partlog.Config) { c.Compact = true }, refused("", 0)},
	"Preallocate": {func(c *partlog.Config) { c.SegmentBytes = 1 << 20 }, func(c *partlog.Config) { c.Preallocate = true }, func(w *trial) any {
		w.fill(1)
		w.must(w.l.Roll())
		_, n := w.files(".log")
		return n
	}},
	"LogAppendTime": {nil, func(c *partlog.Config) { c.LogAppendTime = true }, func(w *trial) any {
		w.must(w.send([]byte("k"), -70))
		return w.first(w.l.EndOffset() - 1).MaxTimestamp()
	}},
	"TimestampBeforeMaxMs": {nil, func(c *partlog.Config) { c.TimestampBeforeMaxMs = 10 }, refused("k", -20)},
	"TimestampAfterMaxMs":  {nil, func(c *partlog.Config) { c.TimestampAfterMaxMs = 10 }, refused("k", 20)},
	"Recompress":           {func(c *partlog.Config) { c.Codec = batch.Zstd }, func(c *partlog.Config) { c.Recompress = true }, stored},
	"Codec":                {func(c *partlog.Config) { c.Recompress = true }, func(c *partlog.Config) { c.Codec = batch.Gzip }, stored},
	"CompressionLevel":     {func(c *partlog.Config) { c.Recompress, c.Codec, c.CompressionLevel = true, batch.Gzip, 1 }, func(c *partlog.Config) { c.CompressionLevel = 9 }, stored},
}

// stored returns the stored form of a batch.
func stored(w *trial) any {
	w.fill(1)
	v := w.first(w.l.EndOffset() - 1)
	return string(v[batch.HeaderSize:])
}

// TestEveryFieldActsAtOnce changes each configuration field while the log is open, and checks that the
// log uses the new value. It fails for a field without an experiment.
func TestEveryFieldActsAtOnce(t *testing.T) {
	fields := reflect.VisibleFields(reflect.TypeFor[partlog.Config]())
	for _, f := range fields {
		e, ok := experiments[f.Name]
		if !ok {
			t.Errorf("%s: nobody tried what it does", f.Name)
			continue
		}
		t.Run(f.Name, func(t *testing.T) {
			cfg := partlog.DefaultConfig()
			if e.base != nil {
				e.base(&cfg)
			}
			answer := func(altered bool) any {
				c := cfg
				w := newTrial(t, &c)
				w.fill(3) // the log is open and in use
				if altered {
					changed := c
					e.alter(&changed)
					if changed == c {
						t.Fatal("nothing was altered")
					}
					w.l.SetConfig(&changed)
				}
				return e.ask(w)
			}
			if was, is := answer(false), answer(true); was == is {
				t.Errorf("%v before and after", was)
			}
		})
	}
	if len(fields) != len(experiments) {
		t.Errorf("%d fields, %d experiments", len(fields), len(experiments))
	}
}

func syncDue(w *trial) any {
	w.fill(1)
	_, due := w.l.SyncDue()
	return due
}
