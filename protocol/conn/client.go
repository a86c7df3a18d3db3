package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DialFunc opens a network connection.
type DialFunc func(ctx context.Context) (net.Conn, error)

// ErrClientClosed is the error of requests after Close.
var ErrClientClosed = errors.New("client closed")

// ErrUnanswered is a part of the error of a request whose context has ended, if the owner must keep the connection: a Silence
// watches it, and the request can do no harm if it arrives late.
var ErrUnanswered = errors.New("no answer")

// maxResponse is the largest size of a response, in bytes. Responses come from nodes of the
// same cluster, so the limit only detects peers that do not speak the protocol.
const maxResponse = 256 << 20

// Client is a connection to another node. Concurrent requests are sent without waiting for earlier
// responses. A Client does not reconnect: after Done is closed, its owner must create another Client.
type Client struct {
	nc       net.Conn
	in       watchedReader
	clientID string
	done     chan struct{}
	traffic  *Traffic  // nil = not counted
	versions *Versions // nil = requests keep their version

	// writing is a channel that is used as a lock. A goroutine holds the lock while it appends a request
	// to c.pending and writes the request to the socket. The requests in c.pending therefore have the
	// order in which they were sent.
	writing chan struct{}
	out     []byte
	next    int32

	mu      sync.Mutex // guards the fields below; never held while blocking
	pending []*exchange
	// abandoned is the latest request whose time limit has passed. The next one is not written before its response, so that
	// outdated requests do not pile up on a silent connection.
	abandoned *exchange
	err       error // the reason why the connection ended
}

// Traffic counts the messages of any number of Clients. The bytes are those of the protocol, without TLS.
type Traffic struct{ Requests, Responses, BytesOut, BytesIn atomic.Int64 }

// CountIn makes the client count its messages in t. It must be called before the first request.
func (c *Client) CountIn(t *Traffic) { c.traffic = t }

// exchange is a request that waits for its response.
type exchange struct {
	correlation int32 // 0 until the request is written
	expected    expectation
	frame       []byte
	done        chan struct{}
	err         error
}

// Dial connects, and starts a goroutine that reads responses.
func Dial(ctx context.Context, dial DialFunc, clientID string) (*Client, error) {
	nc, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newClient(nc, clientID)
	go c.read()
	return c, nil
}

func newClient(nc net.Conn, clientID string) *Client {
	return &Client{nc: nc, in: watchedReader{Reader: nc}, clientID: clientID, done: make(chan struct{}), writing: make(chan struct{}, 1)}
}

// DialNode is like Dial, and also asks the node for its versions. The version of each request is then an upper limit: Do
// lowers it to what the node supports, or returns UNSUPPORTED_VERSION and keeps the connection.
func DialNode(ctx context.Context, dial DialFunc, clientID string) (*Client, error) {
	c, err := Dial(ctx, dial, clientID)
	if err != nil {
		return nil, err
	}
	if c.versions, err = askVersions(ctx, c.Do); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Versions returns what the node has answered to DialNode.
func (c *Client) Versions() *Versions { return c.versions }

// Do sends req, whose version the caller has set, and waits for its response. If ctx ends while Do
// waits, the response is ignored when it arrives. If ctx ends while Do writes the request, the
// connection is closed.
func (c *Client) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := c.versions.lower(req); err != nil {
		return nil, err
	}
	return c.do(ctx, req, c.send)
}

func (c *Client) do(ctx context.Context, req kmsg.Request, send func(context.Context, *exchange, kmsg.Request) error) (kmsg.Response, error) {
	x := &exchange{done: make(chan struct{}), expected: expectation{hold: answerTime(req, c.versions)}}
	noteRequest(ctx, &c.in, 0)
	if err := send(ctx, x, req); err != nil {
		return nil, c.abandon(x, err)
	}
	select {
	case <-x.done:
	case <-ctx.Done():
		return nil, c.abandon(x, ctx.Err())
	}
	if x.err != nil {
		return nil, x.err
	}
	if t := c.traffic; t != nil {
		t.Responses.Add(1)
		t.BytesIn.Add(int64(len(x.frame)) + 4)
	}
	return frame.DecodeResponse(req, x.frame)
}

// abandon returns the error for a request that is no longer awaited. After a timeout, the Silence replaces the connection as soon as it can.
func (c *Client) abandon(x *exchange, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayDoHarm := x.correlation != 0 && x.expected.hold == unwatched
	if c.in.silence == nil || c.err != nil || mayDoHarm {
		return err
	}
	if errors.Is(err, context.DeadlineExceeded) && len(c.pending) > 0 {
		c.in.abandon()
		if slices.Contains(c.pending, x) {
			c.abandoned = x
		}
	}
	return fmt.Errorf("%w: %w", ErrUnanswered, err)
}

