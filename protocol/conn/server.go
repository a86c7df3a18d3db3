package conn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/security/ktls"
)

// ErrServerClosed is the error that Serve returns after Shutdown or Close.
var ErrServerClosed = errors.New("server closed")

// Options are the settings of a Server.
type Options struct {
	Logger *zap.Logger // nil = silent
	// RequestBytes limits the memory for requests on all listeners together, in bytes
	// (queued.max.request.bytes); 0 or less = no limit. Requests of less than about
	// 4 KiB are not counted.
	RequestBytes int64
	// By default a request takes its announced size from RequestBytes before it is read, as in Kafka. With
	// CountAllocated, it takes only the size of its growing buffer, so that clients cannot delay others by announcing
	// large requests. One request at a time may then exceed the limit.
	CountAllocated bool
	// ReplyBytes limits the memory for replies that clients have not read yet, in bytes; 0 = no limit.
	ReplyBytes int64
	// A connection is slow if its request is not complete after SlowAfter plus the request's size divided by slowRate
	// (gregor.slow.connections.after.ms; 0 = 30 s). It is also slow if its first request has not begun after
	// SlowAfter, or if it must log in and has not done so by then.
	SlowAfter time.Duration
	// Slow connections are served like others. MaxSlow limits the number
	// of slow connections (gregor.slow.connections.max, default 10,000). MaxSlowBytes limits the memory
	// for the incomplete requests of these connections (gregor.slow.connections.max.bytes, default 256
	// MiB). MaxSlowBytes is never more than half of RequestBytes. When a limit is exceeded, the
	// connections that have been slow for the longest time are closed. 0 = the default.
	MaxSlow      int
	MaxSlowBytes int64
	Limits       *Limits // nil = no limits
	// Broken is called when a handler has found a broken invariant. It must end the node without waiting. If
	// Broken is nil, the panic continues.
	Broken func(invariant.Violation)
}

func (o Options) withDefaults() Options {
	o.Logger = cmp.Or(o.Logger, zap.NewNop())
	o.SlowAfter = cmp.Or(o.SlowAfter, 30*time.Second)
	o.MaxSlow = cmp.Or(o.MaxSlow, 10_000)
	o.MaxSlowBytes = cmp.Or(o.MaxSlowBytes, 256<<20)
	if o.Limits == nil {
		none := NoLimits()
		o.Limits = &none
	}
	if o.RequestBytes > 0 {
		o.MaxSlowBytes = min(o.MaxSlowBytes, o.RequestBytes/2)
	}
	return o
}

// Counters counts events since the start of the server. The exception is the field Open: it is the
// present number of connections.
type Counters struct {
	Open, Accepted, Panics, Requests, BytesIn, BytesOut atomic.Int64

	KernelTLS atomic.Int64 // connections whose encryption the kernel has taken over
}

// Server accepts and serves the connections of any number of listeners.
type Server struct {
	log *zap.Logger
	// requestLog has a line for each request if its level is DEBUG.
	requestLog     *zap.Logger
	budget         *budget
	replies        unreadReplies
	countAllocated bool                      // see Options
	broken         func(invariant.Violation) // see Options
	counters       Counters
	requests       requestTable
	usage          *usage.Table
	early          atomic.Int64    // bytes allocated for requests that have not arrived yet, at most maxEarly
	copied         atomic.Int64    // bytes of regions that were copied and are not written yet
	ctx            context.Context // Close cancels it, which also ends every wait for the memory budget
	cancel         context.CancelFunc
	wg             sync.WaitGroup // goroutines of accept, serve and closeIdle

	kernelTLSError atomic.Pointer[error] // the first one

	refusals      refusal.Table
	isReviewDue   atomic.Bool // see ReviewCredentials
	ownerWarnings LogLimit
	slowAfter     time.Duration // see Options
	maxSlow       int
	maxSlowBytes  int64

	mu         sync.Mutex
	listeners  []*listener
	conns      map[*Conn]struct{}
	httpConns  map[*tls.Conn]*httpConn
	limits     Limits
	remote     int                          // open network connections; connections within the process are not counted
	perAddress map[netip.Addr]addressCounts // open network connections by the client's address
	checking   bool                         // closeIdle is running
	closing    bool
	wake       chan struct{} // an element tells closeIdle to check the connections now
}

