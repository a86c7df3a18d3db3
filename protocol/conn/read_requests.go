package conn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"net"
	"runtime"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// Sizes of read buffers. The buffer of an idle connection has peekSmall bytes. It grows to peekLarge
// bytes if the client sends larger frames, so that one read is enough for a frame of this size.
//
// A frame that is larger than peekLarge gets its own buffer. This buffer has firstGrant bytes at first
// and grows when it is full, so that a client cannot make the server allocate memory by announcing a
// large frame. Growing copies the data. To avoid these copies, the whole buffer is allocated at once
// if the connection has already sent a frame of that size. All buffers that are allocated in this way
// have together at most maxEarly bytes.
const (
	peekSmall  = 512
	peekLarge  = 4096
	firstGrant = 64 << 10
	nextGrant  = 1 << 20
	maxEarly   = 64 << 20
	minFrame   = 8 // api key, version, correlation id
)

// Errors that end a connection.
var (
	ErrFrameSize = errors.New("request size is out of bounds")
	ErrSlow      = refusal.SlowSender.Wrap(errors.New("too many connections are slow to send a request"))
	ErrBlocking  = refusal.SlowSender.Wrap(errors.New("peer does not send the rest of a request, and other requests wait for its memory"))
	ErrIdle      = refusal.Idle.Wrap(errors.New("connection was idle for too long"))
	ErrStalled   = refusal.SlowReader.Wrap(errors.New("peer does not read its replies"))
)

// input is the read side of a connection. Only the reader uses it.
type input struct {
	buf  []byte // allocated by the first read
	r, w int    // buf[r:w] was received and not used yet
	raw  rawReader
	// reads counts the reads from the connection. It wraps.
	reads uint32
	// largest is the size of the largest frame received, rounded up. Frames above Server.maxEarlyFrame do not count.
	largest int
	// answersLater is true if the handler of the last request has returned without a reply.
	answersLater bool
	known        knownOwner
}

// nextCall reads a frame and parses its header.
func (c *Conn) nextCall() (*Call, error) {
	if c.login != nil && c.login.withoutRequests {
		return c.nextMessage()
	}
	readSize := (*Conn).frameSize
	if c.in.answersLater {
		readSize = (*Conn).frameSizeOnLargeStack
	}
	size, err := readSize(c)
	if err != nil {
		return nil, err
	}
	call := &Call{Listener: c.ln.name, Conn: c}
	raw, err := c.readFrame(call, int(size))
	if err != nil {
		call.releaseRequest(c.srv.budget)
		return nil, err
	}
	call.Received = time.Now()
	c.act.complete(call.Received)
	c.srv.counters.Requests.Add(1)
	c.srv.counters.BytesIn.Add(int64(size) + 4)
	// c.header keeps the client id. A new string is allocated only when the client id changes.
	formerID := c.header.ClientID
	if call.Body, err = c.header.Parse(raw); err != nil {
		call.releaseRequest(c.srv.budget)
		return nil, err
	}
	if c.header.ClientID != formerID {
		c.Usage.SetClientID(c.header.ClientID)
	}
	call.Header, call.bodySize, call.owner = c.header, len(call.Body), c.owner()
	e, _ := apikey.Lookup(call.Header.Key)
	call.class = e.Class
	return call, nil
}

// frameSize reads the size of the next frame. It also reads the first minFrame bytes of the frame into
// the buffer.
func (c *Conn) frameSize() (int32, error) {
	in := &c.in
	if err := c.fillBuffer(4); err != nil {
		return 0, err
	}
	size := int32(binary.BigEndian.Uint32(in.buf[in.r:]))
	if size < minFrame || size > c.maxFrame() {
		reason, hint := explainFrameSize(in.buf[in.r:in.w])
		return 0, reason.Wrap(fmt.Errorf("%w: %d, at most %d%s", ErrFrameSize, size, c.maxFrame(), hint))
	}
	if err := c.fillBuffer(4 + minFrame); err != nil {
		return 0, err
	}
	in.r += 4
	return size, nil
}

// frameSizeOnLargeStack is frameSize for a client that waits for a reply, and will then send its next request at once.
// Each garbage collection halves a stack of which less than a quarter is in use. A handler needs 8 KiB, so thousands
// of waiting consumers would have their stacks copied twice for each collection.
//
//go:noinline
func (c *Conn) frameSizeOnLargeStack() (int32, error) {
	var quarter [1024]byte // with the frames around it
	size, err := c.frameSize()
	runtime.KeepAlive(&quarter)
	return size, err
}

