package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/spare"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// exchangeKeeps is the size of the largest response buffer that an Exchange keeps between calls, in
// bytes.
const exchangeKeeps = 16 << 20

// Exchange is a connection to a peer for one request at a time. It needs no goroutine of its own, and
// reads each response into the same buffer. Followers use an Exchange to copy partitions.
type Exchange struct {
	nc       net.Conn
	in       watchedReader
	clientID string
	versions *Versions // nil = requests keep their version
	buf      []byte    // buffer for responses; only the goroutine that calls Do uses it

	responseTime, transferTime time.Duration

	// held is the correlation id of the request for which Do waits. It is 0 if there is none, or if Hurry was called.
	held atomic.Int32

	mu   sync.Mutex // guards the fields below and the writing of frames
	out  []byte
	next int32
}

// NewExchange returns an Exchange that uses an open connection.
func NewExchange(nc net.Conn, clientID string) *Exchange {
	return &Exchange{nc: nc, in: watchedReader{Reader: nc}, clientID: clientID}
}

// NewNodeExchange is like NewExchange, and also negotiates versions as DialNode does. If that fails, it closes nc.
func NewNodeExchange(ctx context.Context, nc net.Conn, clientID string) (x *Exchange, err error) {
	x = NewExchange(nc, clientID)
	if x.versions, err = askVersions(ctx, x.Do); err != nil {
		nc.Close()
		return nil, err
	}
	return x, nil
}

// Do sends req, whose version the caller has set, and waits for its response.
// Byte slices of the response are valid until the next call. After an error other than UNSUPPORTED_VERSION the
// connection must be closed.
func (x *Exchange) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := x.versions.lower(req); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { x.nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if s := sessionOf(x.nc); s.isDue() {
		login, cancel := context.WithTimeout(ctx, searchTime)
		defer cancel()
		if err := s.run(login, func(req kmsg.Request) (kmsg.Response, error) { return x.do(ctx, req, false) }); err != nil {
			return nil, fmt.Errorf("log in again: %w", err)
		}
	}
	return x.do(ctx, req, true)
}

// do sends req and waits for the response. Hurry has an effect only if mayHurry is set.
func (x *Exchange) do(ctx context.Context, req kmsg.Request, mayHurry bool) (kmsg.Response, error) {
	defer x.in.await(noResponse)
	sent := time.Now()
	x.mu.Lock()
	correlation, expected := x.encodeLocked(req)
	x.in.await(expected)
	noteRequest(ctx, &x.in, expected.send)
	if mayHurry {
		x.held.Store(correlation)
	}
	_, err := x.nc.Write(x.out)
	x.mu.Unlock()
	if err != nil {
		return nil, fmt.Errorf("write %s request: %w", kmsg.NameForKey(req.Key()), err)
	}
	for {
		raw, err := x.receive(sent)
		if err != nil {
			return nil, fmt.Errorf("read %s response: %w", kmsg.NameForKey(req.Key()), err)
		}
		switch got := int32(binary.BigEndian.Uint32(raw)); {
		case got == correlation:
			x.held.Store(0)
			return frame.DecodeResponse(req, raw)
		case got > correlation:
			return nil, fmt.Errorf("response to request %d is out of order", got)
		} // a response with a lower id belongs to a request that Hurry has sent, and is skipped
	}
}

// Hurry asks the peer to answer a request that the peer holds, such as a Fetch that waits for records.
// For this, Hurry sends an ApiVersions request, because gregor answers a held request when another
// request arrives on the same connection. Do skips the response to the ApiVersions request. If the
// peer is Apache Kafka, Hurry has no effect: Kafka answers when the wait time of the held request is
// over. Hurry returns at once, also if the peer accepts no bytes.
func (x *Exchange) Hurry() {
	held := x.held.Swap(0)
	if held == 0 {
		return
	}
	go func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.next == held { // a later request may be part of a login, which allows no other request
			x.encodeLocked(kmsg.NewPtrApiVersionsRequest())
			_, _ = x.nc.Write(x.out) // Do returns the error too
		}
	}()
}

// SwapBuffer returns the buffer of the last response, which then stays valid, and reads the next ones into another.
func (x *Exchange) SwapBuffer(other []byte) []byte {
	last := x.buf
	x.buf = other
	return last
}

// encodeLocked puts the next request into x.out.
func (x *Exchange) encodeLocked(req kmsg.Request) (correlation int32, _ expectation) {
	x.next++
	x.out = frame.AppendRequest(x.out[:0], req, x.next, x.clientID)
	return x.next, expectation{hold: answerTime(req, x.versions), send: sendTime(len(x.out))}
}

// receiveSize reads the size of the next frame.
func (x *Exchange) receiveSize() (int, error) {
	var head [4]byte
	if _, err := io.ReadFull(&x.in, head[:]); err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size < 4 || size > maxResponse {
		return 0, fmt.Errorf("%w: response of %d bytes", ErrFrameSize, size)
	}
	return size, nil
}

// receive reads one frame without its size.
func (x *Exchange) receive(sent time.Time) ([]byte, error) {
	size, err := x.receiveSize()
	if err != nil {
		return nil, err
	}
	x.responseTime = time.Since(sent)
	if cap(x.buf) > exchangeKeeps {
		spare.Put(x.buf)
		x.buf = nil
	}
	if size > exchangeKeeps {
		x.buf = spare.Get(size)
	} else if cap(x.buf) < size {
		x.buf = make([]byte, size)
	}
	raw := x.buf[:size]
	_, err = io.ReadFull(&x.in, raw)
	x.transferTime = time.Since(sent) - x.responseTime
	return raw, err
}

// TransferTime returns the time from the first to the last byte of the response that Do has returned last.
func (x *Exchange) TransferTime() time.Duration { return x.transferTime }

// Close closes the connection. If a call of Do is waiting, it fails.
func (x *Exchange) Close() error {
	x.in.silence.forget(&x.in)
	return x.nc.Close()
}

// OnOverdue makes another goroutine call f from time to time while a response is overdue, and no other connection works.
// It must be called before the first request.
func (x *Exchange) OnOverdue(f func(silent time.Duration)) { x.in.report = f }