// awaitAbandoned waits until c.abandoned is answered or the connection has ended. It returns the error of ctx.
func (c *Client) awaitAbandoned(ctx context.Context) error {
	c.mu.Lock()
	x := c.abandoned
	c.mu.Unlock()
	if x != nil {
		select {
		case <-x.done:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Receiving reports whether a response is not complete, and bytes of it have arrived within the given time.
func (c *Client) Receiving(within time.Duration) bool { return time.Since(c.in.lastPart()) < within }

func (c *Client) send(ctx context.Context, x *exchange, req kmsg.Request) error {
	select {
	case c.writing <- struct{}{}:
		defer func() { <-c.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := c.awaitAbandoned(ctx); err != nil {
		return err
	}
	if s := sessionOf(c.nc); s.isDue() {
		if err := s.run(ctx, func(req kmsg.Request) (kmsg.Response, error) { return c.do(ctx, req, c.post) }); err != nil {
			c.end(fmt.Errorf("log in again: %w", err))
			return err
		}
	}
	return c.post(ctx, x, req)
}

// post writes a request. The caller must hold the lock c.writing.
func (c *Client) post(ctx context.Context, x *exchange, req kmsg.Request) error {
	c.next++
	c.out = frame.AppendRequest(c.out[:0], req, c.next, c.clientID)
	x.expected.send = sendTime(len(c.out))
	noteRequest(ctx, &c.in, x.expected.send)
	c.mu.Lock()
	if err := c.err; err != nil {
		c.mu.Unlock()
		return err
	}
	x.correlation = c.next
	if c.pending = append(c.pending, x); len(c.pending) == 1 {
		c.awaitOldest()
	}
	c.mu.Unlock()
	if err := c.write(ctx); err != nil {
		c.end(fmt.Errorf("write %s request: %w", kmsg.NameForKey(req.Key()), err))
		return err
	}
	if t := c.traffic; t != nil {
		t.Requests.Add(1)
		t.BytesOut.Add(int64(len(c.out)))
	}
	if cap(c.out) > nextGrant {
		c.out = nil
	}
	return nil
}

// write writes the encoded request. It returns when ctx ends, even if the peer does not read.
func (c *Client) write(ctx context.Context) error {
	broken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		c.nc.SetWriteDeadline(time.Unix(1, 0))
		close(broken)
	})
	_, err := c.nc.Write(c.out)
	if !stop() {
		<-broken
		c.nc.SetWriteDeadline(time.Time{})
		if err != nil {
			return ctx.Err()
		}
	}
	return err
}

func (c *Client) read() {
	for {
		raw, err := readResponse(&c.in)
		if err == nil {
			err = c.deliver(raw)
		}
		if err != nil {
			c.end(fmt.Errorf("read response: %w", err))
			return
		}
	}
}

// readResponse reads one frame. It allocates more memory only when bytes have arrived.
func readResponse(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size < 4 || size > maxResponse {
		return nil, fmt.Errorf("%w: response of %d bytes", ErrFrameSize, size)
	}
	raw := make([]byte, min(size, nextGrant))
	for n := 0; ; {
		m, err := io.ReadFull(r, raw[n:])
		if n += m; err != nil {
			return nil, midFrame(err, 1)
		}
		if n == size {
			return raw, nil
		}
		grown := make([]byte, min(size, 2*n))
		copy(grown, raw)
		raw = grown
	}
}

// deliver gives a response to the oldest request. The correlation id of the response must match.
func (c *Client) deliver(raw []byte) error {
	correlation := int32(binary.BigEndian.Uint32(raw))
	c.mu.Lock()
	if len(c.pending) == 0 || c.pending[0].correlation != correlation {
		c.mu.Unlock()
		return fmt.Errorf("response to request %d is out of order", correlation)
	}
	x := c.pending[0]
	c.pending[0] = nil
	c.pending = c.pending[1:]
	if c.abandoned == x {
		c.abandoned = nil
	}
	c.awaitOldest()
	c.mu.Unlock()
	x.frame = raw
	close(x.done)
	return nil
}

// awaitOldest begins the wait for the next response. Callers hold mu.
func (c *Client) awaitOldest() {
	if len(c.pending) == 0 {
		c.in.await(noResponse)
	} else {
		c.in.await(c.pending[0].expected)
	}
}

// end closes the connection. All waiting requests fail with the error err. Only the first call has an
// effect.
func (c *Client) end(err error) { c.endIf(err, func() bool { return true }) }

// endIf is like end if the condition holds, which it calls with mu.
func (c *Client) endIf(err error, condition func() bool) {
	c.mu.Lock()
	if c.err != nil || !condition() {
		c.mu.Unlock()
		return
	}
	c.err = err
	lost := c.pending
	c.pending = nil
	c.awaitOldest()
	c.in.silence.forget(&c.in)
	c.mu.Unlock()
	if len(lost) > 0 {
		discardUnsent(c.nc)
	}
	c.nc.Close()
	for _, x := range lost {
		x.err = err
		close(x.done)
	}
	close(c.done)
}

// Done is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns the reason why the connection ended; nil while it is open.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close closes the connection. Waiting requests fail with ErrClientClosed.
func (c *Client) Close() error {
	c.end(ErrClientClosed)
	return nil
}
