package compact

import (
	"bytes"
	"io"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// erasure is a quiet log with a value and its tombstone.
type erasure struct {
	*trial
	cleaner  *Cleaner
	isBehind bool
}

func newErasure(t *testing.T, change func(*partlog.Config)) *erasure {
	cfg := partlog.DefaultConfig()
	cfg.Compact, cfg.Delete = true, false
	change(&cfg)
	e := &erasure{trial: newTrial(t, &cfg)}
	e.restartCleaner()
	e.fill(3)
	for _, value := range [][]byte{[]byte("the address"), nil} {
		b := batch.NewBuilder(batch.Options{})
		b.Append(e.now, []byte("the name"), value, nil)
		v, err := b.Bytes()
		e.must(err)
		_, err = e.l.AppendAsLeader(v, 1, partlog.Client, e.now, nil)
		e.must(err)
	}
	return e
}

func (e *erasure) restartCleaner() {
	e.cleaner = &Cleaner{Set: e.set, Stable: func(ids.TopicPartition) (ids.Offset, bool) { return e.l.EndOffset(), true },
		ReplicaBehind: func(ids.TopicPartition) bool { return e.isBehind }}
}

// after lets time pass, runs the cleaner until it is idle, and checks which of the two texts the segments contain.
func (e *erasure) after(ms int64, want string) {
	e.t.Helper()
	e.now += ms
	for n := 0; e.cleaner.CleanOne(e.now, nil); n++ {
		if n == 3 {
			e.t.Fatal("the cleaner does not become idle")
		}
	}
	var found []string
	for _, text := range []string{"name", "address"} {
		if bytes.Contains(e.contents(), []byte("the "+text)) {
			found = append(found, text)
		}
	}
	if got := strings.Join(found, " "); got != want {
		e.t.Fatalf("the log contains %q, want %q", got, want)
	}
}

func (e *erasure) contents() (all []byte) {
	names, err := e.fs.ReadDir(e.l.Dir())
	e.must(err)
	for _, name := range names {
		if strings.HasSuffix(name.Name, ".log") {
			f, err := e.fs.OpenFile(e.l.Dir()+"/"+name.Name, os.O_RDONLY)
			e.must(err)
			data, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
			e.must(err)
			e.must(f.Close())
			all = append(all, data...)
		}
	}
	return all
}

const hourMs = 3600_000

func withLag(c *partlog.Config) { c.MaxCompactionLagMs = hourMs }

func TestQuietLogMeetsItsDeadlines(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		e := newErasure(t, withLag)
		e.after(hourMs, "name address")
		e.after(1, "name")
		if restarts {
			e.restartCleaner()
		}
		e.after(dayMs-1, "name")
		e.after(1, "")
		if e.restartCleaner(); !e.cleaner.CleanOne(e.now, nil) || e.cleaner.Status().Last.BytesRead != 0 {
			t.Error("after a start, the log must be searched, and not rewritten")
		}
		e.after(30*dayMs, "")
	}
}

func TestTombstoneOfAQuietLogWaitsForAnAbsentReplica(t *testing.T) {
	e := newErasure(t, withLag)
	e.isBehind = true
	e.after(2*hourMs, "name")
	e.after(30*dayMs, "name")
	e.isBehind = false
	e.after(0, "name")
	e.after(dayMs, "")
}

func TestQuietLogWithoutALagKeepsItsTombstones(t *testing.T) {
	e := newErasure(t, func(*partlog.Config) {})
	e.after(7*dayMs, "name address")
	e.after(1, "name")
	e.after(30*dayMs, "name")
}

func TestOldTimestampsDoNotRollAtEachSearch(t *testing.T) {
	e := newErasure(t, withLag)
	e.after(hourMs+1, "name")
	base := e.l.ActiveBase()
	e.must(e.send([]byte("late"), -30*dayMs))
	if e.after(hourMs, "name"); e.l.ActiveBase() != base {
		t.Fatal("the segment was rolled early")
	}
	if e.after(1, "name"); e.l.ActiveBase() == base {
		t.Fatal("the segment was not rolled")
	}
}

func TestTombstonesThatNeverExpireCauseNoCleaning(t *testing.T) {
	e := newErasure(t, func(c *partlog.Config) { c.MaxCompactionLagMs, c.DeleteRetentionMs = hourMs, math.MaxInt64 })
	e.after(2*hourMs, "name")
	e.after(30*dayMs, "name")
}

func TestRemovalOfTombstonesLeavesDirtyRecords(t *testing.T) {
	e := newErasure(t, func(c *partlog.Config) { c.MaxCompactionLagMs = 30 * dayMs })
	e.must(e.l.Roll())
	e.after(0, "name")
	_, dir, _ := e.set.Partition(e.l.TP())
	cleaned := dir.CleanerOffset(e.l.TP())
	e.fill(1)
	e.must(e.l.Roll())
	if e.after(dayMs, ""); dir.CleanerOffset(e.l.TP()) != cleaned {
		t.Fatal("records below min.cleanable.dirty.ratio were compacted")
	}
}

func TestOneSearchServesManyLogs(t *testing.T) {
	const logs = 40
	w := newDefaultTrial(t, func(c *partlog.Config) { c.Compact, c.MaxCompactionLagMs = true, hourMs })
	for p := range int32(logs) {
		var err error
		w.l, _, err = w.set.OpenPartition(ids.TopicPartition{Topic: "many", Partition: p}, ids.TopicID{2}, nil, w.l.Config())
		w.must(err)
		w.fill(1)
	}
	examined, cleanings := 0, 0
	c := &Cleaner{Set: w.set, Stable: func(ids.TopicPartition) (ids.Offset, bool) {
		examined++
		return 1, true
	}}
	for w.now += 2 * hourMs; c.CleanOne(w.now, nil); {
		cleanings++
	}
	if cleanings != logs || examined > 6*logs {
		t.Fatalf("%d cleanings have examined %d logs", cleanings, examined)
	}
}
