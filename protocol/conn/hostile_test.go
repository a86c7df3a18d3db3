package conn

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

var echo = HandlerFunc(func(c *Call) {
	if _, err := c.Request(); err != nil {
		c.Close(err)
		return
	}
	answer(c)
})

// Each of these frames closes the connection on which it arrives. Other connections are not affected.
//
// This test covers the class of Kafka's CVE-2026-111115: the number of tags in a request header uses up the memory
// before the login.
func TestHostileFrames(t *testing.T) {
	size := func(n uint32, rest string) string { return string(binary.BigEndian.AppendUint32(nil, n)) + rest }
	header := func(s string) string { return size(uint32(len(s)), s) }
	cases := map[string]string{
		"size 0":                       size(0, ""),
		"size -1":                      size(1<<32-1, "xxxxxxxxxxxx"),
		"size 2^31-1":                  size(1<<31-1, "\x00\x03\x00\x01\x00\x00\x00\x01"),
		"size of header less one":      size(7, "\x00\x03\x00\x01\x00\x00\x00"),
		"size above the limit":         size(1<<20+1, "\x00\x03\x00\x01\x00\x00\x00\x01"),
		"http":                         "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"tls":                          "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03aaaaaaaaaa",
		"unknown key":                  header("\x7f\xff\x00\x00\x00\x00\x00\x01\xff\xff"),
		"negative key":                 header("\xff\xff\x00\x00\x00\x00\x00\x01\xff\xff"),
		"unknown version":              header("\x00\x03\x00\x63\x00\x00\x00\x01\xff\xff"),
		"negative version":             header("\x00\x03\xff\xff\x00\x00\x00\x01\xff\xff"),
		"client id longer than all":    header("\x00\x03\x00\x01\x00\x00\x00\x01\x7f\xff"),
		"client id of length -2":       header("\x00\x03\x00\x01\x00\x00\x00\x01\xff\xfe"),
		"tag bomb in the header":       header("\x00\x03\x00\x0c\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\x0f" + strings.Repeat("\x00", 1000)),
		"array of 2^31-1 topics":       header("\x00\x03\x00\x01\x00\x00\x00\x01\xff\xff\x7f\xff\xff\xff"),
		"tag bomb in the body":         header("\x00\x03\x00\x0c\x00\x00\x00\x01\xff\xff\x00\x00\x01\x00\xff\xff\xff\xff\x0f" + strings.Repeat("\x00", 1000)),
		"overlong varint":              header("\x00\x03\x00\x0c\x00\x00\x00\x01\xff\xff\x80\x80\x80\x80\x80\x80\x80\x01"),
		"produce, topics beyond frame": header("\x00\x00\x00\x03\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\x00\x00\x00\x01\x00\x00\xff\xff"),
	}
	_, dial := serve(t, echo, ListenerOptions{MaxFrame: 1 << 20}, Options{})
	good := dial()
	for name, raw := range cases {
		t.Run(name, func(t *testing.T) {
			bad := dial()
			bad.Write([]byte(raw))
			mustBeClosed(t, bad)
			good.Write(request(apikey.Metadata, 1, 1, 0, 0, 0, 0))
			readReply(t, good)
		})
	}
}

// Requests before an invalid or incomplete frame are answered.
func TestRequestsBeforeAnInvalidFrameAreAnswered(t *testing.T) {
	good := request(apikey.Metadata, 1, 1)
	for name, bad := range map[string]string{
		"size 0":          "\x00\x00\x00\x00",
		"size -1":         "\xff\xff\xff\xff",
		"unknown key":     "\x00\x00\x00\x0a\x7f\xff\x00\x00\x00\x00\x00\x02\xff\xff",
		"unknown version": "\x00\x00\x00\x0a\x00\x03\x00\x63\x00\x00\x00\x02\xff\xff",
		"half a size":     "\x00\x00",
		"half a header":   "\x00\x00\x00\x0a\x00\x03\x00\x01",
		"half a body":     "\x00\x00\x10\x00\x00\x03\x00\x01\x00\x00\x00\x02\xff\xff",
	} {
		t.Run(name, func(t *testing.T) {
			_, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{})
			c := dial()
			c.Write(append(good, bad...))
			c.(*net.TCPConn).CloseWrite()
			if got, _ := readReply(t, c); got != 1 {
				t.Fatalf("reply %d", got)
			}
			mustBeClosed(t, c)
		})
	}
}

