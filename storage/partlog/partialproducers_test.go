package partlog

import (
	"errors"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A new replica copies a compacted log. The leader may have forgotten producer 1 and removed its last batch, but not that of
// producer 2. Only batches without a producer follow the gap.
func TestProducerBeforeAGapOfCompaction(t *testing.T) {
	for _, restart := range []string{"none", "crash", "clean"} {
		t.Run(restart, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.Compact = true
			o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
			l := mustOpen(t, o)
			copyBatch := func(offset ids.Offset, timestamp int64, p *batch.Producer) {
				if _, err := l.AppendAsFollower(makeBatch(1, timestamp, 10, 1, batch.Options{BaseOffset: offset, Producer: p}), 0); err != nil {
					t.Fatal(err)
				}
			}
			copyBatch(0, testNow-2*o.Env.ProducerExpirationMs, &batch.Producer{ID: 1})
			copyBatch(1, testNow, &batch.Producer{ID: 2})
			copyBatch(9, testNow, nil)
			if restart != "none" {
				o.CleanShutdown = restart == "clean"
				if err := l.Close(o.CleanShutdown); err != nil {
					t.Fatal(err)
				}
				l = mustOpen(t, o)
			}
			for id, want := range map[int64]bool{1: true, 2: false} {
				next := makeBatch(1, testNow, 10, 2, batch.Options{Producer: &batch.Producer{ID: id, Sequence: 5}})
				if _, err := l.AppendAsLeader(next, 1, Client, testNow, nil); (err == nil) != want {
					t.Errorf("producer %d continues with sequence number 5: %v, want accepted=%v", id, err, want)
				}
			}
		})
	}
}

// The log loses its snapshots and the segment with the last batch of producer 1. The log start passes that hole, so no
// repair will return the batch. Producer 2 has written after the hole, so its next sequence number is known.
func TestProducerBeforeADeletedHole(t *testing.T) {
	cfg := DefaultConfig()
	o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
	l := mustOpen(t, o)
	produce := func(id int64, sequence int32) error {
		b := makeBatch(1, testNow, 10, 1, batch.Options{Producer: &batch.Producer{ID: id, Sequence: sequence}})
		_, err := l.AppendAsLeader(b, 0, Client, testNow, nil)
		return err
	}
	if err := errors.Join(produce(1, 0), l.Roll(), produce(1, 1), l.Roll(), produce(2, 0), l.Flush(), l.Close(true)); err != nil {
		t.Fatal(err)
	}
	removeFiles(o, segment.FileName(1, ""), ".snapshot", "recent-batches")
	o.CleanShutdown, o.RecoveryPoint = true, 3
	l = mustOpen(t, o)
	if _, err := l.AdvanceStartOffset(2); err != nil {
		t.Fatal(err)
	}
	if err := produce(1, 2); err != nil {
		t.Errorf("producer 1 continues after its lost batch: %v, want no error", err)
	}
	if err := produce(2, 2); !errors.Is(err, producers.ErrOutOfOrderSequence) {
		t.Errorf("producer 2 skips a sequence number: %v, want %v", err, producers.ErrOutOfOrderSequence)
	}
}
