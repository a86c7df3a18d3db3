package conn

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Handler handles requests. The reader of a connection calls Handle for one request after
// the other. Handle may do a bounded amount of work, such as reading a file. If it must
// wait for something else, it returns, and another goroutine finishes the Call later.
type Handler interface {
	Handle(*Call)
}

// HandlerFunc is a function that is a Handler.
type HandlerFunc func(*Call)

// Handle calls f.
func (f HandlerFunc) Handle(c *Call) { f(c) }

// Event is a reason to answer a held call early. A call is held while its reply is delayed until
// something changes; see Call.Notify.
type Event uint8

const (
	// NextRequest: another request has arrived and must wait until this call is finished.
	NextRequest Event = iota
	// Closed: the connection has ended, so that no reply can be sent.
	Closed
	// ShuttingDown: the server stops or closes this connection, and waits for held calls.
	ShuttingDown
	// SessionEnded: the client must authenticate again before it gets anything newer.
	SessionEnded
)

// Call is a request and its reply. It must be finished by exactly one call of Reply, ReplyLater,
// ReplyRegions, ReplyWithoutCopy, NoReply or Close, from any goroutine. Afterwards Body, and the byte
// slices decoded from it, must not be used, because their memory is reused.
type Call struct {
	Header   frame.Header
	Body     []byte // after the header
	Listener string // name of the listener
	Conn     *Conn
	Received time.Time // when the request had arrived completely
	// Exempt is set by the handler of a request from another broker. The time of such a request does not
	// count for any quota.
	Exempt bool

	started   time.Time                   // when the handler was called, plus its wait in AwaitTurn; zero for the requests of a login
	worked    atomic.Int64                // time in ns that the handler took, if it returned before the call was finished
	replied   time.Time                   // when the call was finished
	pause     time.Duration               // see Throttle
	failed    bool                        // the response has an error code
	errorCode int16                       // the last of these codes
	object    atomic.Pointer[namedObject] // see NameObject

	bodySize int // len(Body), also after DropBody

	independent func(*Call) bool // see Overlap; only the reader uses it

	req       kmsg.Request
	edit      func(kmsg.Response) // see EditReply
	endTurn   func()              // see AwaitTurn
	class     apikey.Class
	frame     *block // the memory of Body; nil if it is not from the buffer pool
	owner     *fair.Owner
	claimed   fair.Holding // bytes taken from the memory budget
	overdrawn atomic.Bool  // the call has the overdraft of the memory budget
	// finished is set by the goroutine that finishes the call, before it writes the fields below.
	finished atomic.Bool

	// Conn.mu guards the following fields until the field `done` is set. Afterwards only the goroutine
	// that writes the reply uses them.
	notify func(Event)
	done   bool
	// closeConn says that the connection must be closed because of err, after the replies to earlier
	// requests are written.
	closeConn  bool
	err        error
	out        *block // the encoded reply without its regions; nil = no reply
	regions    []Region
	unread     int64 // the bytes that unreadReplies counts for the reply
	aboveLimit bool  // they also count for the owner's share
}

// Principal returns the client that has authenticated on the connection, or Anonymous.
func (c *Call) Principal() principal.Principal {
	if c.Conn == nil { // a call from this process
		return principal.Anonymous
	}
	return c.Conn.Principal()
}

// RegionFile is the file of a Region. If it also has the method Bytes() []byte, large regions are sent from there.
type RegionFile interface {
	io.ReaderAt
	Fd() uintptr
	Name() string
}

// RegionOwner is the store that the file of a Region belongs to.
type RegionOwner interface {
	// ReadFailed is called if the file cannot be read, before the connection is closed. It never gets an error of the
	// socket. The error is io.ErrUnexpectedEOF if the file ends within the region. ReadFailed may block.
	ReadFailed(error)
	// VerifyPart verifies the batches that overlap n bytes at pos, among those in [start, end) of the file. It returns the
	// range of these batches. It is called if a reply is sent late, and may block.
	VerifyPart(f io.ReaderAt, start, end, pos, n int64) (from, to int64, err error)
}

// Region is a part of a file that a reply contains. On Linux it is sent with sendfile if
// the connection is not encrypted, or if the kernel encrypts it. Otherwise it is copied.
type Region struct {
	At      int // number of bytes of the reply's head that are sent before the region
	File    RegionFile
	Off     int64
	Len     int
	Release func()      // called once, when the region is no longer needed; may be nil
	Owner   RegionOwner // may be nil
}

// Request decodes the body. Later calls return the same request. Byte slices in it alias
// Body. After an error the caller must finish the call with Close.
func (c *Call) Request() (kmsg.Request, error) {
	if c.req != nil {
		return c.req, nil
	}
	req, err := frame.DecodeRequest(c.Header, c.Body)
	if err == nil {
		c.req = req
	}
	return req, err
}

