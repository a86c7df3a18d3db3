package conn

import (
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/apikey"
)

// inBubble runs a test with a server in virtual time.
func inBubble(t *testing.T, o Options, h HandlerFunc, test func(*testing.T, *Server, func() net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		l, dial := Pipe()
		s := NewServer(o)
		s.Start(l, "TEST", h, ListenerOptions{})
		defer s.Close()
		test(t, s, func() net.Conn {
			c, err := dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return c
		})
	})
}

// ofNeighbour gives a request another client id.
func ofNeighbour(request []byte) []byte {
	request[14] = 'n'
	return request
}

// A request holds no budget while it waits for a quota, or for an earlier request of its connection.
func TestRequestWaitsInTheSocket(t *testing.T) {
	handle := func(c *Call) {
		switch c.Header.CorrelationID {
		case 1:
			c.Throttle(time.Hour)
			time.AfterFunc(time.Second, func() { answer(c) })
		case 2: // it waits for other members
		default:
			answer(c)
		}
	}
	for _, first := range [][]byte{produce(1, 10), request(apikey.JoinGroup, 0, 2)} {
		for _, sentBeforePause := range []int{0, 1000} {
			inBubble(t, Options{RequestBytes: 100 << 10}, handle, func(t *testing.T, _ *Server, dial func() net.Conn) {
				waiting, c, large := dial(), dial(), produce(3, 90<<10)
				waiting.Write(first)
				waiting.Write(large[:sentBeforePause])
				time.Sleep(2 * time.Second)
				go waiting.Write(large[sentBeforePause:])
				synctest.Wait()
				go c.Write(large)
				readReply(t, c)
			})
		}
	}
}

func TestOneApplicationCannotTakeTheWholeBudget(t *testing.T) {
	handle := func(c *Call) {
		if c.Header.ClientID == "n" {
			answer(c)
		}
	}
	inBubble(t, Options{RequestBytes: 4 << 20, CountAllocated: true}, handle, func(t *testing.T, _ *Server, dial func() net.Conn) {
		for range 50 {
			go dial().Write(produce(1, 200<<10))
		}
		synctest.Wait()
		c := dial()
		for _, size := range []int{10, 50 << 10, 200 << 10} {
			go c.Write(ofNeighbour(produce(1, size)))
			readReply(t, c)
		}
	})
}

func TestUnreadRepliesHaveACommonLimit(t *testing.T) {
	const size, limit = 4 << 20, 16 << 20
	handle := replyWith(size, new(atomic.Int64))
	inBubble(t, Options{ReplyBytes: limit}, handle, func(t *testing.T, s *Server, dial func() net.Conn) {
		for range 10 {
			dial().Write(append(request(apikey.Metadata, 1, 1), request(apikey.Metadata, 1, 2)...))
			synctest.Wait()
		}
		c := dial()
		c.Write(ofNeighbour(request(apikey.Metadata, 1, 1)))
		readReply(t, c)
		synctest.Wait()
		if bytes, last := s.UnreadReplies(); bytes != limit+size || !last.SeenAt.IsZero() {
			t.Errorf("%d bytes are unread, and %v was closed", bytes, last)
		}
		time.Sleep(2 * time.Minute)
		if bytes, last := s.UnreadReplies(); bytes > limit || last.Owner.Client != "c" {
			t.Errorf("later %d bytes are unread, and %v was closed", bytes, last)
		}
		s.Close()
		if bytes, _ := s.UnreadReplies(); bytes != 0 {
			t.Errorf("%d bytes remain", bytes)
		}
	})
}

