package raftio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Node is one replica of the metadata quorum. Its methods are safe for concurrent use.
type Node struct {
	o               Options
	driver          driver
	applier         applier
	net             *network
	start           time.Time
	view            atomic.Pointer[view]
	lastMaintenance int64                // time of the last call of maintain(), in ms
	logEnd          ids.Offset           // end offset of the log on disk; only the loop uses it
	conflictLogged  map[ids.NodeID]int64 // time of the last line about each node; only the loop uses it
	closing         atomic.Bool
	rivals          atomic.Pointer[[]string] // see SetRivals

	// mu guards the core and the fields below. Append must know the offsets that the core will assign, so
	// the core and these fields have the same lock. mu is held only for work in memory, never while the
	// disk or the network is used.
	mu        sync.Mutex
	inbox     []raft.Message
	pending   []proposal // appends that the core does not have yet, in order
	asked     []func(c *raft.Core, now int64)
	next      ids.Offset // offset of the next append
	replies   map[uint64]func(raft.Message)
	calls     uint64
	meters    meters
	abandoned ids.LeaderEpoch // see abandonEpoch
	started   bool
	done      bool // the loop has ended
	failed    bool // the loop has ended because of a disk error; valid after the loop has ended

	wake    chan struct{} // holds one token when the loop has work
	applied chan struct{} // holds one token when the applier has work
	stop    context.CancelFunc
	ctx     context.Context
	loops   sync.WaitGroup
}

// proposal is an append that was not passed to the core yet.
type proposal struct {
	epoch ids.LeaderEpoch
	count int
	base  ids.Offset
	data  []byte
}

// New opens the log and the election state and recovers them. The node does not take part in the
// quorum before Start is called.
func New(o Options) (*Node, error) {
	o = o.withDefaults()
	cfg, err := o.coreConfig()
	if err != nil {
		return nil, err
	}
	s, hard, state, err := openStore(&o)
	if err != nil {
		return nil, err
	}
	// A controller appends metadata only after the first record of its epoch is committed. This protects folders without
	// committedFile, such as those of Apache Kafka.
	state.Committed = max(state.Committed, s.activated)
	n := &Node{o: o, start: time.Now(), logEnd: s.log.EndOffset(), replies: map[uint64]func(raft.Message){}, wake: make(chan struct{}, 1), applied: make(chan struct{}, 1)}
	n.ctx, n.stop = context.WithCancel(context.Background())
	n.net, n.conflictLogged = newNetwork(n), map[ids.NodeID]int64{}
	n.driver = driver{store: s, out: n, note: func(s string) { o.Logger.Info(s) }, awaitFiles: n.awaitFiles, contradicts: o.Contradicts}
	n.applier = applier{store: s, listener: o.Listener, self: o.NodeID, told: ids.LeaderAndEpoch{Leader: ids.NoNode}}
	n.driver.core = raft.New(cfg, hard, state, n.now())
	n.publish()
	return n, nil
}

// now is the core's clock in ms. It never goes back, unlike the wall clock.
func (n *Node) now() int64 { return time.Since(n.start).Milliseconds() }

func (n *Node) wall() int64 { return n.o.Clock().UnixMilli() }

// Start starts the node. From then on, the node takes part in the quorum and calls the Listener. The
// Listener first receives the latest snapshot and the records known to be committed.
func (n *Node) Start() error {
	n.mu.Lock()
	n.started = true
	n.mu.Unlock()
	n.loops.Add(2)
	go n.loop()
	go n.apply()
	if n.o.CanBeVoter {
		n.loops.Add(1)
		go n.watchLeadership()
	}
	return nil
}

// loop calls turn() whenever there is work, until the node is closed or its disk fails.
func (n *Node) loop() {
	defer n.loops.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-n.wake:
		case <-timer.C:
		case <-n.ctx.Done():
			n.finish()
			return
		}
		err := n.turn()
		if err == nil {
			err = n.maintain()
		}
		if err != nil {
			n.fail(err)
			return
		}
		n.mu.Lock()
		wait := n.driver.core.Deadline() - n.now()
		n.meters.asleep = time.Since(n.start)
		conflicts := n.driver.core.Conflicts(n.now())
		n.mu.Unlock()
		n.keepCommitted()
		n.logConflicts(conflicts)
		timer.Reset(time.Duration(max(0, min(wait, maintenance))) * time.Millisecond)
	}
}

// maintenance is the interval between two calls of maintain(), in ms.
const maintenance = 30_000

// maintain does the periodic work: it deletes the files of removed log segments, closes idle files,
// and saves the high watermark.
func (n *Node) maintain() error {
	now := n.now()
	if now-n.lastMaintenance < maintenance {
		return nil
	}
	n.lastMaintenance = now
	return errors.Join(n.tolerateShortage(n.driver.store.log.Tick(n.wall())), n.tolerateShortage(n.keepMark()))
}

