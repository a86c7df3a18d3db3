package nodes

import (
	"math/rand/v2"
	"sync/atomic"
)

// values hands out the values of records. It limits their bytes per phase of the run, so that a fault that lasts long
// does not fill the memory.
type values struct {
	text     []byte
	perPhase int64
	budget   atomic.Int64 // bytes that are left for values above smallValue
	largest  atomic.Bool  // the next value that may have the plan's record size has it
}

const smallValue = 32

func (v *values) init(p plan) {
	v.perPhase = int64(min(4<<20, 100*p.size[segmentBytes]))
	v.text = make([]byte, p.size[recordBytes]+256)
	rnd := random(p.seed, "values")
	for i := range v.text {
		v.text[i] = 'a' + byte(rnd.Uint32()%16) // codecs halve it
	}
}

// refill begins a phase.
func (v *values) refill() {
	v.budget.Store(v.perPhase)
	v.largest.Store(true)
}

// value returns up to most bytes, which the caller must not change.
func (v *values) value(rnd *rand.Rand, most int) []byte {
	n := logUniform(rnd, 1, min(most, 256<<10))
	if most == len(v.text)-256 && v.largest.CompareAndSwap(true, false) {
		n = most
	} else if n > smallValue && v.budget.Add(int64(-n)) < 0 {
		n = 1 + n%smallValue
	}
	return v.text[rnd.IntN(256):][:n]
}