func TestStalledReaderIsNamedBelowTheLimit(t *testing.T) {
	for _, x := range []struct {
		connections int
		bytes       int64
		want        string
	}{{1, 1 << 20, ""}, {1, 15 << 20, "asleep"}, {40, 8 << 10, "asleep"}, {1000, 0, ""}} {
		u, c := &unreadReplies{}, &Conn{}
		u.setLimit(16 << 20)
		u.bytes.Store(int64(x.connections) * x.bytes)
		c.unreadOwner.Store(&fair.Owner{Client: "asleep"})
		closed := u.toClose(slices.Repeat([]stalledConn{{c, x.bytes}}, x.connections))
		if len(closed) > 0 || u.last.Owner.Client != x.want {
			t.Errorf("%+v: %d connections are closed and %q is named, want none closed", x, len(closed), u.last.Owner.Client)
		}
	}
}

// replyWith returns a handler that answers with so many bytes, and counts its calls.
func replyWith(bytes int, calls *atomic.Int64) HandlerFunc {
	return func(c *Call) {
		calls.Add(1)
		reply := make([]byte, bytes)
		binary.BigEndian.PutUint32(reply, uint32(bytes-4))
		c.ReplyWithoutCopy(reply, nil)
	}
}

func TestRepliesAreNotComputedFarAheadOfTheirClient(t *testing.T) {
	const requests = 20
	var calls atomic.Int64
	atOnce := replyWith(4<<20, &calls)
	for name, handle := range map[string]HandlerFunc{"at once": atOnce, "later": func(c *Call) { time.AfterFunc(time.Second, func() { atOnce(c) }) }} {
		calls.Store(0)
		inBubble(t, Options{}, handle, func(t *testing.T, _ *Server, dial func() net.Conn) {
			c := dial()
			c.Write(slices.Repeat(request(apikey.Metadata, 1, 1), requests))
			time.Sleep(time.Minute)
			if n := calls.Load(); n != 1 {
				t.Errorf("answered %s: %d requests were handled before a reply was read, want 1", name, n)
			}
			for range requests {
				readReply(t, c)
			}
		})
	}
}

// The reply to the first request stalls while the second request, which has its budget, is still arriving.
func TestRequestWithBudgetDoesNotWaitForUnreadReplies(t *testing.T) {
	var calls atomic.Int64
	handle := func(c *Call) { time.AfterFunc(time.Second, func() { replyWith(4<<20, &calls)(c) }) }
	inBubble(t, Options{RequestBytes: 1 << 20}, handle, func(t *testing.T, _ *Server, dial func() net.Conn) {
		c, large := dial(), produce(2, 90<<10)
		for _, part := range [][]byte{append(produce(1, 10), large[:1000]...), large[1000:]} {
			c.Write(part)
			time.Sleep(2 * time.Second)
		}
		if n := calls.Load(); n != 2 {
			t.Errorf("%d requests were handled, want 2", n)
		}
	})
}

func TestLargeRepliesAreBuiltInTurns(t *testing.T) {
	const size, limit, buildTime = 4 << 20, 16 << 20, 100 * time.Millisecond
	var turns *fair.Turns
	var built atomic.Int64
	handle := func(c *Call) {
		c.AwaitTurn(turns)
		if c.Header.CorrelationID != 0 { // otherwise the call waits for a sick peer
			time.AfterFunc(buildTime, func() { replyWith(size, &built)(c) })
		}
	}
	inBubble(t, Options{ReplyBytes: limit}, handle, func(t *testing.T, _ *Server, dial func() net.Conn) {
		turns = fair.NewTurns(1)
		wantBuilt := func(after time.Duration, want int64) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if n := built.Load(); n != want {
				t.Fatalf("%d replies were built, want %d", n, want)
			}
		}
		for i := range int32(20) {
			dial().Write(request(apikey.Metadata, 1, i))
			synctest.Wait()
		}
		wantBuilt(maxTurn+2*buildTime, 2)
		wantBuilt(20*buildTime, limit/size+1) // nobody reads them
		c := dial()
		c.Write(ofNeighbour(request(apikey.Metadata, 1, 1)))
		wantBuilt(buildTime, limit/size+2)
		readReply(t, c)
	})
}
