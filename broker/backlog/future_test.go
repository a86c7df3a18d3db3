package backlog

import (
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

func TestScheduledJobsAreCountedWithoutDecompressingWhole(t *testing.T) {
	const size = 40e6
	b := batch.NewBuilder(batch.Options{Codec: batch.Snappy})
	b.Append(1000, nil, make([]byte, size), nil)
	b.Append(9000, nil, nil, nil)
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	f, all := future{schedule: window.Schedule{DelayMs: 1000}}, []deliverystate.Range{{To: 2}}
	allocations.Below(t, size, func() { f.add(nil, v, &Query{NowMs: 5000}, new(rangeCursor(all))) })
	if waiting, _ := f.within(all); waiting != 1 {
		t.Errorf("%d jobs wait, want 1", waiting)
	}
}
