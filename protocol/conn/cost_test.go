package conn

import (
	"context"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// stackPosition needs about as much stack as a Fetch, and returns an address in it.
//
//go:noinline
func stackPosition() uintptr {
	var frames [4500]byte
	runtime.KeepAlive(&frames)
	return uintptr(unsafe.Pointer(&frames))
}

func TestCollectionLeavesTheStackOfAWaitingClient(t *testing.T) {
	racetest.Skip(t, "its frames are larger")
	type held struct {
		call     *Call
		position uintptr
	}
	arrived := make(chan held, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) { arrived <- held{c, stackPosition()} }), ListenerOptions{}, Options{})
	const clients = 20
	var conns [clients]net.Conn
	for i := range conns {
		conns[i] = dial()
	}
	round := func() (positions [clients]uintptr) {
		var calls [clients]*Call
		for i, c := range conns {
			c.Write(request(apikey.Fetch, 4, 1))
			h := <-arrived
			calls[i], positions[i] = h.call, h.position
		}
		waitUntil(t, func() bool { return countGoroutinesIn("frameSize") == clients })
		runtime.GC()
		for i, c := range conns {
			answer(calls[i])
			readReply(t, c)
		}
		return positions
	}
	for range 3 { // new goroutines may begin with a larger stack
		round()
	}
	before, after := round(), round()
	if before != after {
		t.Errorf("the stacks were at %x, and are now at %x", before, after)
	}
}

type countedReads struct {
	net.Conn
	reads *atomic.Int32
}

func (c countedReads) Read(p []byte) (int, error) {
	c.reads.Add(1)
	return c.Conn.Read(p)
}

func TestFollowerReadsASmallResponseAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		go func() {
			for {
				raw, err := readResponse(theirs)
				if err != nil {
					return
				}
				keys := []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(apikey.ApiVersions), MaxVersion: 4}}
				theirs.Write(framed((&kmsg.ApiVersionsResponse{Version: 4, ApiKeys: keys}).AppendTo(raw[4:8])))
			}
		}()
		var reads atomic.Int32
		dial := func(context.Context) (net.Conn, error) { return countedReads{ours, &reads}, nil }
		s := NewSilence(time.Second, dial, nil)
		x, err := s.Exchange(t.Context(), dial, "test")
		if err != nil {
			t.Fatal(err)
		}
		defer x.Close()
		reads.Store(0)
		if _, err := x.Do(t.Context(), &kmsg.ApiVersionsRequest{Version: 4}); err != nil || reads.Load() != 1 {
			t.Errorf("%d reads: %v", reads.Load(), err)
		}
	})
}
