package active

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// event is one unit of work for the loop. The loop calls run(). If the loop has failed, it calls
// cancel() instead, unless cancel is nil.
type event struct {
	run    func(now int64) error
	cancel func()
	posted time.Time
}

// Options configure a Controller. Node and Logger are required. Bootstrap is required if Controller is
// set.
type Options struct {
	Node decide.Node
	// Controller is set on nodes with the controller role. Only they can become active.
	Controller bool
	// Bootstrap returns the first records of a new cluster. It is called when this node
	// becomes active and the log is empty.
	Bootstrap func() (decide.Bootstrap, error)
	// Publishers are called in this order for every committed change. All replies wait for them, so they
	// must not wait for a disk or a lock of the broker.
	Publishers []image.Publisher
	// Local is called after the Publishers, on another goroutine. It may block, and may be nil.
	Local image.Publisher

	SessionTimeout     time.Duration // broker.session.timeout.ms
	SessionIsSet       bool          // see decide.Sessions.Fixed
	MaxIdle            time.Duration // metadata.max.idle.interval.ms; 0 disables NoOp records
	BalanceInterval    time.Duration // leader.imbalance.check.interval.seconds; 0 disables balancing
	ElectionInterval   time.Duration // unclean.leader.election.interval.ms
	TokenCheckInterval time.Duration // delegation.token.expiry.check.interval.ms; 0 disables the check
	SnapshotBytes      int64         // metadata.log.max.record.bytes.between.snapshots
	SnapshotInterval   time.Duration // metadata.log.max.snapshot.interval.ms; 0 disables the interval

	// ExpiryTime is clustertime.Clock.ExpiryTime; nil is Clock.
	ExpiryTime func() int64

	Clock  func() time.Time // nil is time.Now
	Seed   uint64           // for replica placement and topic ids
	Logger *zap.Logger
	// FormerLeader returns the leader that has last answered this node, or NoNode, and the time since then. It may be nil.
	FormerLeader func() (ids.NodeID, time.Duration)
	// BecameActive is called with the committed image when this node becomes the active
	// controller. It must not block, and may be nil.
	BecameActive func(*image.Image)
	// Failed is called once if the metadata log cannot be replayed. Either its records contradict each
	// other, or a newer version of the program has written them.
	Failed func(error)
}

// SnapshotReader is the part of *raftio.SnapshotReader that core needs.
type SnapshotReader interface {
	ID() ids.OffsetAndEpoch
	AppendTime() int64
	Batches() iter.Seq2[raftio.CommittedBatch, error]
}

// Controller runs the loop. It implements raftio.Listener.
type Controller struct {
	o       Options
	core    *core // accessed only by the loop
	began   time.Time
	beganMs int64 // the wall clock at that time

	// wakeup wakes the loop. It has a buffer of one.
	wakeup chan struct{}
	done   chan struct{} // closed when the loop has ended

	mu     sync.Mutex // guards inbox and closed; no other lock is acquired while mu is held
	inbox  []event
	closed bool

	followerFetch atomic.Int64 // time in ms of the last fetch that was reported to the loop

	image      atomic.Pointer[image.Image]
	leader     atomic.Pointer[ids.LeaderAndEpoch]
	pub        *publisher
	local      *localPublisher
	partitions partitionCounts
	// The field `written` is the time of the latest snapshot, in ms since 1970. The field `writtenBytes`
	// is the size of that snapshot.
	written, writtenBytes atomic.Int64
	snapshotWork          workstate.Tracker
	// snapshots contains one element while a snapshot is written.
	snapshots chan struct{}
}

// New returns a Controller. Call Start before the quorum starts.
func New(o Options) *Controller {
	if o.Clock == nil {
		o.Clock = time.Now
	}
	if o.SnapshotBytes <= 0 {
		o.SnapshotBytes = 20 << 20
	}
	c := &Controller{o: o, core: newCore(o), wakeup: make(chan struct{}, 1), done: make(chan struct{}), snapshots: make(chan struct{}, 1), began: time.Now(), beganMs: o.Clock().UnixMilli()}
	c.core.wall = func() int64 { return o.Clock().UnixMilli() }
	c.image.Store(c.core.committed)
	c.leader.Store(&ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch})
	c.local = newLocalPublisher(o.Local)
	c.pub = newPublisher(slices.Concat([]image.Publisher{func(d *image.Delta, img *image.Image) {
		c.image.Store(img)
		c.partitions.follow(d)
	}}, o.Publishers, []image.Publisher{c.local.enqueue}))
	c.core.publish = c.pub.enqueue
	c.core.snapshot = c.writeSnapshot
	return c
}

