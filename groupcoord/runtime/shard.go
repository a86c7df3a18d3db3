package runtime

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// phase is the stage of a shard's life.
type phase uint8

const (
	loading phase = iota
	active
	failed // the load failed; lasts until the leadership changes
	ended
)

// task is one queued operation.
type task[M Machine] struct {
	scope    string // usually a group id; empty = the whole shard
	commutes bool   // see Runtime.DoCommuting
	op       func(m M, now int64) Outcome
	refuse   func(error)
}

// shard runs the state machine of one partition for as long as this broker leads the partition.
//
// The mutex s.mu guards the fields from s.epoch to s.endOffset. The fields after s.endOffset belong to
// the goroutine that has set s.running. The shard can therefore release s.mu while the machine handles
// an operation or records are appended.
type shard[M Machine] struct {
	rt        *Runtime[M]
	partition int32
	ended     chan struct{} // closed when the shard will never run again

	// appendMu is locked while records are appended and the end offset is updated, so that renewEpoch sees
	// either both changes or none. A goroutine that needs both mutexes must lock appendMu before s.mu.
	appendMu bubble.Mutex

	mu        bubble.Mutex
	epoch     ids.LeaderEpoch
	phase     phase
	stopping  bool
	running   bool // true while a goroutine runs the shard; this goroutine owns the fields from `machine` to the end of the struct
	inbox     []task[M]
	committed ids.Offset
	timerAt   int64 // when the timer fires; 0 = not set
	stopTimer func() bool
	endOffset ids.Offset // offset after the last appended record; written only by the goroutine that runs the shard

	machine    M
	clockSkew  int64 // wall clock minus monotonic clock, in ms
	batch      openBatch
	parked     parkedOperations
	lease      leaseCheck
	backlog    backlog[M]
	spareInbox []task[M] // memory of an earlier inbox, to be used again
}

func newShard[M Machine](r *Runtime[M], partition int32, epoch ids.LeaderEpoch) *shard[M] {
	s := &shard[M]{rt: r, partition: partition, epoch: epoch, ended: make(chan struct{}), running: true}
	s.batch.codec = r.opts.Codec
	s.clockSkew = r.opts.Clock.Now() - r.opts.Clock.Monotonic()
	return s
}

func (s *shard[M]) currentEpoch() ids.LeaderEpoch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.epoch
}

// renewEpoch continues the shard under a new leader epoch. It returns false if the state must be
// loaded again. Every change of the leader raises the epoch. If an epoch was skipped, another broker
// may have been the leader in that epoch, and may have replaced records that this machine has applied.
func (s *shard[M]) renewEpoch(epoch ids.LeaderEpoch) bool {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	if epoch <= s.epoch && s.phase != failed {
		return true
	}
	if s.phase != active || epoch > s.epoch+1 {
		return false
	}
	end, _, err := s.rt.opts.Log.Bounds(s.partition)
	if err != nil || end != s.endOffset {
		return false
	}
	s.epoch = epoch
	return true
}

// post queues a task, or refuses it if the shard is not active.
func (s *shard[M]) post(t task[M]) {
	s.mu.Lock()
	var err error
	switch {
	case s.stopping || s.phase == ended || s.phase == failed:
		err = ErrNotCoordinator
	case s.phase == loading:
		err = ErrLoading
	default:
		s.inbox = append(s.inbox, t)
	}
	s.wakeAndUnlock(err == nil)
	if err != nil {
		t.refuse(err)
	}
}

// wakeAndUnlock releases the mutex. If there is work and the shard's goroutine is not running, it also
// starts the goroutine.
func (s *shard[M]) wakeAndUnlock(work bool) {
	start := work && !s.running
	if start {
		s.running = true
	}
	s.mu.Unlock()
	if start {
		s.rt.workers.start(s)
	}
}

// committedUpTo stores a new high watermark and wakes the shard. Log.Append may call committedUpTo on
// the shard's own goroutine. In this case, the goroutine handles the new high watermark after the
// append.
func (s *shard[M]) committedUpTo(hw ids.Offset) {
	s.mu.Lock()
	news := hw > s.committed
	if news {
		s.committed = hw
	}
	s.wakeAndUnlock(news && s.phase == active)
}

// stop tells the shard's goroutine to end the shard, and returns without waiting for the end.
func (s *shard[M]) stop() {
	s.mu.Lock()
	first := !s.stopping
	s.stopping = true
	s.wakeAndUnlock(first)
}

// run is the function of the shard's goroutine. It returns when there is no work left.
func (s *shard[M]) run() {
	for {
		tasks, hw, ok := s.nextWork()
		if !ok {
			return
		}
		now := s.now()
		s.parked.release(hw, now)
		s.parked.outboxes.send()
		s.performTurn(tasks, now)
		s.expire(now)
		s.flush(now)
		s.measure()
		s.parked.outboxes.send()
		s.recycleInbox(tasks)
	}
}

