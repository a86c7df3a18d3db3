package partlog

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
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
