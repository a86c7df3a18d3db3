package conn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Limits of a connection's queue. When one of these limits is reached, the reader stops reading
// requests. A client that does not read its replies can therefore not cause more and more work. Java
// clients have 5 requests in flight.
const (
	maxQueuedCalls = 256
	maxQueuedBytes = 64 << 20
)

// Conn is one accepted connection.
type Conn struct {
	// InTransaction is for handlers: the client has tried to add to a transaction, and has sent no commit since. Only the
	// goroutine of Handle may use it.
	InTransaction bool
	// Usage counts every request. Handlers add what only they know, such as the topics.
	Usage usage.Meter

	srv    *Server
	number uint32 // selects the counters for the requests of this connection
	ln     *listener
	nc     net.Conn
	raw    syscall.RawConn // the TCP connection, for sendfile; nil where sendfile does not exist
	// With TLS, nc and tls are the same TLS connection, and transport is the network connection that it
	// uses. Without TLS, tls and transport are nil.
	tls       *tls.Conn
	transport *tlsTransport
	tlsConfig *tls.Config // the result of Security.ServerTLS; nil after the handshake
	in        input
	out       output
	header    frame.Header // header of the last request; only the reader uses it
	// software is the name and version that the client has sent (KIP-511); nil before.
	software atomic.Pointer[[2]string]
	// sentAfter is the earliest time at which the next request can have been sent, in ns since epoch; see Arrival.
	sentAfter atomic.Int64
	login     *login      // nil on listeners without SASL
	trusted   bool        // see IsTrusted
	role      addressRole // only the reader changes it, with Server.mu
	// serveSwitched is set by Call.Switch; only the reader uses it.
	serveSwitched func(*SwitchedConn)
	// authenticated is always true on listeners without authentication.
	authenticated atomic.Bool
	loginDue      int64                               // when the connection becomes slow if it is not authenticated, in ns since epoch
	who           atomic.Pointer[principal.Principal] // nil: anonymous
	identity      atomic.Pointer[sasl.Identity]       // of the last login with SASL; nil before
	certificate   atomic.Pointer[clientCertificate]   // nil if the client has presented none
	isRevoked     atomic.Bool                         // the connection is being closed, and the reason is recorded
	hasJobs       atomic.Pointer[func() bool]         // see WatchJobs; nil without a share session
	sessionEnd    sessionEnd
	act           activity
	unread        atomic.Int64               // the bytes that unreadReplies counts for this connection
	unreadOwner   atomic.Pointer[fair.Owner] // of the last such reply
	muted         atomic.Bool                // while set, requests are not handled before the time mutedUntil; written only while mu is locked

	mu sync.Mutex
	// changed is signalled when a call is done, the queue has become shorter, or the
	// connection has ended.
	changed sync.Cond
	// queue has the calls whose replies are not written yet, in the order of the requests.
	queue []*Call
	// pending is the number of reply bytes in the queue.
	pending int
	// writing is true while a goroutine runs flush(). Only that goroutine removes calls from the queue.
	writing    bool
	mutedUntil time.Time
	// readerWillFlush is true while the reader is active. The reader writes all pending replies before it
	// blocks. Other goroutines that finish a call during this time therefore do not write the reply
	// themselves.
	readerWillFlush bool
	// waiting is true while the reader has a request that must wait for the calls in the queue.
	waiting bool
	// closing is true after a call was finished in a way that closes the connection. No more requests are
	// read.
	closing  bool
	draining bool // the server shuts down, or the client is revoked; no more requests are read
	// halfClosed is true when the client will send nothing more. The client may still read, so its
	// requests are answered, as in Kafka. When halfClosed is set, the functions that Call.Notify has
	// registered are called.
	halfClosed bool
	ended      bool
	onEnd      []func() // called once, when ended
}

// RemoteAddr returns the address of the client.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// LocalAddr returns the address that the client connected to.
func (c *Conn) LocalAddr() net.Addr { return c.nc.LocalAddr() }

// Principal returns the client that has authenticated on the connection, or Anonymous.
func (c *Conn) Principal() principal.Principal {
	if p := c.who.Load(); p != nil {
		return *p
	}
	return principal.Anonymous
}

// SetPrincipal records who has authenticated on the connection. Requests that are handled afterwards
// belong to this principal.
func (c *Conn) SetPrincipal(p principal.Principal) {
	c.who.Store(&p)
	c.Usage.SetUser(p.Name)
}