// readFrame reads a frame of the given size, in bytes. The memory of a Produce request comes from the
// buffer pool, because it is large and not used after the request. Handlers may keep parts of all
// other types of requests, so the memory of these types is garbage-collected.
func (c *Conn) readFrame(call *Call, size int) (raw []byte, err error) {
	in := &c.in
	pooled := apikey.Key(binary.BigEndian.Uint16(in.buf[in.r:])) == apikey.Produce
	if size+4 <= peekLarge && size+4 > len(in.buf) {
		in.grow()
	}
	if size <= len(in.buf) {
		if err := c.fillBuffer(size); err != nil {
			return nil, err
		}
		raw = call.memory(size, pooled)
		copy(raw, in.buf[in.r:])
		in.r += size
		return raw, nil
	}
	return c.readLargeFrame(call, size, pooled)
}

// readLargeFrame reads a frame that is larger than the connection's buffer.
func (c *Conn) readLargeFrame(call *Call, size int, pooled bool) ([]byte, error) {
	call.owner = c.owner()
	if c.srv.budget != nil && !c.awaitTurnToRead(call.owner) {
		return nil, errClosing
	}
	in := &c.in
	grant := min(size, firstGrant)
	if size <= in.largest && c.srv.allocateEarly(size) {
		defer c.srv.early.Add(-int64(size))
		grant = size
	}
	covered := size // the part of the frame for which the budget was asked
	if c.srv.countAllocated {
		covered = grant
	}
	if err := c.claim(call, covered); err != nil {
		return nil, err
	}
	c.act.expectLarge(size)
	raw := call.memory(grant, pooled)
	n := copy(raw, in.buf[in.r:in.w])
	in.r += n
	for {
		c.act.held.Store(max(int64(len(raw)), call.claimed.Size()))
		if err := c.readFull(raw[n:]); err != nil {
			return nil, err
		}
		if n = len(raw); n == size {
			in.record(size, c.srv.maxEarlyFrame())
			return raw, nil
		}
		grown := grownSize(n, size)
		if grown > covered {
			if err := c.srv.budget.extend(c.srv.ctx, call, int64(grown-covered), c.beginBudgetWait); err != nil {
				return nil, err
			}
			covered = grown
		}
		if c.act.due.Load() == 0 { // the reader has waited for the budget
			c.act.expectLarge(size - n)
		}
		raw = call.growMemory(raw, grown, pooled)
	}
}

// grownSize returns the next size of the buffer for a frame, after `received` bytes have filled it. The result
// is at most nextGrant or twice the received bytes. It is the frame's size divided by a power of two. So
// the last buffer replaces one of half its size, and never one that is almost as large.
func grownSize(received, frameSize int) int {
	size := frameSize
	for size > max(nextGrant, 2*received) {
		size = (size + 1) / 2
	}
	return size
}

// allocateEarly reports whether the buffer for a frame of n bytes may be allocated before
// the frame has arrived.
func (s *Server) allocateEarly(n int) bool {
	if s.early.Add(int64(n)) <= maxEarly {
		return true
	}
	s.early.Add(-int64(n))
	return false
}

// maxEarlyFrame returns the size of the largest frame whose buffer may be allocated early, in bytes. Such a frame takes
// the budget before it arrives, so one client that stops sending must leave most of the budget to the others.
func (s *Server) maxEarlyFrame() int {
	if s.budget == nil {
		return maxEarly
	}
	return int(min(max(s.budget.limit.Load()/4, 1<<maxClass), maxEarly))
}

// record is called after a frame of the given size, in bytes, was received. It updates in.largest.
func (in *input) record(size, maxEarlyFrame int) {
	if size <= maxEarlyFrame {
		in.largest = max(in.largest, min(1<<bits.Len(uint(size-1)), maxEarlyFrame))
	}
}

// claim reserves a part of the memory budget for a buffer of the given size. If the budget is
// exhausted, claim waits until other requests release memory. This can take long, because some of
// these requests may not have arrived completely. The reader therefore sends the pending replies
// before it waits.
func (c *Conn) claim(call *Call, size int) error {
	return c.srv.budget.acquire(c.srv.ctx, call, int64(size), c.beginBudgetWait)
}

