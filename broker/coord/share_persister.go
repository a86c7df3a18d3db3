package coord

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// Delays before a request for share state is sent again. Apache Kafka waits for 1 s before it repeats
// the request for the first time, and gives up after five attempts.
const (
	firstShareRetry = 20 * time.Millisecond
	lastShareRetry  = 2 * time.Second
	shareRetryTime  = 30 * time.Second // maximum time between the first attempt and the last
)

// SharePersister implements deliverystate.GroupPersister.
//
// For each key, at most one operation is in progress. Later operations for the key wait, and
// consecutive writes are combined into one while they wait.
//
// Operations of the same kind, for the same group and broker, are sent together in one request. The
// next request is sent when the previous one is answered.
type SharePersister struct {
	node    ids.NodeID
	image   func() *image.Image
	local   deliverystate.Persister // handles the keys that this broker coordinates
	create  func()
	peers   *peers
	letters *peers        // for DeadLetters: share states must not wait until a dead-letter topic is replicated
	timeout time.Duration // time limit for one request to another broker
	logger  *zap.Logger

	mu     sync.Mutex // guards the fields below; no other lock is taken while it is held
	keys   map[deliverystate.Key]*shareOperation
	routes map[shareRoute][]*shareOperation // operations that wait until the pending request of the route is answered
	closed bool
}

// shareRoute identifies operations that can be sent together in one request.
type shareRoute struct {
	node  ids.NodeID
	kind  shareRequest
	group string
}

// shareOperation is one request for one key.
type shareOperation struct {
	kind  shareRequest
	key   deliverystate.Key
	state deliverystate.State // the content of the request
	done  []func(deliverystate.State, *kerr.Error)
	// isCoordinator is the argument of While, or nil.
	isCoordinator func() bool

	began    time.Time // time of the first attempt
	failures int
	next     *shareOperation // the next operation for the key; it starts when this one is done
	last     *shareOperation // the last operation for the key; nil if there is no next one, and in operations that wait
}

func newSharePersister(o ShareOptions, local deliverystate.Persister) *SharePersister {
	return &SharePersister{
		node: o.Node, image: o.Image, local: local, create: o.CreateTopic, peers: newPeers(o.Dial), letters: newPeers(o.Dial), logger: o.Logger,
		timeout: time.Duration(o.Config().Int(prop.RequestTimeoutMs)) * time.Millisecond,
		keys:    map[deliverystate.Key]*shareOperation{}, routes: map[shareRoute][]*shareOperation{},
	}
}

// Initialize implements deliverystate.Persister.
func (p *SharePersister) Initialize(k deliverystate.Key, first deliverystate.State, done func(*kerr.Error)) {
	p.enqueue(&shareOperation{kind: initializeShare, key: k, state: first}, withoutState(done))
}

// Read implements deliverystate.Persister.
func (p *SharePersister) Read(k deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	p.Load(k, leader, nil, done)
}

// Load implements deliverystate.Persister.
func (p *SharePersister) Load(k deliverystate.Key, leader ids.LeaderEpoch, log deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	p.enqueue(&shareOperation{kind: readShare, key: k, state: deliverystate.State{LeaderEpoch: leader, Epochs: log}}, func(s deliverystate.State, err *kerr.Error) {
		s.LeaderEpoch, s.DeliveryCompleteCount = leader, -1 // the response of another broker contains neither field
		done(s, err)
	})
}

// Write implements deliverystate.Persister.
func (p *SharePersister) Write(k deliverystate.Key, s deliverystate.State, done func(*kerr.Error)) {
	p.enqueue(&shareOperation{kind: writeShare, key: k, state: s}, withoutState(done))
}

// Delete implements deliverystate.Persister.
func (p *SharePersister) Delete(k deliverystate.Key, done func(*kerr.Error)) {
	p.enqueue(&shareOperation{kind: deleteShare, key: k}, withoutState(done))
}

