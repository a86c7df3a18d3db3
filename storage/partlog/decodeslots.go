package partlog

import (
	"context"
	"runtime"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
)

// takeSlot waits until the batch may be decompressed or compressed. A codec needs up to several MiB, and
// the scheduler interrupts it. Without a limit, each connection could therefore hold such memory at the same time.
// The validator keeps its slot until releaseSlot.
func (vd *validator) takeSlot(codec batch.Codec) {
	if vd.hasSlot || codec == batch.None {
		return
	}
	e := vd.env
	e.makeSlots.Do(func() { e.codecSlots = fair.NewTurns(2 * runtime.GOMAXPROCS(0)) })
	vd.hasSlot = e.codecSlots.Take(context.Background(), vd.owner)
}

// releaseSlot gives the slot back, if the validator has one.
func (vd *validator) releaseSlot() {
	if vd.hasSlot {
		vd.hasSlot = false
		vd.env.codecSlots.Release()
	}
}
