package coord

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Peer is a connection to another broker. Several requests can be in progress on it at the same time.
// *conn.Client implements it.
type Peer interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Versions() *conn.Versions
	Done() <-chan struct{}
	Close() error
}

// DialPeer connects to another broker.
type DialPeer func(ctx context.Context, node ids.NodeID) (Peer, error)

var errPeersClosed = errors.New("the broker shuts down")

// maxLinks is the largest number of connections that one `peers` opens to a broker.
const maxLinks = 32

const (
	// dialTimeout limits the time until a new connection is ready.
	dialTimeout = 30 * time.Second
	// After idleWait a request takes an idle connection instead of the new one, and after shareWait also a busy one.
	idleWait, shareWait = 250 * time.Millisecond, 2 * time.Second
)

type canDoWithoutKey struct{}

// ForMeasuring returns a context for requests that only measure something. A failed dial for them must not cost a
// broker its leaderships, because the connections that clients depend on may still work.
func ForMeasuring(ctx context.Context) context.Context {
	return context.WithValue(ctx, canDoWithoutKey{}, true)
}

// CanDoWithout reports whether the caller of a DialPeer only measures, or has another connection to the broker. A failure
// then stops no client.
func CanDoWithout(ctx context.Context) bool { return ctx.Value(canDoWithoutKey{}) == true }

// peers holds the connections to the brokers to which requests were sent.
//
// A broker answers the requests of a connection in order, so a request that waits for a partition would delay
// all later ones. Requests in progress therefore share a connection only if they wait for the same partitions,
// or if no other one can be opened.
type peers struct {
	dial DialPeer
	ctx  context.Context // of the dials
	stop context.CancelFunc
	seed maphash.Seed

	mu     sync.Mutex // guards the fields below and those of the links; no other lock is taken while it is held
	links  map[ids.NodeID][]*link
	uses   int64 // how often an idle link was taken
	closed bool
}

// link is a connection to a broker.
type link struct {
	dialed chan struct{} // closed when peer or err is set
	peer   Peer
	err    error

	requests   int    // in progress
	partitions uint64 // hash of the partitions for which the first of these requests waits
	taken      int64  // value of peers.uses when the link was last idle
	failed     bool   // the link takes no more requests, and is closed after the last one
	doubtful   bool   // the link may be silent. It takes requests only if no new one can be opened, and is closed when one is
}

func newPeers(dial DialPeer) *peers {
	p := &peers{dial: dial, seed: maphash.MakeSeed(), links: map[ids.NodeID][]*link{}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p
}

// do sends a request to a broker and waits for the response. The version of req must be set. The response may
// wait for the replicas of the partitions in waitsFor.
func (p *peers) do(ctx context.Context, node ids.NodeID, req kmsg.Request, waitsFor ...ids.TopicPartition) (kmsg.Response, error) {
	return p.use(ctx, node, waitsFor, func(peer Peer) (kmsg.Response, error) { return peer.Do(ctx, req) })
}

// transport is like do, for a call whose carrier is sent in the given version.
func (p *peers) transport(node ids.NodeID, version int16, waitsFor ...ids.TopicPartition) extensions.Transport {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		req.SetVersion(version)
		return p.do(ctx, node, req, waitsFor...)
	}
}

// use is like do, for a caller that must see the connection before it sends its request.
func (p *peers) use(ctx context.Context, node ids.NodeID, waitsFor []ids.TopicPartition, send func(Peer) (kmsg.Response, error)) (kmsg.Response, error) {
	var h maphash.Hash
	h.SetSeed(p.seed)
	for _, tp := range waitsFor {
		maphash.WriteComparable(&h, tp)
	}
	l, err := p.acquire(ctx, node, h.Sum64())
	if err != nil {
		return nil, fmt.Errorf("connect to broker %d: %w", node, err)
	}
	resp, err := send(l.peer)
	p.release(node, l, err)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", node, err)
	}
	return resp, nil
}

// acquire returns an open link, which the caller must release.
func (p *peers) acquire(ctx context.Context, node ids.NodeID, partitions uint64) (*link, error) {
	l, isNew := p.take(node, partitions)
	if l == nil {
		return nil, errPeersClosed
	}
	if isNew {
		go p.connect(node, l, CanDoWithout(ctx))
	}
	for waited := idleWait; ; waited += idleWait {
		if !chans.IsClosed(l.dialed) {
			select {
			case <-l.dialed:
			case <-time.After(idleWait):
			case <-ctx.Done():
				p.leave(l)
				return nil, ctx.Err()
			}
		}
		dialed := chans.IsClosed(l.dialed)
		if dialed && l.err == nil {
			return l, nil
		}
		if open := p.takeOpen(node, partitions, dialed || waited >= shareWait); open != nil {
			p.leave(l)
			return open, nil
		}
		if dialed {
			return nil, l.err
		}
	}
}