// SetAuthenticated ends the effect of ListenerOptions.MaxFrameUnauthenticated.
func (c *Conn) SetAuthenticated() { c.authenticated.Store(true) }

func (c *Conn) maxFrame() int32 {
	if c.authenticated.Load() {
		return c.ln.options.MaxFrame
	}
	return c.ln.options.MaxFrameUnauthenticated
}

// serve reads and handles requests until the connection ends.
func (c *Conn) serve() {
	defer c.srv.remove(c)
	err := c.handshake()
	if err == nil {
		err = c.readCalls()
	}
	if err == io.EOF || err == io.ErrUnexpectedEOF { // also in the middle of a frame
		c.endInput()
	}
	c.drain()
	c.end(err)
	c.setSessionEnd(time.Time{})
	c.Usage.Close(time.Now())
}

func (c *Conn) readCalls() error {
	for {
		c.awaitUnmute()
		call, err := c.nextCall()
		if err != nil {
			return c.rejectFrame(err)
		}
		if err := c.checkRole(call); err != nil {
			call.releaseRequest(c.srv.budget)
			return c.closeAfterReplies(err)
		}
		if !c.enqueue(call) {
			call.releaseRequest(c.srv.budget)
			return errClosing
		}
		c.handle(call)
		c.in.answersLater = !call.finished.Load()
		c.releaseBudget(call)
		if c.login != nil && c.login.hasFailed {
			return c.closeAfterReplies(errClosing)
		}
		if c.serveSwitched != nil {
			return c.runSwitched()
		}
	}
}

// rejectFrame returns the error with which reading ends. If err is about an invalid
// frame, the connection is closed after the replies to earlier requests, as in Kafka.
func (c *Conn) rejectFrame(err error) error {
	if !isInvalidFrame(err) {
		return err
	}
	return c.closeAfterReplies(err)
}

// CloseAfterReplies closes the connection when all requests have their replies, so that the client asks for metadata.
// Later requests are not handled. Only the goroutine of Handle may call it.
func (c *Conn) CloseAfterReplies() { _ = c.closeAfterReplies(errRedirected) }

var errRedirected = refusal.Redirected.Wrap(errors.New("the client's metadata is outdated"))

// closeAfterReplies closes the connection when all requests have their replies.
func (c *Conn) closeAfterReplies(err error) error {
	if call := (&Call{Listener: c.ln.name, Conn: c}); c.enqueue(call) {
		call.Header = c.header
		call.Close(err)
	}
	return errClosing
}

// releaseBudget gives the call's part of the memory budget back. It is called after Handle, as in
// Kafka, even if the call is not finished. The call may be waiting for another request, and this
// request can only be read if there is enough budget. A Produce keeps its part until its pooled memory
// is released, by ReleaseBody or at the end of the call.
func (c *Conn) releaseBudget(call *Call) {
	if call.Header.Key != apikey.Produce {
		c.srv.budget.release(call)
	}
}

// errClosing ends a connection without a log line. Any refusal is recorded already.
var errClosing = errors.New("closed by a request or by shutdown")

// enqueue waits until the call may be handled, and appends it to the queue. It returns false if the
// connection handles no more requests.
func (c *Conn) enqueue(call *Call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.takesRequests() && c.mustWait(call) {
		c.waitForChange(true)
	}
	if call.claimed.Size() == 0 { // otherwise a pause that has begun since awaitTurnToRead delays the next request
		c.awaitOwnLimitsLocked(call.Owner())
	}
	if !c.takesRequests() {
		return false
	}
	c.queue = append(c.queue, call)
	c.readerWillFlush = true
	return true
}

// awaitTurnToRead does the waiting of enqueue before a large request takes memory that other clients need. The request
// waits in the socket meanwhile. The result is false if the connection handles no more requests.
func (c *Conn) awaitTurnToRead(owner *fair.Owner) bool {
	c.act.due.Store(0) // the client is not slow
	c.Yield()          // it blocks if the client does not read
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.takesRequests() && c.mustWait(nil) {
		c.waitForChange(true)
	}
	c.awaitOwnLimitsLocked(owner)
	return c.takesRequests()
}

