package forward

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrClosed is the error of every request after Close.
var ErrClosed = errors.New("the client of the controller is closed")

// Peer is one connection to a controller. *conn.Client implements it.
type Peer interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Done() <-chan struct{}
	Close() error
}

// Options of a Client.
type Options struct {
	// Dial connects to a controller. In combined mode the connection may be a pipe.
	Dial func(ctx context.Context, node ids.NodeID) (Peer, error)
	// RequestTimeout is request.timeout.ms. It bounds forwarded requests.
	RequestTimeout time.Duration
	// RetryBackoff is the delay before a request is sent to the same leader again; 0 means 50 ms.
	RetryBackoff time.Duration
	// QuorumFailure returns why the requests of the quorum fail, through which a node learns the leader. It may be nil.
	QuorumFailure func() failure.Series
	Logger        *zap.Logger
}

// Client sends requests to the active controller. It is safe for concurrent use.
type Client struct {
	o              Options
	warnedOfGroups atomic.Bool
	last           failure.Last

	// dialLock is a channel that is used as a lock. It is held while a connection is opened, so that all
	// waiting requests use this connection.
	dialLock chan struct{}

	mu                sync.Mutex // guards the fields below; no other code is called while it is held
	leader            ids.LeaderAndEpoch
	changed           chan struct{} // closed when leader changes or the client is closed
	peer              Peer          // nil if there is no connection
	peerOf            ids.LeaderAndEpoch
	term              context.Context // ends the pending requests when the node of peer no longer leads
	endTerm           context.CancelFunc
	closed            bool
	link, connections int64 // see extensions.Stamp
	clockAheadMs      int64 // how far the controller's clock is ahead of this node's
}

// New returns a client that does not know the leader yet.
func New(o Options) *Client {
	if o.RetryBackoff == 0 {
		o.RetryBackoff = 50 * time.Millisecond
	}
	if o.Logger == nil {
		o.Logger = zap.NewNop()
	}
	if o.QuorumFailure == nil {
		o.QuorumFailure = func() failure.Series { return failure.Series{} }
	}
	c := &Client{o: o, dialLock: make(chan struct{}, 1), changed: make(chan struct{}), link: rand.Int64(),
		leader: ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch}}
	c.term, c.endTerm = context.WithCancel(context.Background())
	return c
}

// SetLeader sets the leader of the metadata quorum.
func (c *Client) SetLeader(l ids.LeaderAndEpoch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || l == c.leader {
		return
	}
	c.leader = l
	close(c.changed)
	c.changed = make(chan struct{})
	if c.peer != nil && c.peerOf.Leader != l.Leader {
		time.AfterFunc(formerGrace, c.leaveFormer)
	}
}

// formerGrace is the time in which a former leader may still answer pending requests. Normally a
// former leader refuses them at once. If the former leader is paused or unreachable, the requests must
// be sent to the new leader.
const formerGrace = 100 * time.Millisecond

// leaveFormer ends the requests to a node that no longer leads. Its connection stays open until the next leader has one,
// because the same node may be elected again while new connections are impossible.
func (c *Client) leaveFormer() {
	c.mu.Lock()
	end := c.endTerm
	former := c.peer != nil && c.peerOf.Leader != c.leader.Leader
	if former {
		c.term, c.endTerm = context.WithCancel(context.Background())
	}
	c.mu.Unlock()
	if former {
		end()
	}
}

// Connected reports whether a leader is known, and the connection to it is open.
func (c *Client) Connected() bool {
	peer, _, _, _ := c.current()
	return peer != nil
}

// Close closes the connection; pending requests fail with ErrClosed.
func (c *Client) Close() {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	c.closed = true
	peer := c.peer
	c.peer = nil
	close(c.changed)
	c.mu.Unlock()
	if peer != nil {
		peer.Close()
	}
}

// Do sends req to the active controller and returns its response. It retries until ctx
// ends, and then returns the last error. The version of req must be set.
func (c *Client) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	var obstacle error
	for failures := 1; ; failures++ {
		resp, changed, err := c.try(ctx, req)
		c.record(resp, err)
		if err == nil || errors.Is(err, ErrClosed) {
			return resp, err
		}
		if ctx.Err() == nil || obstacle == nil || failure.IsRefusal(err) {
			obstacle = err // keep the cause of the failure; do not replace it by the error of ctx
		}
		if ctx.Err() != nil || !c.pause(ctx, changed, failures) {
			return nil, gaveUpError{failure.WithFix(obstacle), ctx.Err()}
		}
		c.o.Logger.Debug("request to the controller is repeated", zap.Int16("key", req.Key()), zap.Error(err))
	}
}

// try sends req once. The returned channel is closed when the leader changes.
func (c *Client) try(ctx context.Context, req kmsg.Request) (kmsg.Response, <-chan struct{}, error) {
	peer, changed, err := c.connect(ctx)
	if err != nil {
		return nil, changed, err
	}
	term := c.stamp(req, peer)
	if term == nil {
		return nil, changed, errors.New("the connection to the controller is no longer in use")
	}
	sending, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(term, cancel)()
	resp, err := peer.Do(sending, req)
	if err != nil && term.Err() != nil && ctx.Err() == nil {
		if !errors.Is(err, conn.ErrUnanswered) {
			c.drop(peer)
		}
		return nil, changed, kerr.NotController
	}
	if err == nil && notController(resp) {
		c.adjustClock(resp)
		// The connection stays open. A node also returns NOT_CONTROLLER until it has finished its election,
		// and closing the connection would interrupt other pending requests.
		return nil, changed, kerr.NotController
	}
	if err != nil {
		// The connection stays open if the caller has cancelled the request, or until a better one replaces it.
		if !errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, conn.ErrUnanswered) {
			c.drop(peer)
		}
		return nil, changed, err
	}
	return resp, changed, nil
}