// take returns the link for a request, or nil after close. The caller must connect a new link.
func (p *peers) take(node ids.NodeID, partitions uint64) (_ *link, isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, false
	}
	p.links[node] = slices.DeleteFunc(p.links[node], (*link).hasEnded)
	var idle, newest *link
	for _, l := range p.links[node] {
		switch {
		case l.failed || l.doubtful:
		case l.requests > 0 && l.partitions == partitions:
			l.requests++
			return l, false
		case l.requests == 0 && (idle == nil || idle.peer == nil):
			idle = l
		case newest == nil || l.taken > newest.taken:
			newest = l
		}
	}
	if idle == nil && newest != nil && len(p.links[node]) >= maxLinks {
		newest.requests++ // its requests are the least likely ones to wait for long
		return newest, false
	}
	if isNew = idle == nil; isNew {
		idle = &link{dialed: make(chan struct{})}
		p.links[node] = append(p.links[node], idle)
	}
	p.uses++
	idle.requests, idle.partitions, idle.taken = 1, partitions, p.uses
	return idle, isNew
}

// takeOpen returns the open link with the fewest requests, or nil.
func (p *peers) takeOpen(node ids.NodeID, partitions uint64, alsoBusy bool) (best *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links[node] {
		if l.isOpen() && (best == nil || l.requests < best.requests) {
			best = l
		}
	}
	if best == nil || best.requests > 0 && !alsoBusy {
		return nil
	}
	if best.requests++; best.requests == 1 {
		best.partitions = partitions
	}
	return best
}

// leave is called by a request that no longer waits for the dial of a link.
func (p *peers) leave(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.requests--
}

func (l *link) hasEnded() bool { return l.err != nil || l.peer != nil && chans.IsClosed(l.peer.Done()) }

func (l *link) isOpen() bool { return l.peer != nil && !l.failed && !l.hasEnded() }

// connect opens the connection of a new link, which replaces the doubtful ones.
func (p *peers) connect(node ids.NodeID, l *link, onlyMeasures bool) {
	p.mu.Lock()
	hasOther := slices.ContainsFunc(p.links[node], (*link).isOpen)
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithValue(p.ctx, canDoWithoutKey{}, hasOther || onlyMeasures), dialTimeout)
	defer cancel()
	peer, err := p.dial(ctx, node)
	var ended []Peer
	p.mu.Lock()
	switch {
	case p.closed && err == nil:
		l.err, ended = errPeersClosed, []Peer{peer}
	case err != nil:
		l.err = err
	default:
		l.peer = peer
		for _, other := range p.links[node] {
			other.failed = other.failed || other.doubtful
		}
		ended = p.removeFailed(node)
	}
	p.mu.Unlock()
	closeAll(ended)
	close(l.dialed)
}

// release is called when a request has ended. After a failure the idle links to that broker are doubtful: if a firewall has forgotten
// them too, each would cost another timeout.
func (p *peers) release(node ids.NodeID, l *link, err error) {
	p.mu.Lock()
	l.requests--
	l.doubtful = err != nil
	l.failed = l.failed || err != nil && !errors.Is(err, conn.ErrUnanswered)
	if err != nil {
		for _, other := range p.links[node] {
			other.doubtful = other.doubtful || other.requests == 0 && other.peer != nil
		}
	}
	var ended []Peer
	if l.failed {
		ended = p.removeFailed(node)
	}
	p.mu.Unlock()
	closeAll(ended)
}

// removeFailed returns the connections of the failed links that have no request. Callers hold mu.
func (p *peers) removeFailed(node ids.NodeID) (ended []Peer) {
	p.links[node] = slices.DeleteFunc(p.links[node], func(l *link) bool {
		ends := l.failed && l.requests == 0
		if ends {
			ended = append(ended, l.peer)
		}
		return ends
	})
	return ended
}

func closeAll(all []Peer) {
	for _, peer := range all {
		_ = peer.Close()
	}
}

func (p *peers) close() {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, links := range p.links {
		for _, l := range links {
			if l.peer != nil {
				_ = l.peer.Close()
			}
		}
	}
	clear(p.links)
}