// takesRequests reports whether the connection may handle another request. The caller holds mu.
func (c *Conn) takesRequests() bool { return !c.closing && !c.draining && !c.ended }

// mustWait reports whether the next request must wait for the calls in the queue. It is nil if it was not read yet.
func (c *Conn) mustWait(next *Call) bool {
	holdsBudget := next != nil && next.claimed.Size() > 0 // such a request must not wait for its client
	if !holdsBudget && c.isBehindWithReading() {
		return true
	}
	n := len(c.queue)
	if n == 0 {
		return false
	}
	if n >= maxQueuedCalls || c.pending >= maxQueuedBytes {
		return true
	}
	last := c.queue[n-1]
	if last.independent != nil {
		return next != nil && c.dependsOnQueue(next)
	}
	return !last.done && last.class != apikey.TwoStage
}

// waitForChange waits until the state may have changed. Before it blocks, it writes the pending
// replies. The parameter `request` is true if a request waits for the calls in the queue. If the last
// of these calls is held, waitForChange calls the function that Call.Notify has registered for it. The
// caller holds mu.
func (c *Conn) waitForChange(request bool) {
	if c.readerWillFlush {
		c.yieldLocked()
		return // mu was released: the state may have changed
	}
	if request {
		if f := c.takeNotifyLocked(); f != nil {
			c.waiting = true // so that the call is not held again meanwhile
			c.mu.Unlock()
			f(NextRequest)
			c.mu.Lock()
			c.waiting = false
			return
		}
	}
	c.waiting = request
	c.changed.Wait()
	c.waiting = false
}

// takeNotifyLocked removes and returns the notify function of the call that the next request waits
// for. This is the last call in the queue, because all calls before it are done or have the class
// TwoStage.
func (c *Conn) takeNotifyLocked() func(Event) {
	if len(c.queue) == 0 {
		return nil
	}
	last := c.queue[len(c.queue)-1]
	f := last.notify
	if last.done {
		return nil
	}
	last.notify = nil
	return f
}

// Yield writes the replies that are ready, in the order of the requests. Afterwards, every goroutine
// that finishes a call also writes its reply. The reader calls Yield before it waits for the network.
// A handler calls Yield before the handler blocks, on the goroutine of Handle.
func (c *Conn) Yield() {
	if !c.readerWillFlush { // only this goroutine sets the field, so it can be read without the lock
		return
	}
	c.mu.Lock()
	c.yieldLocked()
	c.mu.Unlock()
}

func (c *Conn) yieldLocked() {
	c.readerWillFlush = false
	if c.headDone() && !c.writing {
		c.writing = true
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
	}
}

// Flush writes the replies that are ready, in the order of the requests. A handler may call it, on the
// goroutine of Handle, after it has replied and before it does other work.
func (c *Conn) Flush() {
	c.mu.Lock()
	start := c.headDone() && !c.writing
	c.writing = c.writing || start
	c.mu.Unlock()
	if start {
		c.flush()
	}
}

func (c *Conn) headDone() bool { return len(c.queue) > 0 && c.queue[0].done }

// Send starts to write the replies that ReplyLater has queued. It does not block: it writes
// what the socket accepts at once, and another goroutine writes the rest.
func (c *Conn) Send() {
	c.mu.Lock()
	start := c.headDone() && !c.writing && !c.readerWillFlush // if readerWillFlush is set, the reader writes the replies before it blocks
	c.writing = c.writing || start
	c.mu.Unlock()
	if start {
		c.startFlush(atOnce)
	}
}

// writeMode says which goroutine writes the next reply. Replies are written in the order of the
// requests.
type writeMode uint8

const (
	inBackground writeMode = iota // a new goroutine
	atOnce                        // the current goroutine, as far as the socket accepts it without blocking
	bySend                        // the next call of Conn.Send writes the reply
)

// finish marks a call as done. If the next reply is ready, finish also starts to write replies, unless
// the mode is bySend or another goroutine is going to write them.
func (c *Conn) finish(call *Call, mode writeMode) {
	if call.endTurn != nil {
		defer call.endTurn() // after the reply is counted
	}
	call.releaseRequest(c.srv.budget)
	size := 0
	if call.out != nil {
		size = len(call.out.mem)
	}
	c.mu.Lock()
	if c.ended {
		c.mu.Unlock()
		call.releaseReply()
		return
	}
	call.done, call.notify = true, nil
	c.pending += size
	forNode := call.Exempt || c.trusted || call.owner == nil // an Interim has no owner
	if size > 0 && c.pending > freeReplyBytes && !forNode {
		c.srv.replies.add(call)
	}
	c.closing = c.closing || call.closeConn
	if call.pause > 0 {
		c.muteLocked(call.pause)
	}
	start := mode != bySend && c.headDone() && !c.writing && !c.readerWillFlush
	if start {
		c.writing = true
	}
	c.changed.Signal()
	c.mu.Unlock()
	if start {
		c.startFlush(mode)
	}
}