// An invalid frame closes the connection only after the replies to earlier requests. If one of these
// requests is held, it is notified, as if a valid request had arrived.
func TestInvalidFrameNotifiesWaitingCalls(t *testing.T) {
	calls, events := make(chan *Call, 2), make(chan Event, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		if c.Header.Key == apikey.Fetch {
			c.Notify(func(e Event) { events <- e })
		}
		calls <- c
	}), ListenerOptions{}, Options{})
	c := dial()
	c.Write(append(append(produce(1, 10), request(apikey.Fetch, 4, 2)...), 0xff, 0xff, 0xff, 0xff))
	first, held := <-calls, <-calls
	if e := <-events; e != NextRequest {
		t.Fatalf("event %v", e)
	}
	answer(held)
	answer(first)
	readReply(t, c)
	readReply(t, c)
	mustBeClosed(t, c)
}

// If a client closes its sending half in the middle of a request, it still gets the replies to its
// earlier requests.
func TestConnectionHalfClosedWithinARequest(t *testing.T) {
	calls := make(chan *Call, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{}, Options{})
	c := dial()
	c.Write(append(produce(1, 10), 0, 0))
	c.(*net.TCPConn).CloseWrite()
	call, told := <-calls, make(chan Event, 1)
	call.Notify(func(e Event) { told <- e }) // is called when the reader has seen the end of the input
	<-told
	answer(call)
	readReply(t, c)
	mustBeClosed(t, c)
}

// The size that a request announces causes no allocation until the bytes arrive.
func TestClaimedLengthsCostNothing(t *testing.T) {
	_, dial := serve(t, echo, ListenerOptions{}, Options{})
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	const n = 50
	for range n {
		c := dial()
		// Each connection announces a Produce request of 100 MiB. Produce requests use pooled memory.
		c.Write([]byte("\x06\x3f\xff\xff\x00\x00\x00\x03\x00\x00\x00\x01\xff\xff"))
	}
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == n })
	runtime.GC()
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > n*(firstGrant*2+16<<10) {
		t.Fatalf("%d connections that announced 100 MiB each hold %d KiB", n, grown>>10)
	}
}

// If a connection has sent a request of some size before, the buffer for its next request of up to
// this size is allocated early, before the bytes arrive. For a larger request, memory is allocated
// only as bytes arrive. maxEarly limits the total size of all buffers that are allocated early.
func TestMemoryForAnnouncedRequestsIsBounded(t *testing.T) {
	s, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{})
	const size, n = 8 << 20, maxEarly/(8<<20) + 5
	announce := func(c net.Conn, size uint32) {
		c.Write(append(binary.BigEndian.AppendUint32(nil, size), "\x00\x00\x00\x03\x00\x00\x00\x01\xff\xff"...))
	}
	whole := produce(1, size-11)
	var conns []net.Conn
	for range n {
		c := dial()
		c.Write(whole)
		readReply(t, c)
		conns = append(conns, c)
	}
	if b := s.early.Load(); b != 0 {
		t.Fatalf("%d bytes are allocated early, but no request is being received", b)
	}
	announce(conns[0], size+1)
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == 1 })
	if b := s.early.Load(); b != 0 {
		t.Fatalf("%d bytes are allocated early for a frame larger than any before", b)
	}
	for _, c := range conns[1:] {
		announce(c, size)
	}
	waitUntil(t, func() bool { return countGoroutinesIn("readFull") == n })
	if b := s.early.Load(); b != maxEarly {
		t.Fatalf("%d bytes are allocated early, not %d", b, maxEarly)
	}
	for _, c := range conns {
		c.Close()
	}
	waitUntil(t, func() bool { return s.early.Load() == 0 })
}

func countGoroutinesIn(f string) int { return countStacks("conn.(*Conn)." + f + "(") }

func countStacks(with string) int {
	buf := make([]byte, 4<<20)
	return strings.Count(string(buf[:runtime.Stack(buf, true)]), with)
}

