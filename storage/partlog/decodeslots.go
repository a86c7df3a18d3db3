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
	vd.env.createTurns()
	vd.hasSlot = vd.env.codecSlots.Take(context.Background(), vd.owner)
}

// takeLargeTurn gives the slot back first, because small batches must not wait for the large ones.
func (vd *validator) takeLargeTurn() *fair.Turns {
	vd.releaseSlot()
	return vd.env.takeLargeTurn(vd.owner)
}

// takeLargeTurn waits until no other large batch is decompressed. The caller must release the result.
func (e *Env) takeLargeTurn(owner *fair.Owner) *fair.Turns {
	e.createTurns()
	e.largeBatch.Take(context.Background(), owner)
	return e.largeBatch
}

func (e *Env) createTurns() {
	e.makeSlots.Do(func() {
		e.codecSlots = fair.NewTurns(2 * runtime.GOMAXPROCS(0))
		e.largeBatch = fair.NewTurns(1)
	})
}

// releaseSlot gives the slot back, if the validator has one.
func (vd *validator) releaseSlot() {
	if vd.hasSlot {
		vd.hasSlot = false
		vd.env.codecSlots.Release()
	}
}