// ReadSummary implements deliverystate.Persister.
func (p *SharePersister) ReadSummary(k deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	p.enqueue(&shareOperation{kind: readShareSummary, key: k, state: deliverystate.State{LeaderEpoch: leader}}, done)
}

func withoutState(done func(*kerr.Error)) func(deliverystate.State, *kerr.Error) {
	return func(_ deliverystate.State, err *kerr.Error) { done(err) }
}

// enqueue starts an operation. If another operation for the same key is in progress, the new one waits
// for it.
func (p *SharePersister) enqueue(o *shareOperation, done func(deliverystate.State, *kerr.Error)) {
	o.done = append(o.done, done)
	p.mu.Lock()
	first := p.keys[o.key]
	if first == nil {
		p.keys[o.key] = o
	} else {
		first.append(o)
	}
	p.mu.Unlock()
	if first == nil {
		o.began = time.Now()
		p.start(o)
	}
}

// append adds an operation to the end of o's queue. The operations in this queue start after o, one
// after another. Two consecutive writes in the queue are combined into one.
func (o *shareOperation) append(next *shareOperation) {
	switch {
	case o.last == nil:
		o.next, o.last = next, next
	case !o.last.join(next):
		o.last.next = next
		o.last = next
	}
}

// join combines two writes: it adds the content of the second write to o. The operation o must not
// have been started yet. join returns false if the two operations cannot be combined.
func (o *shareOperation) join(next *shareOperation) bool {
	s, n := &o.state, next.state
	if o.kind != writeShare || next.kind != writeShare || s.StateEpoch != n.StateEpoch || s.LeaderEpoch != n.LeaderEpoch {
		return false
	}
	*s = s.Clone()
	s.Apply(n)
	o.done = append(o.done, next.done...)
	return true
}

// start sends an operation to the coordinator of its key.
func (p *SharePersister) start(o *shareOperation) {
	if p.endIfReplaced(o) {
		return
	}
	node, ok := p.coordinator(o.key)
	switch {
	case !ok:
		p.retry(o, kerr.CoordinatorNotAvailable)
	case node == p.node:
		watch := watchLocal(p.image, node, p.statePartition(o.key), func() { p.start(o) })
		o.sendTo(p.local, func(s deliverystate.State, err *kerr.Error) {
			if watch.stop() {
				p.finish(o, s, err)
			}
		})
	default:
		p.send(shareRoute{node, o.kind, o.key.Group}, o)
	}
}

// coordinator returns the broker that coordinates a key. If the topic __share_group_state does not
// exist, the function starts to create the topic and returns false.
func (p *SharePersister) coordinator(k deliverystate.Key) (ids.NodeID, bool) {
	t := p.image().Topics.ByName(ids.ShareStateTopic)
	if t == nil || len(t.Partitions) == 0 {
		p.create()
		return ids.NoNode, false
	}
	leader := t.Partitions[staterecords.PartitionFor(k.CoordinatorKey(), int32(len(t.Partitions)))].Leader
	return leader, leader != ids.NoNode
}

// finish ends an operation, or retries it after a temporary error.
func (p *SharePersister) finish(o *shareOperation, s deliverystate.State, err *kerr.Error) {
	switch {
	case err == nil:
	case err.Code == kerr.UnknownTopicOrPartition.Code && p.image().Topics.ByID(o.key.TopicID) == nil:
		if o.kind == deleteShare {
			err = nil // the state was deleted with the topic
		}
	case isRetriable(err):
		p.retry(o, err)
		return
	}
	p.end(o, s, err)
}

// isRetriable reports whether the error is temporary, so that the same request may succeed later.
func isRetriable(err *kerr.Error) bool {
	switch err.Code {
	case kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotCoordinator.Code, kerr.UnknownTopicOrPartition.Code,
		kerr.NetworkException.Code, kerr.RequestTimedOut.Code:
		return true
	}
	return false
}