// Start starts the loop. The quorum q must use c as its Listener.
func (c *Controller) Start(q Quorum) {
	c.core.quorum = q
	go c.pub.run()
	go c.local.run()
	go c.run()
}

// Close ends the loop and answers waiting requests with NOT_CONTROLLER. The quorum must be closed
// before this call.
func (c *Controller) Close() {
	if c.core.quorum == nil { // Start was not called
		return
	}
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	wake(c.wakeup)
	<-c.done
	c.pub.close()
	c.local.close()
	c.snapshots <- struct{}{} // waits for the current snapshot
}

// Image returns the latest published image.
func (c *Controller) Image() *image.Image { return c.image.Load() }

// Leader returns the leader of the quorum, as far as this node knows.
func (c *Controller) Leader() ids.LeaderAndEpoch { return *c.leader.Load() }

// NoTimeout lets a request wait indefinitely.
const NoTimeout time.Duration = math.MaxInt64

// Do executes a request if this node is the active controller. After the commit or the timeout, it
// calls reply() on any goroutine. If reply() gets an error, the request has changed nothing. The
// exceptions are NOT_CONTROLLER and REQUEST_TIMED_OUT: after these errors, the change may still be
// committed.
func (c *Controller) Do(cmd Command, timeout time.Duration, reply Reply) {
	refuse := func() { reply(nil, ErrNotController) }
	from := c.now()
	ok := c.post(event{cancel: refuse, run: func(now int64) error {
		c.core.requestWithin(cmd, deadline(from, timeout), c.local.hold(reply), now)
		return nil
	}})
	if !ok {
		refuse()
	}
}

// FollowerFetched records that another node has read the metadata log. To save work, it notifies the
// loop only once in several seconds.
func (c *Controller) FollowerFetched() {
	last, now := c.followerFetch.Load(), c.now()
	if now-last < followerTimeout/6 || !c.followerFetch.CompareAndSwap(last, now) {
		return
	}
	c.post(event{run: func(now int64) error {
		c.core.followerFetch = now
		return nil
	}})
}

// BrokerProcessEnded fences a broker because its process has ended. The argument epoch is the broker
// epoch of the ended process. The call has no effect unless this node is the active controller.
func (c *Controller) BrokerProcessEnded(id ids.NodeID, epoch int64) {
	c.post(event{run: func(now int64) error {
		c.core.fenceEndedProcess(id, epoch, now)
		return nil
	}})
}

// BrokerRefuses records that a broker's ports refuse connections, although its process may still run. A new
// process with the same log directories may then register before the session expires.
func (c *Controller) BrokerRefuses(id ids.NodeID, epoch int64) {
	c.post(event{run: func(int64) error {
		if c.core.sessions != nil {
			c.core.sessions.Refuses(id, epoch)
		}
		return nil
	}})
}

// Committed implements raftio.Listener.
func (c *Controller) Committed(batches []raftio.CommittedBatch) {
	c.post(event{run: func(now int64) error { return c.core.commit(batches, now) }})
}

// LeaderChanged implements raftio.Listener.
func (c *Controller) LeaderChanged(l ids.LeaderAndEpoch) {
	c.post(event{run: func(now int64) error {
		c.leader.Store(&l)
		return c.core.leaderChanged(l, now)
	}})
}

// LoadSnapshot implements raftio.Listener. It returns when the snapshot has been read.
func (c *Controller) LoadSnapshot(r *raftio.SnapshotReader) {
	read := make(chan struct{})
	ok := c.post(event{run: func(now int64) error {
		defer close(read)
		return c.core.load(r, now)
	}})
	if ok {
		select {
		case <-read:
		case <-c.done:
		}
	}
}

// post queues an event. It returns false if the loop has ended.
func (c *Controller) post(e event) bool {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return false
	}
	e.posted = time.Now()
	c.inbox = append(c.inbox, e)
	c.mu.Unlock()
	wake(c.wakeup)
	return true
}

func (c *Controller) takeInbox() (work []event, closed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	work, c.inbox = c.inbox, nil
	return work, c.closed
}