// Reply encodes resp and queues it. It does not block. If all earlier replies are written and this
// reply is small, Reply also writes as much of it as the socket accepts without blocking.
func (c *Call) Reply(resp kmsg.Response) {
	c.encode(resp)
	c.Conn.finish(c, atOnce)
}

// ReplyLater is Reply for code that finishes many calls at a time. It writes nothing. The
// caller must call Conn.Send afterwards, which writes all replies of a connection together.
func (c *Call) ReplyLater(resp kmsg.Response) {
	c.encode(resp)
	c.Conn.finish(c, bySend)
}

// EditReply registers f to change the response before Reply or ReplyLater encodes it. It must be called
// before the request is passed to its handler. A function that is registered later is called earlier.
func (c *Call) EditReply(f func(kmsg.Response)) {
	if next := c.edit; next != nil {
		c.edit = func(resp kmsg.Response) { f(resp); next(resp) }
		return
	}
	c.edit = f
}

func (c *Call) encode(resp kmsg.Response) {
	c.claim()
	if c.edit != nil {
		c.edit(resp)
	}
	c.countErrors(resp)
	c.countWork()
	c.throttleResponse(resp)
	b := takeBlock(1 << minClass)
	c.out = b.replace(frame.AppendResponse(b.mem[:0], c.Header.Key, c.Header.Version, c.Header.CorrelationID, resp))
	c.throttleHead(c.out.mem) // needed for responses that the handler has already encoded
}

// ReplyRegions queues a reply that consists of the bytes in `head` and the file regions. The bytes in
// `head` are copied. They begin with the size of the whole reply and the response header. The regions
// must be ordered by Region.At. Like Reply, ReplyRegions may write a small reply itself.
func (c *Call) ReplyRegions(head []byte, regions []Region) {
	out := takeBlock(len(head))
	copy(out.mem, head)
	c.replyBlock(out, regions)
}

// ReplyWithoutCopy is ReplyRegions for a large head. It does not copy `head`, so the caller must not use
// `head` afterwards.
func (c *Call) ReplyWithoutCopy(head []byte, regions []Region) {
	c.replyBlock(&block{mem: head, class: -1}, regions)
}

func (c *Call) replyBlock(out *block, regions []Region) {
	c.claim()
	c.countWork()
	c.out, c.regions = out, regions
	c.throttleHead(out.mem)
	c.Conn.finish(c, atOnce)
}

// NoReply finishes the call without a reply (Produce with acks=0).
func (c *Call) NoReply() {
	c.claim()
	c.Conn.finish(c, inBackground)
}

// Close finishes the call without a reply. The connection is closed because of err after
// the replies to earlier requests are written.
func (c *Call) Close(err error) {
	c.claim()
	c.closeConn, c.err = true, c.Conn.describeClient(c.Header, err)
	c.Conn.finish(c, inBackground)
}

// Notify registers the function f for a held call, a call whose reply is delayed. f is called once,
// when there is a reason to answer early. If there already is such a reason, Notify calls f at once. f
// may finish the call. Another goroutine may finish the call at the same time, so the caller must
// ensure that only one of them does.
func (c *Call) Notify(f func(Event)) { c.Conn.watch(c, f) }

// claim marks the call as finished. It panics if the call was already finished.
func (c *Call) claim() {
	if !c.finished.CompareAndSwap(false, true) { // invariant.Check is called only after a failure, because the call allocates memory for its arguments
		invariant.Check(false, "%v request %d of %s is finished twice", c.Header.Key, c.Header.CorrelationID, c.Listener)
	}
	c.replied = time.Now()
}

// ReleaseBody releases the memory of Body, and its part of the memory budget, before the call is finished.
// Body, and byte slices that were decoded from it, must not be read afterwards. The handler must call
// ReleaseBody before another goroutine can finish the call.
func (c *Call) ReleaseBody() { c.releaseRequest(c.Conn.srv.budget) }

// DropBody sets Body to nil, so that the garbage collector can free a large request after it was decoded.
// Unlike ReleaseBody, it keeps the call's part of the memory budget.
func (c *Call) DropBody() { c.Body = nil }

// releaseRequest releases the memory and the budget of the request.
func (c *Call) releaseRequest(b *budget) {
	c.frame.free()
	b.release(c)
	c.frame = nil
}

// releaseReply releases the memory and the regions of the reply.
func (c *Call) releaseReply() {
	if c.unread > 0 {
		c.Conn.srv.replies.remove(c)
	}
	c.out.free()
	for _, r := range c.regions {
		if r.Release != nil {
			r.Release()
		}
	}
	c.out, c.regions = nil, nil
}
