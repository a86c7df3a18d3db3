package raftio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// network sends the core's requests. It has two connections to each node. One connection is for
// fetches, which the leader may answer late. The other connection is for all other requests, so a vote
// never waits for a fetch. A connection is opened when it is needed for the first time.
type network struct {
	node *Node
	mu   sync.Mutex
	line map[lineKey]*line
	// silences has the watch over the connections to each address.
	silences map[string]*conn.Silence
	failures failures
	wait     sync.WaitGroup
	traffic  conn.Traffic

	toIdle    chan raft.Message // unbuffered, so that no request waits for another one
	hasIdle   atomic.Bool       // a sender receives from toIdle
	closed    chan struct{}
	closeOnce sync.Once
}

type lineKey struct {
	id      ids.NodeID
	fetches bool
}

// line is a connection to one address. mu is held while the connection is opened. This blocks only the
// retry of a request that the core has given up.
type line struct {
	mu      bubble.Mutex
	addr    string
	client  *conn.Client
	opened  uint64 // number of connections so far
	replies replyLimit
}

func newNetwork(n *Node) *network {
	return &network{node: n, line: map[lineKey]*line{}, silences: map[string]*conn.Silence{},
		toIdle: make(chan raft.Message), closed: make(chan struct{}),
		failures: failures{log: n.o.Logger, cluster: n.o.ClusterID, byAddress: map[string]*failure.Last{}}}
}

// send sends one request and queues the reply. If the node does not reply, send queues a message of
// the type Unreachable instead.
func (w *network) send(m raft.Message) {
	select {
	case w.toIdle <- m:
	default:
		w.wait.Go(func() { w.runSender(m) })
	}
}

// runSender sends m, and then further requests unless another sender already waits for them. A follower fetches all the
// time, and growing the stack of a new goroutine would be a third of each request's cost.
func (w *network) runSender(m raft.Message) {
	for {
		w.roundTrip(m)
		if !w.hasIdle.CompareAndSwap(false, true) {
			return
		}
		select {
		case m = <-w.toIdle:
			w.hasIdle.Store(false)
		case <-w.closed:
			return
		}
	}
}

func (w *network) roundTrip(m raft.Message) {
	reply, err := w.exchange(m)
	if err != nil {
		w.failures.record(w.node.o.address(m.To.Endpoints), err)
		reply = raft.Message{Body: raft.Unreachable{Refused: peerRefused(err)}}
	}
	reply.Call, reply.From = m.Call, m.To.ID
	w.node.receive(reply)
}

// peerRefused reports whether no process listens at the peer's address. A refusal during the login comes
// from another server, such as an identity provider.
func peerRefused(err error) bool {
	var login *conn.SecurityError
	return neterr.Is(err, syscall.ECONNREFUSED) && !errors.As(err, &login)
}

func (w *network) exchange(m raft.Message) (reply raft.Message, err error) {
	ctx, cancel := conn.WithSilenceTimeout(w.node.ctx, w.node.o.Config.RequestTimeout)
	defer cancel()
	for { // a connection that was lost silently must not cause an election
		if reply, err = w.attempt(ctx, m); !errors.Is(err, conn.ErrSilent) {
			return reply, err
		}
	}
}

func (w *network) attempt(ctx context.Context, m raft.Message) (reply raft.Message, err error) {
	_, fetches := m.Body.(raft.FetchRequest)
	l := w.lineTo(lineKey{m.To.ID, fetches})
	addr := w.node.o.address(m.To.Endpoints)
	client, connection, err := l.open(ctx, w.node, addr)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return reply, err
	}
	if _, ok := m.Body.(raft.VersionsRequest); ok {
		return raft.Message{Body: versionsReply(client.Versions())}, nil
	}
	if err := w.awaitSlowReply(ctx, client, m.Body); err != nil {
		return reply, err
	}
	req, refused := encodeRequest(l.replies.apply(m.Body), &w.node.o, client.Versions())
	if refused != nil {
		return raft.Message{Body: refused}, nil
	}
	attachHistory(req, m)
	compareClocks := w.node.reportClock(req)
	stop := w.reportProgress(client, m)
	resp, err := client.Do(ctx, req)
	periods := stop()
	if errors.Is(err, conn.ErrUnanswered) {
		return reply, err
	}
	if err != nil {
		l.drop(client)
		if again := w.reconnect(ctx, addr, err); again != nil {
			return reply, again
		}
		return reply, err
	}
	w.failures.recordResponse(addr, resp)
	history, other := historyIn(resp)
	if other {
		return raft.Message{Body: raft.OtherHistory{}, History: history}, nil
	}
	body, err := decodeResponse(resp)
	compareClocks(resp, body)
	l.replies.adjust(body, periods)
	return raft.Message{Body: body, History: history, Connection: connection}, err
}