// startFlush writes the replies that are ready, in the order of the requests. The caller must have set
// c.writing.
func (c *Conn) startFlush(mode writeMode) {
	if mode == atOnce && c.raw != nil {
		c.tryFlush()
		return
	}
	go c.flush()
}

// watch implements Call.Notify.
func (c *Conn) watch(call *Call, f func(Event)) {
	c.mu.Lock()
	ev := Event(0)
	switch {
	case call.done:
		c.mu.Unlock()
		return
	case c.ended || c.halfClosed:
		ev = Closed
	case c.draining:
		ev = ShuttingDown
	case c.sessionEnd.isReached():
		ev = SessionEnded
	case c.waiting && call == c.queue[len(c.queue)-1]:
		ev = NextRequest
	default:
		call.notify = f
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	f(ev)
}

// endInput is called when the client will send nothing more, almost always because it has closed the
// connection. endInput notifies the held calls.
func (c *Conn) endInput() {
	c.mu.Lock()
	c.halfClosed = true
	hooks := c.takeAllNotifyLocked()
	c.mu.Unlock()
	for _, f := range hooks {
		f(Closed)
	}
}

// drain waits until the replies to all queued calls are written, or the connection has ended. After a
// read error it does not wait. In this case, end() notifies the held calls.
func (c *Conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for (c.closing || c.draining || c.halfClosed) && !c.ended && (len(c.queue) > 0 || c.writing) {
		c.waitForChange(false)
	}
}

// beginDrain makes the reader stop, and notifies held calls.
func (c *Conn) beginDrain() {
	c.mu.Lock()
	c.draining = true
	hooks := c.takeAllNotifyLocked()
	c.changed.Signal()
	c.mu.Unlock()
	for _, f := range hooks {
		f(ShuttingDown)
	}
	c.nc.SetReadDeadline(time.Unix(1, 0)) // ends a read that waits for a request
}

// takeAllNotifyLocked removes and returns the notify functions of all calls.
func (c *Conn) takeAllNotifyLocked() (hooks []func(Event)) {
	for _, call := range c.queue {
		if call.notify != nil {
			hooks = append(hooks, call.notify)
			call.notify = nil
		}
	}
	return hooks
}

// end() closes the connection, logs err, and releases the replies that are not written. If a request
// is still being handled, its reply is released when the request is finished. Only the first call of
// end() has an effect.
func (c *Conn) end(err error) {
	c.mu.Lock()
	if c.ended {
		c.mu.Unlock()
		return
	}
	c.ended = true
	writing := c.writing
	hooks, watchers := c.takeAllNotifyLocked(), c.onEnd
	c.onEnd = nil
	var dead []*Call
	for _, call := range c.queue {
		if call.done {
			dead = append(dead, call)
		}
	}
	c.queue = nil
	c.changed.Broadcast()
	c.mu.Unlock()
	c.close(writing)
	for _, call := range dead {
		call.releaseReply()
	}
	for _, f := range hooks {
		f(Closed)
	}
	for _, f := range watchers {
		f()
	}
	c.recordError(err)
}

// close closes the network connection. With TLS, the client is first told that the connection ends.
// This may take seconds if the client does not read.
func (c *Conn) close(writing bool) {
	switch {
	case c.tls == nil:
		c.nc.Close()
	case writing:
		c.transport.Conn.Close()
	default:
		go c.nc.Close()
	}
}

// OnEnd registers f to be called once when the connection has ended. If the connection has already
// ended, OnEnd calls f at once. f must not block.
func (c *Conn) OnEnd(f func()) {
	c.mu.Lock()
	ended := c.ended
	if !ended {
		c.onEnd = append(c.onEnd, f)
	}
	c.mu.Unlock()
	if ended {
		f()
	}
}
