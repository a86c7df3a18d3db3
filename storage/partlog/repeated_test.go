package partlog

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestIdleLogKnowsRepeatedBatches: after its connection broke, a producer sends all its unanswered
// batches again, perhaps minutes later. The log recognizes these batches even if it has closed its
// files in the meantime.
func TestIdleLogKnowsRepeatedBatches(t *testing.T) {
	cfg := DefaultConfig()
	l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
	defer l.Close(false)
	send := func(seq int32) (AppendInfo, error) {
		return l.AppendAsLeader(makeBatch(1, testNow, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: seq}}), 1, Client, testNow, nil)
	}
	for seq := range int32(5) {
		if info, err := send(seq); err != nil || info.Duplicate {
			t.Fatal(info, err)
		}
	}
	if err := l.Tick(testNow); err != nil {
		t.Fatal(err)
	}
	if did, err := l.CloseIdle(testNow+30_000, 30_000); err != nil || !did || l.InUse() {
		t.Fatal("the log does not rest:", did, err)
	}
	for seq := range int32(5) {
		if info, err := send(seq); err != nil || !info.Duplicate || int32(info.FirstOffset) != seq {
			t.Fatal("batch", seq, info, err)
		}
	}
}