// reconnect opens a new connection to addr after the previous connection broke, and returns the error of
// this attempt. If the process at addr has ended, the attempt fails at once. The node then detects the
// end of the process without waiting for a timeout.
func (w *network) reconnect(ctx context.Context, addr string, broken error) error {
	if errors.Is(broken, context.DeadlineExceeded) || errors.Is(broken, context.Canceled) || errors.Is(broken, conn.ErrSilent) {
		return nil
	}
	c, err := w.node.dial(ctx, addr)
	if err != nil {
		return err
	}
	c.Close()
	return nil
}

func (w *network) lineTo(k lineKey) *line {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.line[k]
	if l == nil {
		l = &line{}
		w.line[k] = l
	}
	return l
}

func (w *network) silence(addr string, dial conn.DialFunc) *conn.Silence {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.silences[addr] == nil {
		w.silences[addr] = conn.NewSilence(w.node.o.Config.Silence, dial, nil)
	}
	return w.silences[addr]
}

// open returns an open connection to addr, and its number. The set-up of a new one may outlast ctx.
func (l *line) open(ctx context.Context, n *Node, addr string) (*conn.Client, uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.client != nil && (l.addr != addr || l.client.Err() != nil) {
		l.client.Close()
		l.client = nil
	}
	if l.client != nil {
		return l.client, l.opened, nil
	}
	if err := ctx.Err(); err != nil { // the request has waited for an earlier attempt
		return nil, 0, fmt.Errorf("dial %s: %w", addr, err)
	}
	setUp, cancel := context.WithTimeout(n.ctx, max(n.o.Config.RequestTimeout, conn.SetUpTime))
	defer cancel()
	dial := func(ctx context.Context) (net.Conn, error) { return n.dial(ctx, addr) }
	c, err := n.net.silence(addr, dial).Client(setUp, dial, clientID(n.o.NodeID))
	if err != nil {
		return nil, 0, fmt.Errorf("dial %s: %w", addr, err)
	}
	c.CountIn(&n.net.traffic)
	l.addr, l.client = addr, c
	l.opened++
	return c, l.opened, nil
}

func (l *line) drop(c *conn.Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Close()
	if l.client == c {
		l.client = nil
	}
}

func (w *network) close() {
	w.closeOnce.Do(func() { close(w.closed) })
	w.mu.Lock()
	lines := w.line
	w.line = map[lineKey]*line{}
	w.mu.Unlock()
	for _, l := range lines {
		l.mu.Lock()
		if l.client != nil {
			l.client.Close()
		}
		l.mu.Unlock()
	}
	w.wait.Wait()
}

func (n *Node) dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.o.Dial != nil {
		return n.o.Dial(ctx, addr)
	}
	d := net.Dialer{Timeout: n.o.Config.RequestTimeout, KeepAlive: 15 * time.Second}
	return d.DialContext(ctx, "tcp", addr)
}

func clientID(id ids.NodeID) string { return "raft-client-" + strconv.Itoa(int(id)) }

// address returns the address of the quorum's listener. If the list `es` does not contain this
// listener, the result is the address of the first listener in the list.
func (o *Options) address(es []raft.Endpoint) string {
	e := es[0]
	for _, x := range es {
		if x.Name == o.ListenerName {
			e = x
			break
		}
	}
	return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
}

func parseAddress(addr string) (raft.Endpoint, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return raft.Endpoint{}, fmt.Errorf("bootstrap server %q: %w", addr, err)
	}
	p, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return raft.Endpoint{}, fmt.Errorf("bootstrap server %q: %w", addr, err)
	}
	return raft.Endpoint{Host: host, Port: uint16(p)}, nil
}

// versionsReply returns the levels of kraft.version that a node supports.
func versionsReply(v *conn.Versions) raft.Body {
	for _, f := range v.Features {
		if f.Name == "kraft.version" {
			return raft.VersionsReply{Known: true, MinKRaft: f.MinVersion, MaxKRaft: f.MaxVersion}
		}
	}
	return raft.VersionsReply{}
}