func waitUntil(t *testing.T, f func() bool) {
	t.Helper()
	for i := 0; !f(); i++ {
		if i == 6000 {
			t.Fatal("never happened")
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	s, dial := serve(t, echo, ListenerOptions{}, Options{})
	silent, used, half := dial(), dial(), dial()
	used.Write(request(apikey.Metadata, 1, 1, 0, 0, 0, 0))
	readReply(t, used)
	half.Write([]byte{0, 0, 1})
	waitUntil(t, func() bool { return countGoroutinesIn("nextCall") == 3 })
	s.checkConns()
	if n := s.Counters().Open.Load(); n != 3 {
		t.Fatalf("%d of 3 new connections are open", n)
	}
	waitUntil(t, func() bool { // repeat, because the server may receive the bytes of `half` only now
		s.mu.Lock()
		for c := range s.conns {
			c.act.last.Add(-int64(defaultIdle + time.Second))
		}
		s.mu.Unlock()
		s.checkConns()
		return s.Counters().Open.Load() == 0
	})
	for _, c := range []net.Conn{silent, used, half} {
		mustBeClosed(t, c)
	}
}

// Slow connections are served like others until there are too many of them. Then the connections that
// have been slow for the longest time are closed.
func TestSlowConnections(t *testing.T) {
	s, dial := serve(t, HandlerFunc(answer), ListenerOptions{}, Options{MaxSlow: 3, MaxSlowBytes: 3 * firstGrant / 2})
	small, large := request(apikey.Metadata, 1, 1, 0, 0, 0, 0), produce(1, 2*firstGrant)
	var conns []net.Conn
	begin := func(sent []byte) { // opens a connection whose request is already slow
		c := dial()
		c.Write(sent)
		conns = append(conns, c)
		waitUntil(t, func() bool {
			return s.Counters().Open.Load() == int64(len(conns)) && countGoroutinesIn("nextCall") == len(conns) &&
				(len(sent) < 1000 || countGoroutinesIn("readFull") > 0)
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		for open := range s.conns {
			if open.nc.RemoteAddr().String() == c.LocalAddr().String() {
				open.act.due.Store(int64(len(conns)))
			}
		}
	}
	begin(nil)
	begin(small[:9])
	begin(large[:1000])
	s.checkConns()
	conns[0].Write(small)
	conns[1].Write(small[9:])
	conns[2].Write(large[1000:])
	for _, c := range conns {
		readReply(t, c)
	}

	begin(nil)
	begin(nil)
	begin(nil)
	begin(nil)
	s.checkConns()
	mustBeClosed(t, conns[3])
	for _, c := range append(conns[:3:3], conns[4:]...) {
		mustServe(t, c)
	}
}

// If slow connections hold too much memory, only slow connections that hold memory are closed.
func TestMemoryOfSlowConnections(t *testing.T) {
	s := NewServer(Options{MaxSlow: 10, MaxSlowBytes: 100})
	silent, first, second := slowConn{&Conn{}, 1, 0}, slowConn{&Conn{}, 2, 60}, slowConn{&Conn{}, 3, 60}
	if got := s.tooManySlow([]slowConn{second, first, silent}); len(got) != 1 || got[0] != first.Conn {
		t.Errorf("%d are closed, or not the one that has been slow the longest", len(got))
	}
	if got := s.tooManySlow([]slowConn{second, silent}); got != nil {
		t.Errorf("%d are closed within the limits", len(got))
	}
}

func TestHeldCallIsNotIdle(t *testing.T) {
	calls := make(chan *Call, 1)
	s, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{}, Options{})
	c := dial()
	c.Write(request(apikey.Fetch, 4, 1))
	held := <-calls
	held.Conn.act.last.Add(-int64(defaultIdle + time.Second))
	s.checkConns()
	answer(held)
	readReply(t, c)
}

// A client that sends requests and reads no replies causes a limited amount of work.
func TestPipeliningWithoutReading(t *testing.T) {
	var handled atomic.Int64
	reply := make([]byte, 64<<10)
	s, dial := serve(t, HandlerFunc(func(c *Call) {
		handled.Add(1)
		large(c, reply)
	}), ListenerOptions{Idle: 300 * time.Millisecond}, Options{})
	c := dial()
	go func() {
		one := request(apikey.Metadata, 1, 1, 0, 0, 0, 0)
		for range 100_000 {
			if _, err := c.Write(one); err != nil {
				return
			}
		}
	}()
	waitUntil(t, func() bool { return s.Counters().Accepted.Load() == 1 && s.Counters().Open.Load() == 0 }) // the connection is closed because the client reads nothing
	if n := handled.Load(); n > 2000 {
		t.Fatalf("%d requests were handled for a client that reads nothing", n)
	}
}

// large() sends a reply with the given body.
func large(c *Call, body []byte) {
	head := append(emptyReply(c.Header.CorrelationID), body...)
	binary.BigEndian.PutUint32(head, uint32(len(head)-4))
	c.ReplyRegions(head, nil)
}

// The reader stops when maxQueuedCalls calls wait for their reply.
func TestUnansweredCallsAreBounded(t *testing.T) {
	var handled atomic.Int64
	_, dial := serve(t, HandlerFunc(func(*Call) { handled.Add(1) }), ListenerOptions{}, Options{})
	var all []byte
	for i := range int32(2 * maxQueuedCalls) {
		all = append(all, commit(i)...)
	}
	dial().Write(all)
	waitUntil(t, func() bool { return countGoroutinesIn("waitForChange") == 1 })
	if n := handled.Load(); n != maxQueuedCalls {
		t.Fatalf("%d requests were handled", n)
	}
}

// The reader stops when the replies that another node has not read add up to maxQueuedBytes.
func TestUnreadRepliesAreBounded(t *testing.T) {
	const size = 1 << 20
	calls, answered, over := make(chan *Call), make(chan struct{}), make(chan struct{})
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		select {
		case calls <- c:
		case <-over:
		}
	}), ListenerOptions{SendBuffer: 4096}, Options{})
	c := dial()
	c.(*net.TCPConn).SetReadBuffer(4096)
	var n atomic.Int64
	go func() { // sends the requests one after the other, and answers each of them
		defer close(answered)
		for i := range int32(2 * maxQueuedCalls) {
			c.Write(commit(i))
			select {
			case call := <-calls:
				// Answer the call only when the reader waits for data. If the call were answered earlier, the reader
				// itself would write the reply, and would block.
				for countStacks("conn.(*rawReader).read(")+countStacks("net.(*conn).Read(") == 0 { // the first is Linux's
					time.Sleep(100 * time.Microsecond)
				}
				call.Exempt = true
				large(call, make([]byte, size))
				n.Add(1)
			case <-over:
				return
			}
		}
	}()
	waitUntil(t, func() bool { return countGoroutinesIn("waitForChange") == 1 })
	if n := n.Load(); n < maxQueuedBytes/size || n > maxQueuedBytes/size+20 {
		t.Errorf("%d requests were handled", n)
	}
	close(over)
	<-answered
}