// tolerateShortage returns nil if err means that the process cannot open more files. Clients can cause
// this error by opening many connections. The maintenance is then repeated later, and the node
// continues.
func (n *Node) tolerateShortage(err error) error {
	if !vfs.Unavailable(err) {
		return err
	}
	n.o.Logger.Warn("Retention of the metadata log is postponed until files can be opened", zap.Error(err))
	return nil
}

// awaitFiles waits for a moment if err means that the process cannot open more files, and reports whether to try
// again. Otherwise clients that open many connections could end the node at the next election.
func (n *Node) awaitFiles(err error) bool {
	if !vfs.Unavailable(err) || errors.Is(err, partlog.ErrFailed) || n.closing.Load() {
		return false
	}
	n.driver.log("The quorum waits until files can be opened: "+err.Error(), n.wall())
	time.Sleep(100 * time.Millisecond)
	return true
}

// keepMark saves the offset up to which the log is committed and on disk.
func (n *Node) keepMark() error {
	if !n.o.CanBeVoter {
		return nil
	}
	n.mu.Lock()
	hw := n.driver.core.Durable()
	n.mu.Unlock()
	return n.driver.store.keepMark(hw)
}

// keepCommitted saves how far the log is committed. After an error the file is only outdated, and the next call tries again.
func (n *Node) keepCommitted() { _ = n.driver.store.keepCommitted(n.view.Load().committed) }

// turn runs one iteration of the loop. It passes the queued appends, messages and functions to the
// core, and then does the work that the core returns.
func (n *Node) turn() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if began := time.Since(n.start); n.meters.asleep > 0 {
		n.meters.idle.add((began - n.meters.asleep).Seconds(), began)
	}
	n.feed()
	core := n.driver.core
	for core.HasReady() {
		wall := n.wall()
		core.Stamp(wall)
		rd := core.Ready()
		voters, _ := core.Voters()
		committed := core.Committed()
		n.publishCommitted(&rd)
		n.mu.Unlock() // meanwhile appends and requests are queued, and the core does not change
		err := n.driver.persist(&rd, voters, wall)
		n.keepCommitted()
		var finish func(*raft.Core, int64)
		last := rd.Chunk != nil && rd.Chunk.Last
		if err == nil && last {
			finish, err = n.driver.installed(rd.Chunk, committed)
		}
		n.logEnd = n.driver.store.log.EndOffset() // without mu: the log has its own lock, and may hold it while it uses the disk
		n.mu.Lock()
		if err != nil {
			return err
		}
		core.Advance(n.now())
		if last {
			finish(core, n.now())
		}
		n.publish()
		n.feed()
	}
	n.publish()
	return nil
}

// feed hands the queued appends, messages and functions to the core. Callers hold mu.
func (n *Node) feed() {
	core, now := n.driver.core, n.now()
	// The appends come first, because their offsets are assigned already. A message could make the core
	// append other records at these offsets.
	records := 0
	for _, p := range n.pending {
		if base, ok := core.Propose(p.epoch, p.count, p.data); ok && base != p.base {
			panic(fmt.Sprintf("append at %d was promised offset %d", base, p.base))
		}
		records += p.count
	}
	if records > 0 {
		n.meters.recordAppends(core.End().Offset-1, records, time.Since(n.start))
	}
	n.pending = n.pending[:0]
	inbox, asked := n.inbox, n.asked
	n.inbox, n.asked = nil, nil
	before := core.End().Offset
	for _, m := range inbox {
		core.Step(m, now)
	}
	if end := core.End().Offset; end > before && core.Role() == raft.Follower {
		n.meters.fetched.add(float64(end-before), time.Since(n.start))
	}
	for _, f := range asked {
		f(core, now)
	}
	core.Tick(now)
	n.next = core.End().Offset
}

// publish makes the core's state visible to other goroutines. Callers hold mu, or the node is not
// started.
func (n *Node) publish() {
	v := viewOf(n.driver.core)
	n.next = v.end.Offset
	for _, p := range n.pending {
		n.next += ids.Offset(p.count)
	}
	n.meters.afterTurn(n.driver.core, time.Since(n.start))
	n.view.Store(&v)
	poke(n.applied)
}

// publishCommitted makes the new high watermark in rd visible to other goroutines. It is called before
// the new records in rd are written and flushed. A flush may take seconds while the disk is busy. If
// publishCommitted waited for the flush, committed records would be applied later, and partitions
// would get their new leaders later. The published high watermark never exceeds the end of the log.
// Callers hold mu.
func (n *Node) publishCommitted(rd *raft.Ready) {
	v := *n.view.Load()
	hw := min(rd.HighWatermark, n.logEnd)
	if hw <= v.hw || slices.ContainsFunc(rd.Log, func(op raft.LogOp) bool { return op.Truncate != nil }) {
		return
	}
	v.hw = hw
	n.view.Store(&v)
	poke(n.applied)
}