// stamp lets the controller recognize this copy of a request if it arrives late. It returns c.term, or nil if peer is no longer in use.
func (c *Client) stamp(req kmsg.Request, peer Peer) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if tags := extensions.StampedTags(req); tags != nil {
		sent := time.Now().UnixMilli() + c.clockAheadMs
		extensions.StampTag.Set(tags, extensions.Stamp{Sent: sent, Epoch: c.leader.Epoch, Link: c.link, Connection: c.connections})
	}
	if c.peer != peer || c.peerOf.Leader != c.leader.Leader {
		return nil
	}
	return c.term
}

// adjustClock takes the controller's time from the refusal of a stamp.
func (c *Client) adjustClock(resp kmsg.Response) {
	if theirs, ok := extensions.ClockTag.Get(extensions.StampedTags(resp)); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.clockAheadMs = theirs - time.Now().UnixMilli()
	}
}

// longestDialBackoff is a multiple of RetryBackoff. A longer pause after a short outage could cost a broker its lease.
const longestDialBackoff = 5

// pause waits for the retry backoff or until the leader changes. It returns false when
// ctx ended.
func (c *Client) pause(ctx context.Context, changed <-chan struct{}, failures int) bool {
	delay := c.o.RetryBackoff
	if !c.Connected() { // all brokers dial a dead controller until its successor is elected
		delay = backoff.Delay(delay, longestDialBackoff*delay, failures)
	}
	t := time.NewTimer(delay)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-changed:
	case <-t.C:
	}
	return true
}

// connect returns the connection to the leader and opens it if necessary. The returned channel is
// closed when the leader changes.
func (c *Client) connect(ctx context.Context) (Peer, <-chan struct{}, error) {
	for {
		peer, leader, changed, err := c.current()
		if peer != nil || err != nil {
			return peer, changed, err
		}
		if leader.Leader == ids.NoNode {
			select {
			case <-ctx.Done():
				return nil, changed, c.whyNoLeader()
			case <-changed:
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil, changed, ctx.Err()
		case <-changed:
			continue
		case c.dialLock <- struct{}{}:
		}
		if err := c.dialFor(ctx, leader, changed); err != nil {
			return nil, changed, fmt.Errorf("controller %d: %w", leader.Leader, err)
		}
	}
}

// current returns the open connection to the current leader, or nil.
func (c *Client) current() (Peer, ids.LeaderAndEpoch, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, c.leader, c.changed, ErrClosed
	}
	if c.peer != nil && c.peerOf.Leader == c.leader.Leader {
		select {
		case <-c.peer.Done():
			c.peer = nil
		default:
			return c.peer, c.leader, c.changed, nil
		}
	}
	return nil, c.leader, c.changed, nil
}

// dial connects to the given leader. It does nothing if there is a connection already, or if the
// leader has changed in the meantime.
func (c *Client) dial(ctx context.Context, leader ids.LeaderAndEpoch) error {
	if peer, now, _, err := c.current(); peer != nil || err != nil || now != leader {
		return err
	}
	peer, err := c.o.Dial(ctx, leader.Leader)
	if err != nil {
		return err
	}
	c.mu.Lock()
	old := c.peer
	c.peer, c.peerOf = peer, leader
	c.connections++
	if c.closed {
		old, c.peer = peer, nil
	}
	c.mu.Unlock()
	if old != nil {
		old.Close()
	}
	return nil
}

// drop closes a connection that has failed.
func (c *Client) drop(peer Peer) {
	c.mu.Lock()
	if c.peer == peer {
		c.peer = nil
	}
	c.mu.Unlock()
	peer.Close()
}

// notController reports whether resp contains the error NOT_CONTROLLER.
func notController(resp kmsg.Response) bool { return errorCode(resp) == kerr.NotController.Code }

// errorCode returns the error that applies to a whole response.
func errorCode(resp kmsg.Response) (code int16) {
	switch r := resp.(type) {
	case *kmsg.EnvelopeResponse:
		code = r.ErrorCode
	case *kmsg.BrokerRegistrationResponse:
		code = r.ErrorCode
	case *kmsg.BrokerHeartbeatResponse:
		code = r.ErrorCode
	case *kmsg.AllocateProducerIDsResponse:
		code = r.ErrorCode
	case *kmsg.AlterPartitionResponse:
		code = r.ErrorCode
	case *kmsg.AssignReplicasToDirsResponse:
		code = r.ErrorCode
	case *kmsg.UnregisterBrokerResponse:
		code = r.ErrorCode
	case *kmsg.UnregisterControllerResponse:
		code = r.ErrorCode
	case *kmsg.ControllerRegistrationResponse:
		code = r.ErrorCode
	case *kmsg.CreateTopicsResponse:
		for _, t := range r.Topics {
			if t.ErrorCode == kerr.NotController.Code {
				code = t.ErrorCode
			}
		}
	}
	return code
}