// Large requests wait for the budget; small ones do not.
func TestBudget(t *testing.T) {
	calls := make(chan *Call, 10)
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		if c.Header.Key == apikey.Produce {
			calls <- c
			return
		}
		answer(c)
	}), ListenerOptions{}, Options{RequestBytes: 100 << 10})
	a, b, small := dial(), dial(), dial()
	a.Write(produce(1, 90<<10))
	first := <-calls
	b.Write(produce(2, 90<<10))
	small.Write(request(apikey.Metadata, 1, 1, 0, 0, 0, 0))
	readReply(t, small)
	select {
	case <-calls:
		t.Fatal("more than the budget was read")
	default:
	}
	answer(first)
	answer(<-calls)
	readReply(t, a)
	readReply(t, b)
	a.Write(produce(3, 1<<20)) // larger than the budget: it is served when no other request uses the budget
	answer(<-calls)
	readReply(t, a)
}

// This test covers the class of Kafka's CVE-2022-34917: a large request uses up the memory before the login.
func TestFramesBeforeAuthentication(t *testing.T) {
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		c.Conn.SetAuthenticated()
		answer(c)
	}), ListenerOptions{MaxFrameUnauthenticated: 1000}, Options{})
	c := dial()
	c.Write(produce(1, 2000))
	mustBeClosed(t, c)
	c = dial()
	c.Write(produce(1, 900))
	readReply(t, c)
	c.Write(produce(2, 2000))
	readReply(t, c)
}

