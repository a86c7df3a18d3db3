package conn

import (
	"encoding/binary"
	"runtime/debug"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

const beyondPools = 1<<maxClass + 1<<20

func TestRequestsBeyondThePoolsReuseTheirMemory(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection frees unused buffers
	_, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{})
	c, request := dial(), produce(1, beyondPools)
	send := func() {
		c.Write(request)
		readReply(t, c)
	}
	send()
	// One more buffer is needed if a request arrives before the previous one has released its memory.
	allocations.Below(t, 2*beyondPools, func() {
		for range 5 {
			send()
		}
	})
}

func TestEarlyFrameLeavesMostOfTheBudget(t *testing.T) {
	for budget, wantEarly := range map[int64]bool{32 << 20: false, 64 << 20: true} {
		s, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{RequestBytes: budget, CountAllocated: true})
		c, request := dial(), produce(1, beyondPools)
		c.Write(request)
		readReply(t, c)
		c.Write(request[:100])
		waitUntil(t, func() bool { return countGoroutinesIn("readFull") == 1 })
		if early := s.early.Load() == int64(binary.BigEndian.Uint32(request)); early != wantEarly {
			t.Errorf("with a budget of %d bytes, %d are allocated early", budget, s.early.Load())
		}
		c.Close()
		waitUntil(t, func() bool { return countGoroutinesIn("readFull") == 0 })
	}
}
