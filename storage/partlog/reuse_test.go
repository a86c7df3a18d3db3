package partlog

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The cleaner leaves an empty batch only of a producer's last one. The producer state still has the others.
func TestReusedSequenceOfACompactedBatchIsNew(t *testing.T) {
	l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), new(DefaultConfig())))
	batchOf := func(sequence int32, created int64) []byte {
		return makeBatch(1, created, 10, created, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: sequence}})
	}
	for sequence := range int32(2) {
		if _, err := l.AppendAsLeader(batchOf(sequence, testNow+int64(sequence)), 1, Client, testNow, nil); err != nil {
			t.Fatal(err)
		}
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	cleaning := beginMerge(t, l, 0)
	cleaning.copy(1)
	cleaning.old = []ids.Offset{0, 1}
	if err := cleaning.install(); err != nil {
		t.Fatal(err)
	}
	if reuse := l.Checker().FindReuse(batchOf(0, testNow)); reuse != nil {
		t.Errorf("a retry of the compacted batch is %+v", reuse)
	}
	if reuse := l.Checker().FindReuse(batchOf(0, testNow+2)); reuse == nil || !reuse.IsNew {
		t.Errorf("a later batch with its sequence number is %+v", reuse)
	}
}
