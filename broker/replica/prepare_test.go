package replica

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
)

func TestOnlyAPartitionThatAcceptsBatchesChecksThem(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	p := mustGet(t, w.m)
	b := batch.NewBuilder(batch.Options{})
	b.Append(1, nil, nil, nil)
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	isPrepared := func() bool {
		o := all
		if _, _, err := o.prepareAndLock(p, v); err == nil {
			p.mu.Unlock()
		}
		return !p.log.Load().Checker().NeedsPrepare(&o.Sender)
	}
	if !isPrepared() {
		t.Error("the first batch would be checked with the lock")
	}
	w.lead("t", 1, 2, 1, 2)
	isPrepared()
	if isPrepared() {
		t.Error("a follower keeps checking the batches that it refuses")
	}
	w.lead("t", 1, 1, 1, 2)
	if !isPrepared() {
		t.Error("the batch after a refusal would be checked with the lock")
	}
}