func (s *shard[M]) measure() {
	if m, ok := any(s.machine).(Measured); ok {
		m.Measure()
	}
}

// nextWork returns the queued tasks and the high watermark. If there is no work, nextWork sets the
// timer and returns false, and the shard's goroutine ends.
func (s *shard[M]) nextWork() (tasks []task[M], hw ids.Offset, ok bool) {
	now := s.now()
	s.mu.Lock()
	if s.stopping {
		s.mu.Unlock()
		s.finish()
		return nil, 0, false
	}
	if len(s.inbox) == 0 && s.backlog.isEmpty() && !s.parked.due(s.committed) {
		at, timed := s.nextDeadline()
		if !timed || at > now {
			s.setTimer(at, timed, now)
			s.running = false
			s.mu.Unlock()
			return nil, 0, false
		}
	}
	tasks, s.inbox, s.spareInbox = s.inbox, s.spareInbox[:0], nil
	hw = s.committed
	s.mu.Unlock()
	return tasks, hw, true
}

// recycleInbox keeps the memory of an inbox whose tasks are finished, so that a later inbox can use
// the memory.
func (s *shard[M]) recycleInbox(tasks []task[M]) {
	clear(tasks)
	s.spareInbox = tasks
}

// perform runs the operation of one task and adds its outcome to the open batch.
func (s *shard[M]) perform(t *task[M], now int64) {
	if s.batch.conflicts(t.scope, t.commutes) {
		s.flush(now)
	}
	s.gather(t.op(s.machine, now), t.scope, now)
}

// gather adds the outcome to the open batch. If the batch would exceed the size limit, gather first
// appends the open batch to the log and begins a new batch.
//
// Some records must all be in one batch, but may together be larger than the limit. They get a batch of
// their own, as in Kafka, because the size is an estimate, and compression may reduce it. If this batch
// cannot be appended, no other operation fails.
func (s *shard[M]) gather(o Outcome, scope string, now int64) {
	limit := s.rt.opts.Log.MaxBatchBytes(s.partition)
	size := sizeOf(o.Records)
	switch large := batch.HeaderSize+size > limit; {
	case large && o.Split && len(o.Records) > max(o.Together, 1):
		s.split(o, scope, now)
		return
	case large || o.Producer != nil || o.marker != nil:
		s.appendAlone(o, scope, now)
		return
	}
	if s.batch.size()+size > limit {
		s.flush(now)
	}
	s.batch.add(o, scope)
}

// appendAlone appends the outcome as a batch of its own.
func (s *shard[M]) appendAlone(o Outcome, scope string, now int64) {
	s.flush(now)
	s.batch.add(o, scope)
	s.flush(now)
}

// split distributes the records of an outcome to as many batches as they need, in order. If a batch
// fails, the remaining records are not appended. The callback o.Done receives the first error.
func (s *shard[M]) split(o Outcome, scope string, now int64) {
	var first error
	note := func(_ int64, err error) {
		if first == nil {
			first = err
		}
	}
	rest, limit := o.Records, s.rt.opts.Log.MaxBatchBytes(s.partition)
	for together := o.Together; first == nil; together = 0 {
		n := max(fitting(rest, limit), together)
		if n == len(rest) {
			break
		}
		s.gather(Outcome{Records: rest[:n], Producer: o.Producer, Done: note}, scope, now)
		s.flush(now)
		rest = rest[n:]
	}
	if first != nil {
		rest, o.Producer = nil, nil
	}
	s.gather(Outcome{Records: rest, Split: true, Producer: o.Producer, Out: o.Out, Done: func(now int64, err error) {
		if note(now, err); o.Done != nil {
			o.Done(now, first)
		}
	}}, scope, now)
}

// expire calls Machine.Expire for deadlines that have passed, and ends operations whose commit timeout
// has passed.
func (s *shard[M]) expire(now int64) {
	s.parked.timeOut(now)
	s.checkLease(now)
	turn := s.beginTurn()
	for range 1000 { // a virtual clock does not end the turn
		at, ok := s.machine.Deadline()
		if !ok || at > now {
			return
		}
		s.flush(now)
		s.gather(s.machine.Expire(now), "", now)
		if turn.isOver() {
			return
		}
	}
}

// flush appends and replays the open batch. The operations in the batch then wait until the batch is
// committed.
func (s *shard[M]) flush(now int64) {
	g := &s.batch
	if !g.isEmpty() {
		if err := s.append(now); err != nil {
			s.rt.opts.Logger.Warn("could not append to the coordinator's log", zap.Int32("partition", s.partition), zap.Error(err))
			g.fail(now, err, &s.parked.outboxes)
		}
	}
	deadline := now + s.rt.opts.CommitTimeout
	for _, w := range g.operations {
		s.parked.add(parkedOperation{offset: s.endOffset, deadline: deadline, done: w.done, out: w.out})
	}
	g.reset()
	s.mu.Lock()
	hw := s.committed
	s.mu.Unlock()
	s.parked.release(hw, now)
}