// now() returns the time for the loop, in ms since 1970. It adds the time since the node was started
// to the system time at the start. Later changes of the system clock have no effect, so they do not
// fence brokers.
func (c *Controller) now() int64 { return c.beganMs + time.Since(c.began).Milliseconds() }

// maxDelay is the delay of the loop's timer, in ms, after which heartbeats of brokers may be waiting.
const maxDelay = 1000

// run executes events and periodic tasks until Close or a failure.
func (c *Controller) run() {
	defer close(c.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	asleep := time.Now()
	due := c.now() + time.Hour.Milliseconds() // the time at which the timer fires
	for {
		select {
		case <-c.wakeup:
		case <-timer.C:
		}
		work, closed := c.takeInbox()
		awake := time.Now()
		for i, e := range work {
			if err := c.handle(e); err != nil {
				c.fail(err, work[i+1:])
				return
			}
		}
		if closed {
			c.core.stepDown()
			return
		}
		now := c.now()
		due = c.core.endTurn(due, now)
		timer.Reset(time.Duration(due-now) * time.Millisecond)
		slept, end := awake.Sub(asleep), time.Now()
		c.core.metrics.idle.add(slept, end.Sub(awake))
		asleep = end
	}
}

// endTurn runs the periodic tasks after the events of one turn of the loop. It takes the time for which the loop's
// timer was set, and returns the next one.
func (c *core) endTurn(due, now int64) (next int64) {
	if now-due > maxDelay && c.sessions != nil {
		c.sessions.Restart(now) // the process was paused, and has not read the heartbeats that arrived in the meantime
	}
	return min(max(c.tick(now), now), now+time.Hour.Milliseconds())
}

// handle runs one event and measures its duration.
func (c *Controller) handle(e event) error {
	begin := time.Now()
	m := &c.core.metrics
	m.started++
	m.queueTime.add(begin.Sub(e.posted))
	err := e.run(c.now())
	m.processing.add(time.Since(begin))
	return err
}

// fail() stops the loop after an error. The loop cannot continue, because its image no longer matches
// the log.
func (c *Controller) fail(err error, rest []event) {
	c.log().Error("The metadata log cannot be replayed; this node stops following it", zap.Error(err))
	c.mu.Lock()
	rest = append(rest, c.inbox...)
	c.inbox, c.closed = nil, true
	c.mu.Unlock()
	c.core.stepDown()
	for _, e := range rest {
		if e.cancel != nil {
			e.cancel()
		}
	}
	if c.o.Failed != nil {
		c.o.Failed(fmt.Errorf("metadata log: %w", err))
	}
}

func (c *Controller) log() *zap.Logger { return c.o.Logger }

// writeSnapshot writes a snapshot of img in the background. It does nothing while another snapshot is
// being written.
func (c *Controller) writeSnapshot(at ids.OffsetAndEpoch, appendTime int64, img *image.Image) {
	select {
	case c.snapshots <- struct{}{}:
	default:
		return
	}
	go func() {
		defer func() { <-c.snapshots }()
		bytes := int64(0)
		recs := func(yield func([]byte) bool) {
			var raw []byte // reused buffer: WriteSnapshot does not need a record after it has requested the next one
			for v := range img.Records() {
				raw = v.Append(raw[:0])
				bytes += int64(len(raw))
				if !yield(raw) {
					return
				}
			}
		}
		c.snapshotWork.Begin(0)
		err := c.core.quorum.WriteSnapshot(at, appendTime, recs)
		if err == nil || errors.Is(err, raftio.ErrSnapshotExists) {
			c.snapshotWork.Finish()
		}
		if errors.Is(err, raftio.ErrClosed) { // the node is stopping; the log contains all records, so no snapshot is needed
			return
		}
		if errors.Is(err, raftio.ErrSnapshotExists) { // after a restart, the controller replays the log before the latest snapshot too
			return
		}
		if err != nil {
			c.snapshotWork.Fail()
			c.log().Error("Could not write a metadata snapshot; the log is kept", zap.Stringer("end", at), zap.Error(err))
			return
		}
		c.written.Store(c.o.Clock().UnixMilli())
		c.writtenBytes.Store(bytes)
		c.log().Info("Wrote a metadata snapshot", zap.Stringer("end", at))
	}()
}