// An incomplete request is not handled, and its memory is released.
func TestTornRequests(t *testing.T) {
	s, dial := serve(t, HandlerFunc(func(c *Call) { t.Error("handled"); answer(c) }), ListenerOptions{}, Options{})
	whole := produce(1, 100<<10)
	for _, n := range []int{1, 3, 4, 5, 11, 12, 600, 5000, firstGrant + 10, len(whole) - 1} {
		c := dial()
		c.Write(whole[:n])
		c.Close()
	}
	waitUntil(t, func() bool { return s.Counters().Accepted.Load() == 10 && s.Counters().Open.Load() == 0 })
}

func TestIdleConnectionsAreSmall(t *testing.T) {
	_, dial := serve(t, echo, ListenerOptions{}, Options{})
	memory := func() int64 {
		runtime.GC()
		runtime.GC() // needed because the first garbage collection only shrinks stacks
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc + m.StackInuse) // signed, because the memory of earlier tests may be freed meanwhile
	}
	const n = 400
	before := memory()
	for range n { // the measured memory includes the client's side of the connection
		c := dial()
		c.Write(request(apikey.Metadata, 1, 1, 0, 0, 0, 0))
		readReply(t, c)
	}
	if each := (memory() - before) / n; each > 20<<10 {
		t.Fatalf("%d bytes a connection", each)
	} else {
		t.Logf("%d bytes a connection, both ends", each)
	}
}

func TestPipeIsBounded(t *testing.T) {
	l, dial := Pipe()
	defer l.Close()
	go func() {
		c, err := l.Accept()
		if err == nil {
			io.Copy(c, c)
			c.Close()
		}
	}()
	c, err := dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
	n, err := c.Write(make([]byte, 4*pipeBuffer)) // the peer does not read
	if err == nil || n > 3*pipeBuffer {
		t.Fatalf("wrote %d, %v", n, err)
	}
	c.SetDeadline(time.Time{})
	if _, err := io.ReadFull(c, make([]byte, n)); err != nil {
		t.Fatal(err)
	}
	c.SetReadDeadline(time.Unix(1, 0))
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Fatal("read past its deadline")
	}
	c.Close()
	if _, err := c.Write([]byte{1}); err == nil {
		t.Fatal("wrote to a closed pipe")
	}
}

// A client that is too old is logged once per minute. The log line contains the client's id and
// software, and says how to solve the problem.
func TestLogOfUnsupportedClients(t *testing.T) {
	core, logged := observer.New(zap.WarnLevel)
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		if c.Header.Key == apikey.ApiVersions {
			c.Conn.SetSoftware("old-client", "0.9")
			answer(c)
			return
		}
		c.Close(fmt.Errorf("%w: for a test", ErrNotServed))
	}), ListenerOptions{}, Options{Logger: zap.New(core)})
	for _, last := range [][]byte{request(apikey.Fetch, 2, 2), request(apikey.Fetch, 2, 2), request(apikey.Fetch, 2, 2)} {
		c := dial()
		c.Write(append(request(apikey.ApiVersions, 0, 1), last...))
		readReply(t, c)
		mustBeClosed(t, c)
		waitUntil(t, func() bool { return logged.Len() > 0 }) // the line is logged after the connection was closed
	}
	if logged.Len() != 1 {
		t.Fatalf("%d lines for one client: %v", logged.Len(), logged.All())
	}
	fields := logged.All()[0].ContextMap()
	for name, want := range map[string]string{"client_id": "c", "software": "old-client 0.9", "request": "Fetch", "served": "4 to 18",
		"fix": "the client is too old: update its library to one for Kafka 2.1 or later"} {
		if fields[name] != want {
			t.Errorf("%s is %v, want %s", name, fields[name], want)
		}
	}

	var l LogLimit
	now := time.Now()
	for i := range maxLogged {
		l.Due(strconv.Itoa(i), now)
	}
	if l.Due("another", now) || l.Due("1", now) || !l.Due("1", now.Add(logInterval)) || len(l.last) != 1 {
		t.Errorf("%d clients are remembered", len(l.last))
	}
}
