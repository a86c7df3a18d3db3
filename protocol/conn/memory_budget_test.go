package conn

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/apikey"
)

// If the server closes while a reader waits for the budget, the reader must not release any budget,
// because it has not received any.
func TestCloseWhileAReaderWaitsForTheBudget(t *testing.T) {
	calls := make(chan *Call, 1)
	s, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	a, b := dial(), dial()
	a.Write(produce(1, 90<<10))
	held := <-calls
	b.Write(produce(2, 90<<10))
	waitUntil(t, func() bool { return countGoroutinesIn("claim") == 1 })
	s.Close()
	answer(held)
	if !s.budget.TryTake(&fair.Holding{}, &fair.Owner{}, 100<<10) {
		t.Error("some of the budget is lost")
	}
}

// A reader sends pending replies before it waits for the budget.
func TestRepliesDoNotWaitForTheBudget(t *testing.T) {
	_, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	slow, c := dial(), dial()
	body := produce(1, 90<<10)
	slow.Write(body[:1000])
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == 1 })
	c.Write(append(request(apikey.Metadata, 1, 1), produce(2, 90<<10)...))
	readReply(t, c)
	slow.Write(body[1000:])
	readReply(t, slow)
	readReply(t, c)
}

// A JoinGroup that waits for other members holds no budget, because their requests need it.
func TestWaitingCallsHoldNoBudget(t *testing.T) {
	var mu sync.Mutex
	var joined []*Call
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		mu.Lock()
		defer mu.Unlock()
		if joined = append(joined, c); len(joined) == 2 {
			answer(joined[0])
			answer(joined[1])
		}
	}), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	a, b := dial(), dial()
	a.Write(request(apikey.JoinGroup, 0, 1, make([]byte, 90<<10)...))
	b.Write(request(apikey.JoinGroup, 0, 2, make([]byte, 90<<10)...))
	readReply(t, a)
	readReply(t, b)
}

// A Produce whose records are written, and which waits for the followers, holds no budget.
func TestWaitingProduceHoldsNoBudget(t *testing.T) {
	var mu sync.Mutex
	var written []*Call
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		mu.Lock()
		defer mu.Unlock()
		c.ReleaseBody()
		if written = append(written, c); len(written) == 2 {
			answer(written[0])
			answer(written[1])
		}
	}), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	a, b := dial(), dial()
	a.Write(produce(1, 90<<10))
	b.Write(produce(2, 90<<10))
	readReply(t, a)
	readReply(t, b)
}

// If a handler panics, the budget of its request is released.
func TestPanicGivesTheBudgetBack(t *testing.T) {
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		if c.Header.CorrelationID == 13 {
			panic("of the test")
		}
		answer(c)
	}), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	bad, good := dial(), dial()
	bad.Write(produce(13, 90<<10))
	mustBeClosed(t, bad)
	good.Write(produce(1, 90<<10))
	readReply(t, good)
}

// A client whose machine dies in the middle of a request must not stop the others.
func TestStalledRequestLosesTheBudget(t *testing.T) {
	_, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{RequestBytes: 100 << 10, SlowAfter: time.Second})
	stalled, c := dial(), dial()
	stalled.Write(produce(1, 40<<10)[:1000]) // within the limit for slow connections
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == 1 })
	c.Write(produce(2, 90<<10))
	readReply(t, c)
	mustBeClosed(t, stalled)
}

// Requests whose buffers grow at the same time do not wait for each other indefinitely, and return the whole budget.
func TestGrowingRequestsAllFinish(t *testing.T) {
	const limit = 400 << 10
	s, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{RequestBytes: limit, CountAllocated: true})
	body := produce(1, 3<<20)
	var clients []net.Conn
	for range 4 {
		c := dial()
		c.Write(body[:1000])
		clients = append(clients, c)
	}
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == len(clients) })
	for _, c := range clients {
		go c.Write(body[1000:])
	}
	for _, c := range clients {
		readReply(t, c)
	}
	if !s.budget.TryTake(&fair.Holding{}, &fair.Owner{}, limit) || len(s.budget.overdraft) > 0 {
		t.Error("some of the budget is lost")
	}
}