// append writes the open batch to the log, and then replays the records of the batch.
func (s *shard[M]) append(now int64) error {
	g := &s.batch
	data, err := g.build(now)
	if err != nil {
		return err
	}
	if limit := s.rt.opts.Log.MaxBatchBytes(s.partition); len(data) > limit {
		g.builder.Recycle(data)
		return fmt.Errorf("%w: those of %.200q need %d bytes; raise max.message.bytes of the coordinator's topic, which is %d",
			ErrTooLarge, slices.Collect(maps.Keys(g.scopes)), len(data), limit)
	}
	end, err := s.appendToLog(data)
	g.builder.Recycle(data) // this is allowed because the log keeps no reference to data
	if err != nil {
		return err
	}
	if g.marker != nil {
		s.machine.EndTransaction(g.marker.ProducerID, g.marker.Commit)
		return nil
	}
	producer := int64(batch.NoProducerID)
	if g.producer != nil {
		producer = g.producer.ID
	}
	base := end - ids.Offset(len(g.records))
	for i, r := range g.records {
		e := Entry{Offset: base + ids.Offset(i), Timestamp: now, ProducerID: producer, Key: r.Key, Value: r.Value}
		if err := s.machine.Replay(e, false); err != nil {
			s.rt.opts.Logger.Error("a record the coordinator wrote does not replay", zap.Int32("partition", s.partition), zap.Error(err))
		}
	}
	return nil
}

func (s *shard[M]) appendToLog(data []byte) (ids.Offset, error) {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	end, err := s.appendBatch(data)
	if err == nil {
		s.mu.Lock()
		s.endOffset = end
		s.mu.Unlock()
	}
	return end, err
}

// finish ends the shard. Only the goroutine that runs the shard may call it.
func (s *shard[M]) finish() {
	s.mu.Lock()
	wasActive := s.phase == active
	s.phase = ended
	tasks := s.inbox
	s.inbox = nil
	if s.stopTimer != nil {
		s.stopTimer()
	}
	s.mu.Unlock()
	now := s.rt.opts.Clock.Now()
	s.parked.failAll(now, ErrNotCoordinator)
	s.parked.outboxes.send()
	if wasActive {
		s.machine.Unloaded()
	}
	for !s.backlog.isEmpty() {
		s.backlog.pop().refuse(ErrNotCoordinator)
	}
	for i := range tasks {
		tasks[i].refuse(ErrNotCoordinator)
	}
	close(s.ended)
}

// minClockJump is the smallest jump of the wall clock, in ms, after which deadlines are
// moved.
const minClockJump = 1000

// now() returns the time of the wall clock, in ms. If the wall clock was changed since the last call,
// all deadlines are moved by the same amount. Only the goroutine that runs the shard may call this
// method.
func (s *shard[M]) now() int64 {
	wall := s.rt.opts.Clock.Now()
	skew := wall - s.rt.opts.Clock.Monotonic()
	if jump := skew - s.clockSkew; jump >= minClockJump || jump <= -minClockJump {
		s.clockSkew = skew
		s.shiftDeadlines(jump)
	}
	return wall
}

// shiftDeadlines moves all deadlines by the given number of milliseconds. The timer is set again when
// the shard becomes idle.
func (s *shard[M]) shiftDeadlines(jump int64) {
	s.mu.Lock()
	if s.stopTimer != nil {
		s.stopTimer()
	}
	s.timerAt, s.stopTimer = 0, nil
	s.mu.Unlock()
	s.parked.shift(jump)
	s.lease.due += jump
	s.machine.ShiftDeadlines(jump)
}

// nextDeadline returns the earliest deadline of the machine and of the operations that wait for a
// commit.
func (s *shard[M]) nextDeadline() (int64, bool) {
	at, ok := s.machine.Deadline()
	d, waits := s.parked.deadline()
	if _, leased := s.rt.opts.Log.(Lease); leased {
		d = min(d, s.lease.due)
	}
	if waits && (!ok || d < at) {
		return d, true
	}
	return at, ok
}

// setTimer sets the timer to the given time. If the timer is already set to an earlier time, setTimer
// does not change it: one unnecessary wake-up is cheaper than setting a timer for every heartbeat. The
// caller holds the mutex.
func (s *shard[M]) setTimer(at int64, timed bool, now int64) {
	if !timed || s.timerAt != 0 && s.timerAt <= at {
		return
	}
	if s.stopTimer != nil {
		s.stopTimer()
	}
	s.timerAt = at
	s.stopTimer = s.rt.opts.Clock.AfterFunc(at-now, func() { s.timerFired(at) })
}

// timerFired is called when a timer fires. The parameter `at` is the time, in ms, for which this timer
// was set.
func (s *shard[M]) timerFired(at int64) {
	s.mu.Lock()
	if s.timerAt == at {
		s.timerAt = 0
	}
	s.wakeAndUnlock(s.phase == active)
}