// listener is one open port.
type listener struct {
	net.Listener
	name    string
	handler Handler
	options ListenerOptions
	changed chan struct{} // receives an element when a waiting connection must check the limits again

	remote   int  // open network connections of this listener; guarded by Server.mu
	accepted int  // network connections since the port was opened; guarded by Server.mu
	closed   bool // CloseListener has closed the port; guarded by Server.mu
}

// NewServer returns a Server without listeners.
func NewServer(o Options) *Server {
	o = o.withDefaults()
	s := &Server{log: o.Logger, requestLog: o.Logger.Named(RequestLogger), budget: newBudget(o.RequestBytes), countAllocated: o.CountAllocated, requests: newRequestTable(),
		slowAfter: o.SlowAfter, maxSlow: o.MaxSlow, maxSlowBytes: o.MaxSlowBytes,
		limits: *o.Limits, conns: map[*Conn]struct{}{}, perAddress: map[netip.Addr]addressCounts{},
		broken: o.Broken, usage: usage.NewTable(time.Now()), wake: make(chan struct{}, 1),
		httpConns: map[*tls.Conn]*httpConn{}}
	s.replies.setLimit(o.ReplyBytes)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Counters returns the counters, which continue to change.
func (s *Server) Counters() *Counters { return &s.counters }

// ListenerConnections are the numbers of a listener's network connections.
type ListenerConnections struct{ Open, Accepted int }

// Connections returns the connections of each open listener, by its name.
func (s *Server) Connections() map[string]ListenerConnections {
	s.mu.Lock()
	defer s.mu.Unlock()
	byName := map[string]ListenerConnections{}
	for _, ln := range s.listeners {
		if n := byName[ln.name]; !ln.closed {
			byName[ln.name] = ListenerConnections{n.Open + ln.remote, n.Accepted + ln.accepted}
		}
	}
	return byName
}

// Serve accepts and serves connections of l until Shutdown or Close is called, and then closes l. The
// parameter `name` is the listener's name in the configuration.
func (s *Server) Serve(l net.Listener, name string, h Handler, o ListenerOptions) error {
	ln := s.open(l, name, h, o)
	if ln == nil {
		return ErrServerClosed
	}
	return s.accept(ln)
}

// Start does the same as Serve, but returns at once. CloseListener can close the listener afterwards.
func (s *Server) Start(l net.Listener, name string, h Handler, o ListenerOptions) {
	if ln := s.open(l, name, h, o); ln != nil {
		go s.accept(ln)
	}
}

// open adds a listener to the server. If the server is closing, open closes l and returns nil.
func (s *Server) open(l net.Listener, name string, h Handler, o ListenerOptions) *listener {
	ln := &listener{Listener: l, name: name, handler: h, options: o.withDefaults(), changed: make(chan struct{}, 1)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		l.Close()
		return nil
	}
	s.listeners = append(s.listeners, ln)
	s.wg.Add(1)
	if !s.checking {
		s.checking = true
		s.wg.Add(1)
		go s.closeIdle()
	}
	return ln
}

// accept accepts connections until the listener is closed. After a failure, such as
// too many open files, it waits up to a second and tries again.
func (s *Server) accept(ln *listener) error {
	defer s.wg.Done()
	defer ln.Close()
	var delay time.Duration
	for {
		nc, err := ln.Accept()
		if err == nil {
			delay = 0
			if s.admit(ln, nc) {
				s.startConn(ln, nc)
			}
			continue
		}
		if s.isClosing(ln) || errors.Is(err, net.ErrClosed) {
			return ErrServerClosed
		}
		delay = min(max(2*delay, 5*time.Millisecond), time.Second)
		s.refuse(ln, nil, usage.Key{}, refusal.AcceptFailed.Wrap(err))
		sleep.For(s.ctx, delay)
	}
}

// admit applies the limits for new connections per second. It returns false if the client's address
// has exceeded its limit. The connection is then closed after a delay, so that a client that connects
// again and again is slowed down (KIP-612).
func (s *Server) admit(ln *listener, nc net.Conn) bool {
	if ln.options.Quotas == nil {
		return true
	}
	delay, refuse := ln.options.Quotas.Accept(ln.name, addrOf(nc))
	if refuse > 0 {
		s.refuse(ln, nc.RemoteAddr(), usage.Key{}, errAddressRate)
		s.countRefusal(ln, nc)
		time.AfterFunc(refuse, func() { nc.Close() })
		return false
	}
	if delay > 0 {
		s.refuse(ln, nc.RemoteAddr(), usage.Key{}, errConnectionRate)
		sleep.For(s.ctx, delay)
	}
	return true
}

// startConn starts the reader of a new connection. If a limit is reached, startConn waits or closes
// the connection.
func (s *Server) startConn(ln *listener, nc net.Conn) {
	c := s.newConn(ln, nc)
	if !s.waitForSlot(ln, c) {
		nc.Close()
		return
	}
	go c.serve()
}

func (s *Server) newConn(ln *listener, nc net.Conn) *Conn {
	if tcp, ok := nc.(SocketBuffers); ok {
		if n := ln.options.SendBuffer; n > 0 {
			recordBufferError(tcp.SetWriteBuffer(n))
		}
		if n := ln.options.ReceiveBuffer; n > 0 {
			recordBufferError(tcp.SetReadBuffer(n))
		}
	}
	c := &Conn{srv: s, number: uint32(s.counters.Accepted.Load()), ln: ln, nc: nc, raw: rawOf(nc), act: activity{slowAfter: s.slowAfter}}
	if n := s.replies.socketBytes(); n < maxSocketBytes && ln.options.SendBuffer <= 0 {
		limitUnsent(c.raw, int(n))
	}
	c.sentAfter.Store(sinceEpoch(time.Now()))
	s.openMeter(&c.Usage, ln, nc)
	if cfg := ln.options.Security.ServerTLS; cfg != nil {
		c.transport = &tlsTransport{Conn: nc, act: &c.act}
		config := cfg()
		c.tlsConfig = config
		if ln.options.Security.KernelTLS && c.raw != nil {
			config, c.transport.tracker = ktls.Track(config)
		}
		c.tls = tls.Server(c.transport, config)
		c.nc = c.tls
	}
	if ln.options.Security.Sasl != nil {
		c.login = &login{}
	}
	c.changed.L = &c.mu
	c.authenticated.Store(ln.options.MaxFrameUnauthenticated == 0)
	return c
}

// isClosing reports whether the server or one of its listeners, ln, is closed or closing.
func (s *Server) isClosing(ln *listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing || ln.closed
}

// Shutdown stops accepting connections and reading requests. It notifies the calls that wait for an
// event (see Call.Notify), and waits until all replies are written. If ctx ends first, Shutdown closes
// the remaining connections and returns the error of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	for _, c := range s.beginClose() {
		c.beginDrain()
	}
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.cancel()
		return nil
	case <-ctx.Done():
		s.Close()
		<-done
		return ctx.Err()
	}
}

// Close closes all listeners and connections at once.
func (s *Server) Close() error {
	for _, c := range s.beginClose() {
		c.end(ErrServerClosed)
	}
	s.cancel()
	s.wg.Wait()
	return nil
}

// beginClose closes the listeners and returns the open connections.
func (s *Server) beginClose() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for _, ln := range s.listeners {
		ln.Close()
	}
	s.notifyListeners()
	s.checkNow()
	conns := make([]*Conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	return conns
}
