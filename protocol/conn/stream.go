package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// In a stream, a request has any number of responses, all with its correlation id. The next request ends it.

// Interim returns a call for one response to the request of a stream. It must be finished before c.
func (c *Call) Interim() *Call {
	part := &Call{Header: c.Header, Listener: c.Listener, Conn: c.Conn, Received: c.Received}
	c.Conn.mu.Lock()
	defer c.Conn.mu.Unlock()
	if i := slices.Index(c.Conn.queue, c); i >= 0 { // otherwise the connection has ended
		c.Conn.queue = slices.Insert(c.Conn.queue, i, part)
	}
	return part
}

// streamDepth is the number of responses that a Stream reads ahead, and of requests whose time it keeps.
const streamDepth = 128

// Stream uses the connection of an Exchange for requests of one key and version. One goroutine calls its methods. Another one reads the
// responses meanwhile, so that the two nodes never both wait in a write. After an error the Exchange must be closed.
type Stream struct {
	x      *Exchange
	frames chan streamFrame
	end    atomic.Pointer[int32] // the correlation id of the request that End has sent
	detach func() bool

	latest      kmsg.Request
	correlation int32 // of latest
	expected    expectation
	sentAt      [streamDepth]time.Time
	inUse       *block
	sent        int64 // number of requests
}

type streamFrame struct {
	*block
	arrived time.Time
	err     error
}

// MayStream reports whether the peer knows streams of Fetch responses, and no login is due, which only Do performs.
func (x *Exchange) MayStream() bool {
	return x.versions != nil && extensions.Supports(x.versions.Peer, extensions.GregorPeer) && !sessionOf(x.nc).isDue()
}

// ResponseTime returns the time from a request to the first byte of the response that was returned last.
func (x *Exchange) ResponseTime() time.Duration { return x.responseTime }

// Stream begins a stream. Do must not be called until Receive has returned io.EOF. If ctx ends before that, the connection is closed.
func (x *Exchange) Stream(ctx context.Context) *Stream {
	s := &Stream{x: x, frames: make(chan streamFrame, streamDepth)}
	s.detach = context.AfterFunc(ctx, func() { x.nc.Close() })
	go s.read(ctx)
	return s
}

func (s *Stream) read(ctx context.Context) {
	defer close(s.frames)
	for {
		size, err := s.x.receiveSize()
		f := streamFrame{arrived: time.Now()}
		if err == nil {
			f.block = takeBlock(size)
			_, err = io.ReadFull(&s.x.in, f.mem)
		}
		if err != nil {
			f.err = fmt.Errorf("read response: %w", noEOF(err))
		} else if end := s.end.Load(); end != nil && *end == f.correlation() {
			f.err = io.EOF
		}
		select {
		case s.frames <- f:
		case <-ctx.Done():
			return
		}
		if f.err != nil {
			return
		}
	}
}

func (f streamFrame) correlation() int32 { return int32(binary.BigEndian.Uint32(f.mem)) }

// Send writes a request, and does not wait for a response.
func (s *Stream) Send(req kmsg.Request) error {
	if err := s.x.versions.lower(req); err != nil {
		return err
	}
	now := time.Now()
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	s.correlation, s.expected = s.x.encodeLocked(req)
	s.latest, s.sentAt[uint32(s.correlation)%streamDepth] = req, now
	s.sent++
	return s.writeLocked()
}

// writeLocked writes the encoded request. That blocks if the peer takes no bytes, so the Silence watches it.
func (s *Stream) writeLocked() error {
	s.x.in.await(s.expected)
	defer s.x.in.await(noResponse)
	_, err := s.x.nc.Write(s.x.out)
	return err
}

// End makes Receive return io.EOF after the responses that are on their way.
func (s *Stream) End() error {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	correlation, _ := s.x.encodeLocked(kmsg.NewPtrApiVersionsRequest())
	s.end.Store(&correlation)
	return s.writeLocked()
}

// Buffered returns the number of responses that have arrived.
func (s *Stream) Buffered() int { return len(s.frames) }

// Receive returns the next response, and the number of requests that were sent after its own. Byte slices of the response are
// valid until the next call. The response is nil if `wake` has a value first.
func (s *Stream) Receive(wake <-chan struct{}) (resp kmsg.Response, later int64, err error) {
	s.inUse.free()
	s.inUse = nil
	s.x.in.await(s.expected)
	defer s.x.in.await(noResponse)
	for {
		select {
		case <-wake:
			return nil, 0, nil
		case f, open := <-s.frames:
			if !open {
				return nil, 0, ErrClientClosed
			}
			if f.err == io.EOF {
				s.detach()
			}
			if f.err != nil {
				return nil, 0, f.err
			}
			switch later = int64(s.correlation - f.correlation()); {
			case later >= s.sent || s.sent == 0:
				continue // Hurry has sent this request before the stream
			case later < 0:
				return nil, 0, fmt.Errorf("response to request %d is out of order", f.correlation())
			case later < streamDepth:
				s.x.responseTime = f.arrived.Sub(s.sentAt[uint32(f.correlation())%streamDepth])
			}
			s.inUse = f.block
			resp, err = frame.DecodeResponse(s.latest, f.mem)
			return resp, later, err
		}
	}
}