// do runs the function f in the goroutine of the loop, and waits until f has returned. The lock mu is
// held while f runs. So f must not use the disk or the network, and must not call a Node method that
// locks mu. If the node is closed or not started, do returns false. In this case f was perhaps not
// called.
func (n *Node) do(f func(c *raft.Core, now int64)) bool {
	ran := make(chan struct{})
	n.mu.Lock()
	if n.done || !n.started {
		n.mu.Unlock()
		return false
	}
	n.asked = append(n.asked, func(c *raft.Core, now int64) { f(c, now); close(ran) })
	n.mu.Unlock()
	poke(n.wake)
	select {
	case <-ran:
		return true
	case <-n.ctx.Done():
		return false
	}
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// apply delivers committed records to the Listener.
func (n *Node) apply() {
	defer n.loops.Done()
	for {
		select {
		case <-n.applied:
		case <-n.ctx.Done():
			return
		}
		for more := true; more && n.ctx.Err() == nil; {
			var err error
			if more, err = n.applier.advance(n.view.Load()); err != nil {
				if n.ctx.Err() == nil {
					n.o.Failed(err)
				}
				return
			}
		}
	}
}

// fail ends the node after a disk error, because its files can no longer be relied on.
func (n *Node) fail(err error) {
	n.o.Logger.Error("the metadata log failed", zap.Error(err))
	n.failed = true
	n.stop()
	n.finish()
	n.o.Failed(err)
}

// finish answers all waiting requests.
func (n *Node) finish() {
	n.mu.Lock()
	n.done = true
	waiting := n.replies
	n.replies = map[uint64]func(raft.Message){}
	n.mu.Unlock()
	for _, reply := range waiting {
		reply(raft.Message{})
	}
	n.net.close()
}

// closeGrace is how long Close waits for the voters to acknowledge the resignation.
const closeGrace = 500 * time.Millisecond

// Close resigns if this node is the leader, answers waiting requests and closes the log. The Listener
// must not call Close.
func (n *Node) Close() error {
	n.closing.Store(true)
	stopped := false
	n.do(func(c *raft.Core, now int64) { c.Stop(now); stopped = c.Stopped() })
	for end := time.Now().Add(closeGrace); !stopped && time.Now().Before(end); {
		sleep.For(n.ctx, 5*time.Millisecond)
		if !n.do(func(c *raft.Core, _ int64) { stopped = c.Stopped() }) {
			break
		}
	}
	return n.end(true)
}

// Kill is like Close, but does not resign, and leaves the log as a crash does.
func (n *Node) Kill() error {
	n.closing.Store(true)
	return n.end(false)
}

func (n *Node) end(clean bool) error {
	n.stop()
	n.loops.Wait()
	n.finish()
	if n.failed || !clean {
		return n.driver.store.close(false)
	}
	return errors.Join(n.keepMark(), n.driver.store.close(true))
}

// Append queues recs, which are framed metadata records, as one atomic batch. Batches are appended in
// the order of the calls. Append returns the offset of the last record and does not wait for the
// commit. The Listener receives the records after they are committed. The parameter `now` is the
// append time in ms since 1970.
func (n *Node) Append(epoch ids.LeaderEpoch, recs [][]byte, now int64) (ids.Offset, error) {
	if len(recs) == 0 {
		return 0, fmt.Errorf("append of no records in epoch %d", epoch)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.done {
		return 0, ErrClosed
	}
	core := n.driver.core
	if la := core.LeaderAndEpoch(); core.Role() != raft.Leader || la.Epoch != epoch {
		return 0, fmt.Errorf("%w: epoch %d, the quorum is in %d", ErrNotLeader, epoch, la.Epoch)
	}
	data, err := encodeRecords(n.next, epoch, recs, now)
	if err != nil {
		return 0, err
	}
	if len(data) > n.o.Config.MaxBatchBytes {
		return 0, fmt.Errorf("%w: %d bytes, %d are allowed", ErrBatchTooLarge, len(data), n.o.Config.MaxBatchBytes)
	}
	n.pending = append(n.pending, proposal{epoch, len(recs), n.next, data})
	n.next += ids.Offset(len(recs))
	switch linger := n.o.Config.AppendLinger; {
	case linger <= 0:
		poke(n.wake)
	case len(n.pending) == 1:
		time.AfterFunc(linger, func() { poke(n.wake) })
	}
	return n.next - 1, nil
}

// Resign ends this node's leadership in the given epoch. The controller calls Resign when it cannot
// continue as the leader.
func (n *Node) Resign(epoch ids.LeaderEpoch) {
	n.do(func(c *raft.Core, now int64) { c.Resign(epoch, "the controller asked for it", now) })
}

// Leader is the current leader and epoch, NoNode if there is no known leader.
func (n *Node) Leader() ids.LeaderAndEpoch { return n.view.Load().leader }

// LastContact returns the leader of raft.Contact, and the time since its answer.
func (n *Node) LastContact() (ids.NodeID, time.Duration) {
	c := n.view.Load().contact
	return c.Leader, time.Duration(n.now()-c.At) * time.Millisecond
}

// LeaderAddress returns the address at which this node reaches the leader, or "" if it is unknown.
func (n *Node) LeaderAddress() string {
	if all := n.view.Load().endpoints; len(all) > 0 {
		return n.o.address(all)
	}
	return ""
}

// HighWatermark is the offset after the last record known to be committed. It is NoOffset until the
// node knows a high watermark.
func (n *Node) HighWatermark() ids.Offset { return n.view.Load().hw }

// EndOffset is the offset after the last record of the log.
func (n *Node) EndOffset() ids.Offset { return n.view.Load().end.Offset }

// Voters returns the latest voter set, committed or not, and the level of kraft.version.
func (n *Node) Voters() (raft.VoterSet, int16) {
	v := n.view.Load()
	return v.voters, v.kraft
}

// UpgradeKRaftVersion raises kraft.version to the given level (UpdateFeatures, KIP-853). This node
// must be the leader in the given epoch. If validateOnly is true, nothing is changed. The result is
// the offset of the last record that was written, or NoOffset if no record was necessary.
// ErrInvalidKRaftVersion explains why the level cannot be set.
func (n *Node) UpgradeKRaftVersion(epoch ids.LeaderEpoch, level int16, validateOnly bool) (ids.Offset, error) {
	var last ids.Offset
	var code raft.Code
	var why string
	if !n.do(func(c *raft.Core, _ int64) { last, code, why = c.UpgradeKRaft(epoch, level, validateOnly) }) {
		return ids.NoOffset, ErrClosed
	}
	switch code {
	case raft.None:
		return last, nil
	case raft.InvalidUpdateVersion:
		return last, fmt.Errorf("%w: %s", ErrInvalidKRaftVersion, why)
	}
	return last, fmt.Errorf("%w: %s", ErrNotLeader, why)
}

// LatestSnapshot returns the position of the latest snapshot.
func (n *Node) LatestSnapshot() (ids.OffsetAndEpoch, bool) {
	v := n.view.Load()
	return v.snapshot, v.hasSnap
}

// Handle answers Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch of the metadata partition,
// FetchSnapshot, AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter and DescribeQuorum. The function
// `reply` is called exactly once, from any goroutine. The parameter `listener` is the listener that received the
// request; it may be empty for the listener of the quorum.
func (n *Node) Handle(req kmsg.Request, listener string, reply func(kmsg.Response)) {
	if r, ok := req.(*kmsg.DescribeQuorumRequest); ok {
		n.describe(r, reply)
		return
	}
	o := &n.o
	if listener != "" && listener != o.ListenerName {
		other := n.o
		other.receivedOn = listener
		o = &other
	}
	body, respond, refused := decodeRequest(req, o)
	if refused != nil {
		n.net.failures.logOwnRefusal(req, refused)
		reply(refused)
		return
	}
	history, _ := historyIn(req)
	wantsClock := n.receiveClock(req, body)
	n.step(raft.Message{Body: body, History: history}, func(m raft.Message) {
		resp := respond(m.Body)
		if history != nil {
			attachHistory(resp, m)
		}
		if wantsClock {
			extensions.ClockAnswerTag.Set(tagsOf(resp), n.o.ClusterTime.Answer())
		}
		reply(resp)
	})
}

// step adds a request to the queue of the core.
func (n *Node) step(m raft.Message, reply func(raft.Message)) {
	n.mu.Lock()
	if n.done {
		n.mu.Unlock()
		reply(raft.Message{})
		return
	}
	n.calls++
	m.Call, n.replies[n.calls] = n.calls, reply
	n.inbox = append(n.inbox, m)
	n.mu.Unlock()
	poke(n.wake)
}

// receive passes the reply to a request of this node to the queue of the core.
func (n *Node) receive(m raft.Message) {
	m = n.driver.decode(m)
	n.mu.Lock()
	n.inbox = append(n.inbox, m)
	n.mu.Unlock()
	poke(n.wake)
}

// send implements outbox.
func (n *Node) send(m raft.Message) {
	if len(m.To.Endpoints) > 0 {
		n.net.send(m)
		return
	}
	n.mu.Lock()
	reply := n.replies[m.Call]
	delete(n.replies, m.Call)
	n.mu.Unlock()
	if reply != nil {
		reply(m)
	}
}
