package compact

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// dirtySet returns a log directory with one log that has many records of a few keys.
func dirtySet(t *testing.T, tp ids.TopicPartition) (*logdir.Set, *vfs.Mem) {
	fs := vfs.NewMem()
	set := newSet(t, fs, func() int64 { return start })
	cfg := partlog.DefaultConfig()
	cfg.Compact, cfg.Delete, cfg.SegmentBytes = true, false, 1500
	l, _, err := set.OpenPartition(tp, ids.TopicID{1}, nil, &cfg)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 30 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(start, fmt.Appendf(nil, "k%d", i%5), make([]byte, 100), nil)
		v, _ := b.Bytes()
		if _, err := l.AppendAsLeader(v, 1, partlog.Client, start, nil); err != nil {
			t.Fatal(err)
		}
	}
	return set, fs
}

// TestTopicIsDeletedDuringACleaning: the missing files do not take the log directory offline. The
// partition is deleted before each batch in turn.
func TestTopicIsDeletedDuringACleaning(t *testing.T) {
	tp := ids.TopicPartition{Topic: "t"}
	for at, deleted := 0, true; deleted; at++ {
		set, _ := dirtySet(t, tp)
		batches := 0
		deleted = false
		c := Cleaner{Set: set, Stable: func(ids.TopicPartition) (ids.Offset, bool) { return 30, true }, Stopped: func() bool {
			if batches++; batches == at+1 {
				deleted = true
				set.RemovePartition(tp)
				if err := set.Retired.Finish(); err != nil {
					t.Error(err)
				}
			}
			return false
		}, OnFailure: func(_ ids.TopicPartition, err error) { t.Errorf("deleted before batch %d: %v", at, err) }}
		c.CleanOne(start, nil)
		if len(set.OnlineDirs()) != 1 {
			t.Fatalf("the directory is offline after a deletion before batch %d", at)
		}
		if !deleted && at < 30 {
			t.Fatalf("the cleaning had only %d batches", at)
		}
	}
}

// TestMoveBeginsDuringACleaning: the copy may have records that the cleaning removes. So the offset in the
// checkpoint stays, and the copy will be cleaned from this offset on.
func TestMoveBeginsDuringACleaning(t *testing.T) {
	tp := ids.TopicPartition{Topic: "t"}
	set, fs := dirtySet(t, tp)
	moving := false
	c := Cleaner{Set: set, Stable: func(ids.TopicPartition) (ids.Offset, bool) { return 30, !moving }, Stopped: func() bool {
		moving = true
		return false
	}}
	if c.CleanOne(start, nil) || !moving {
		t.Error("the cleaning counts as complete")
	}
	if o, err := logdir.ReadOffsets(fs, "/d", logdir.CleanerFile); err == nil && o[tp] > 0 {
		t.Errorf("cleaned up to offset %d", o[tp])
	}
}