// beginBudgetWait is called before the reader waits for the memory budget. Meanwhile the connection does not count as slow.
func (c *Conn) beginBudgetWait() {
	c.act.due.Store(0)
	c.act.keepsUntil.Store(0)
	if c.srv.budget.beginWait(sinceEpoch(time.Now())) {
		c.srv.checkNow()
	}
	c.Yield()
}

// memory returns a new buffer of n bytes for the frame.
func (c *Call) memory(n int, pooled bool) []byte {
	if !pooled {
		return make([]byte, n)
	}
	c.frame = takeBlock(n)
	return c.frame.mem
}

// growMemory allocates a buffer of n bytes for the frame, and copies the content of the old buffer
// into it.
func (c *Call) growMemory(old []byte, n int, pooled bool) []byte {
	before := c.frame
	grown := c.memory(n, pooled)
	copy(grown, old)
	before.free()
	return grown
}

// grow replaces the buffer by a buffer of peekLarge bytes.
func (in *input) grow() {
	big := make([]byte, peekLarge)
	in.w = copy(big, in.buf[in.r:in.w])
	in.buf, in.r = big, 0
}

// fillBuffer waits until the buffer contains at least n bytes that were not used yet. n must not be
// larger than the buffer.
func (c *Conn) fillBuffer(n int) error {
	in := &c.in
	if in.w-in.r >= n {
		return nil
	}
	if in.buf == nil {
		in.buf = make([]byte, peekSmall)
	}
	switch {
	case in.r == 0:
	case in.w == len(in.buf) && in.w > in.r && in.w < peekLarge:
		in.grow() // small frames have filled the buffer: a larger buffer receives more frames per read
	default:
		in.w = copy(in.buf, in.buf[in.r:in.w])
		in.r = 0
	}
	for in.w < n {
		if in.w > 0 && c.act.due.Load() == 0 {
			c.act.expect(n)
		}
		m, err := c.read(in.buf[in.w:])
		in.w += m
		if err != nil && in.w < n {
			return midFrame(err, in.w)
		}
		if in.w < n {
			c.act.received()
		}
	}
	return nil
}

// readFull reads until p is full.
func (c *Conn) readFull(p []byte) error {
	for n := 0; n < len(p); {
		m, err := c.read(p[n:])
		n += m
		if err != nil && n < len(p) {
			return midFrame(err, 1)
		}
		c.act.receivedLarge(m)
	}
	return nil
}

// read reads data from the connection into p. Before it waits for data, it sends the pending replies.
func (c *Conn) read(p []byte) (int, error) {
	c.Yield()
	c.in.reads++
	if c.raw != nil && c.tls == nil && len(p) <= peekLarge {
		return c.in.raw.read(c.raw, p)
	}
	return c.nc.Read(p)
}

// midFrame replaces io.EOF by io.ErrUnexpectedEOF if a part of a frame was already received.
func midFrame(err error, have int) error {
	if have > 0 && errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// isInvalidFrame reports whether err is about a frame that cannot be a request.
func isInvalidFrame(err error) bool {
	for _, e := range []error{ErrFrameSize, frame.ErrMalformed, frame.ErrUnsupportedKey, frame.ErrUnsupportedVersion} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// isDisconnect reports whether err means only that the connection was closed.
func isDisconnect(err error) bool {
	for _, e := range []error{nil, io.EOF, io.ErrClosedPipe, net.ErrClosed, errClosing} {
		if errors.Is(err, e) {
			return true
		}
	}
	return neterr.Is(err, syscall.ECONNRESET) || neterr.Is(err, syscall.EPIPE)
}

// explainFrameSize finds the protocol of a frame with an invalid size, from its first four or more bytes.
func explainFrameSize(start []byte) (_ *refusal.Reason, hint string) {
	switch string(start[:4]) {
	case "GET ", "HEAD", "POST", "PUT ", "OPTI", "PRI ":
		return refusal.OtherProtocol, "; the client speaks HTTP: give it the port of the metrics, the console or the schema registry"
	}
	if string(start[:2]) == "\x16\x03" {
		return refusal.TLSUnexpected, "; the client speaks TLS: correct its security.protocol or its port"
	}
	if beginsRequest(start) {
		return refusal.TooLarge, ""
	}
	return refusal.OtherProtocol, ""
}

// beginsRequest reports whether some bytes look like a size and the first byte of an API key, which no text does.
func beginsRequest(start []byte) bool {
	return len(start) > 4 && int32(binary.BigEndian.Uint32(start)) >= minFrame && start[4] == 0
}
