package replica

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// A former leader knows which of the records that it removes were acknowledged.
func TestTruncatedRecordsAreCountedByState(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	w.lead("t", 1, 1, 1)
	w.mustAppend(tp("t", 0), 3)
	w.lead("t", 1, 1, 1, 2)
	w.append(tp("t", 0), 5, AppendOptions{Acks: 1, Origin: partlog.Client, Epoch: ids.NoEpoch})
	w.append(tp("t", 0), 7, all)
	w.lead("t", 1, 2, 2)
	p, _ := w.m.Get(tp("t", 0))
	if _, err := (&Following{Partition: p, Epoch: p.Leader().Epoch}).TruncateToEnd(0); err != nil {
		t.Fatal(err)
	}
	if got := w.m.Losses(); got != (Losses{Committed: 3, Acknowledged: 5, Unacknowledged: 7}) {
		t.Errorf("%+v", got)
	}
}

func TestLowerMinISRCommitsAtOnce(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	minISR := func(n string) {
		w.apply(&records.ConfigRecord{ResourceType: 2, ResourceName: "t", Name: "min.insync.replicas", Value: &n})
	}
	minISR("2")
	w.lead("t", 1, 1, 1)
	w.append(tp("t", 0), 5, AppendOptions{Acks: 1, Origin: partlog.Client, Epoch: ids.NoEpoch})
	for _, step := range []struct {
		minISR string
		want   ids.Offset
	}{{"2", 0}, {"1", 5}} {
		minISR(step.minISR)
		if hw, _ := w.m.Committed(tp("t", 0)); hw != step.want {
			t.Errorf("min.insync.replicas=%s: high watermark %d", step.minISR, hw)
		}
	}
}