// retry starts an operation again after a delay. It gives up when shareRetryTime has passed.
func (p *SharePersister) retry(o *shareOperation, err *kerr.Error) {
	o.failures++
	time.AfterFunc(backoff.Delay(firstShareRetry, lastShareRetry, o.failures), func() {
		if p.isClosed() || time.Since(o.began) > shareRetryTime {
			p.logger.Warn("share state could not be read or written", zap.String("group", o.key.Group), zap.Stringer("topic_id", o.key.TopicID),
				zap.Int32("partition", o.key.Partition), zap.Error(err))
			p.end(o, deliverystate.State{}, err)
			return
		}
		p.start(o)
	})
}

func (p *SharePersister) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// end reports the result of an operation to the callers, and starts the next operation for the same
// key.
func (p *SharePersister) end(o *shareOperation, s deliverystate.State, err *kerr.Error) {
	for _, done := range o.done {
		done(s, err)
	}
	p.mu.Lock()
	next := o.next
	if next == nil {
		delete(p.keys, o.key)
	} else {
		if next != o.last {
			next.last = o.last
		}
		p.keys[o.key] = next
	}
	p.mu.Unlock()
	if next != nil {
		next.began = time.Now()
		p.start(next)
	}
}

// send puts an operation into the next request of its route.
func (p *SharePersister) send(r shareRoute, o *shareOperation) {
	p.mu.Lock()
	waiting, busy := p.routes[r]
	if busy {
		p.routes[r] = append(waiting, o)
	} else {
		p.routes[r] = nil
	}
	p.mu.Unlock()
	if !busy {
		go p.exchange(r, []*shareOperation{o})
	}
}

// exchange sends requests, one after another, until no operation of the route is waiting.
func (p *SharePersister) exchange(r shareRoute, list []*shareOperation) {
	for len(list) > 0 {
		for part := range slices.Chunk(list, frame.MaxUnknownTags/3) { // an operation may have three private tags
			p.request(r, part)
		}
		p.mu.Lock()
		if list = p.routes[r]; len(list) == 0 {
			delete(p.routes, r)
		} else {
			p.routes[r] = nil
		}
		p.mu.Unlock()
	}
}

func (p *SharePersister) request(r shareRoute, list []*shareOperation) {
	partitions := p.statePartitions(list)
	ctx, watch := watchLeader(p.image, r.node, partitions, p.timeout, nil)
	resp, err := p.peers.use(ctx, r.node, partitions, func(peer Peer) (kmsg.Response, error) {
		// The check follows the dial, because the receiver regards no request as older than its connection (lateRequests).
		list = slices.DeleteFunc(list, p.endIfReplaced)
		if len(list) == 0 {
			return nil, conn.ErrUnanswered // keeps the connection, without claiming that it works
		}
		return peer.Do(ctx, r.kind.encode(r.group, list))
	})
	watch.stop()
	if err != nil {
		for _, o := range list {
			p.finish(o, deliverystate.State{}, kerr.NetworkException)
		}
		return
	}
	results := decodeShare(resp)
	for _, o := range list {
		res, ok := results[ids.TopicIDPartition{Topic: o.key.TopicID, Partition: o.key.Partition}]
		if !ok {
			res.err = kerr.UnknownServerError
		}
		p.finish(o, res.state, res.err)
	}
}

// statePartitions returns the partitions of __share_group_state that have the keys of operations.
func (p *SharePersister) statePartitions(list []*shareOperation) (out []ids.TopicPartition) {
	for _, o := range list {
		out = append(out, p.statePartition(o.key))
	}
	slices.SortFunc(out, ids.TopicPartition.Compare)
	return slices.Compact(out)
}

func (p *SharePersister) statePartition(k deliverystate.Key) ids.TopicPartition {
	count := max(1, topics{p.image}.Partitions(ids.ShareStateTopic))
	return ids.TopicPartition{Topic: ids.ShareStateTopic, Partition: staterecords.PartitionFor(k.CoordinatorKey(), count)}
}

func (p *SharePersister) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.peers.close()
	p.letters.close()
}
