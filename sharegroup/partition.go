package sharegroup

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// errLoading: the state of the share partition was not read yet.
var errLoading = errors.New("the share partition is loading")

// Partition is a share partition.
type Partition struct {
	service *Service
	key     deliverystate.Key
	leader  ids.LeaderEpoch

	// changes is a counter. It increases by one when a member may acquire records that it could not
	// acquire before.
	changes  atomic.Int64
	resigned atomic.Bool  // another broker leads the partition
	stale    atomic.Bool  // the stored state was replaced or deleted
	redrives atomic.Int64 // counts the calls of window.Reopen
	counters *counters
	// exhaustedAt is the time, in ms, at which a member has last found no new record.
	exhaustedAt  atomic.Int64
	lastDelivery lastDelivery
	// acquiring is a mutex. It is locked while a member chooses an offset, reads the log and acquires the
	// records. Two members thus do not read the same part of the log.
	acquiring bubble.Mutex
	// ReaderCache belongs to the functions with which Acquire reads the log. They run one at a time.
	ReaderCache any

	mu         bubble.Mutex
	err        error // why the partition cannot be used; errLoading until it is loaded
	wasIdle    bool  // err is set only because nobody used the partition
	window     *window.Window
	stateEpoch int32
	timer      *time.Timer // expires locks and ends delays
	timerAt    int64       // ms; math.MaxInt64 if the timer is not set
	refillAt   int64       // when a member must be woken for parked records, in ms, or math.MaxInt64

	storedStart ids.Offset // the highest start offset that is known to be stored
	storedEnd   ids.Offset // the highest result of endOf that is known to be stored
	writes      int        // unfinished writes of the state
	numbered    bool       // writes have a sequence, because the group has parked or redriven records at some time
	sequence    int64      // of the loaded state
	check       stateCheck
	letters     letterQueue
	failed      failedJobs
	claims      claimRequests
	order       keyOrder
	delays      retryDelays
	interim     interim
	// unanswered has the members that have got records since their last acknowledgement.
	unanswered map[string]unansweredRecords
	movedAt    int64 // when a record was finished, or work began after a pause, in ms; loadedAt if that is not known
	loadedAt   int64 // ms
	// predecessor is the leader that has loaded the state before this one, until its handover is used. Otherwise it is NoEpoch.
	predecessor ids.LeaderEpoch
}

// unansweredRecords are the records that a member has got since its last acknowledgement.
type unansweredRecords struct {
	count  int64
	lastAt int64 // ms
}

// LogPart is a part of the log from which Acquire can acquire records.
type LogPart struct {
	LogStart ids.Offset
	Batches  []window.Batch
	Schedule window.Schedule // with which the batches were read
}

// newPartition returns a share partition that begins to load. The caller holds the group's lock.
func newPartition(s *Service, k deliverystate.Key, leader ids.LeaderEpoch) *Partition {
	p := &Partition{
		service: s, key: k, leader: leader, counters: s.countersOf(k), err: errLoading,
		timerAt: math.MaxInt64, refillAt: math.MaxInt64, unanswered: map[string]unansweredRecords{},
		predecessor: ids.NoEpoch,
	}
	settings := s.Settings(k.Group)
	p.interim = newInterim(p, &settings)
	if settings.KeepsLocks() {
		p.findPredecessor()
	}
	go p.readState()
	return p
}

// readState begins the load. The coordinator returns the state without the offsets that the log has lost.
func (p *Partition) readState() {
	s := p.service
	log, err := s.LogEpochs(p.key, p.leader)
	if err != nil {
		s.drop(p, err)
		return
	}
	s.States.Load(p.key, p.leader, log, func(state deliverystate.State, err *kerr.Error) {
		if err != nil {
			s.drop(p, stateError(err))
			return
		}
		go p.load(&state)
	})
}

// load makes the partition usable. It may read the log to find the first offset. It stores this offset before it
// is used, because another load would choose a later one, and would skip the records in between.
func (p *Partition) load(state *deliverystate.State) {
	if state.StartOffset != ids.NoOffset {
		p.loadClaims(state, 0)
		return
	}
	start, err := p.service.StartOffset(p.key, p.leader)
	if err != nil {
		p.service.drop(p, err)
		return
	}
	first := deliverystate.Unread(start)
	first.StateEpoch, first.LeaderEpoch, state.StartOffset = state.StateEpoch, p.leader, start
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != errLoading {
		return
	}
	p.service.States.Write(p.key, first, func(err *kerr.Error) {
		if err != nil {
			p.service.drop(p, stateError(err))
			return
		}
		p.loadClaims(state, 0)
	})
}

// open ends the load with a stored state and the claims of transactions.
func (p *Partition) open(state *deliverystate.State, claimed []claims.Claim) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	if p.err == errLoading {
		p.err, p.window, p.stateEpoch, p.storedStart = nil, window.New(state), state.StateEpoch, state.StartOffset
		p.check.usedAt, p.storedEnd = p.service.Clock(), endOf(state)
		p.sequence, p.numbered = state.Checkpoint.Sequence, state.Checkpoint != deliverystate.Checkpoint{}
		p.failed.State = state.Failures
		p.restoreClaims(claimed)
		p.loadedAt, p.movedAt = p.check.usedAt, p.check.usedAt
		p.window.Resume(&s, p.check.usedAt)
		if s.KeepsLocks() {
			p.setTimer(p.check.usedAt + s.LockMs)
		}
		p.watchDelays(&s)
		p.writeDeadLetters()
	}
	p.mu.Unlock()
	p.service.takeOver(p.key)
	if p.resigned.Load() { // during the load
		p.service.handOver(p)
	}
	p.resumeClaims()
	p.service.dropIfUnused(p)
	p.changed()
}

// Changes returns a number that increases when a member may acquire records that it could not
// acquire before.
func (p *Partition) Changes() int64 { return p.changes.Load() }

// changed wakes a member that waits for records. The caller must not hold p.mu.
func (p *Partition) changed() {
	p.changes.Add(1)
	p.service.Changed(p.key)
}

// Acquire acquires records for a member. It calls read() to get the record batches in [from, to) that
// the group may read; for an empty range it needs only the log start. If no records can be acquired, the result `got` is empty. In this case, the
// result `waits` is true if the member may get records after the next append to the log. Only a group
// with the order window.ByKey or with scheduled records uses `keys`.
func (p *Partition) Acquire(r *window.Request, read func(from, to ids.Offset) (LogPart, error), keys KeyReader) (got []window.Acquired, waits bool, err error) {
	got, waits, err = p.readAndAcquire(r, read, keys)
	if len(got) == 0 && r.Round == window.FirstRound && !r.Peek {
		p.exhaustedAt.Store(r.Now)
	}
	if len(got) > 0 && !p.service.hasSession(extensions.Member{Group: p.key.Group, ID: r.Member}) {
		p.withdraw(r.Member, got) // the session was closed meanwhile, perhaps before these records were acquired
		return nil, false, ErrSessionNotFound
	}
	return got, waits, err
}

func (p *Partition) readAndAcquire(r *window.Request, read func(from, to ids.Offset) (LogPart, error), keys KeyReader) (got []window.Acquired, waits bool, err error) {
	p.acquiring.Lock()
	defer p.acquiring.Unlock()
	s := p.service.Settings(p.key.Group).Settings
	if s.BackoffMs > 0 || s.Block || s.Schedule.On() {
		p.forgetDeleted(read)
	}
	for len(got) == 0 {
		if waits, err = p.refill(&s, keys); err != nil {
			return nil, false, err
		}
		var from, to ids.Offset
		if s.Order == window.ByKey {
			from, to, waits, err = p.nextInOrder(r, &s, keys)
		} else {
			from, to, err = p.next(r, &s)
		}
		if err != nil || from == to {
			return nil, waits, err
		}
		records, err := read(from, to)
		if err != nil {
			return nil, false, err
		}
		var moved bool
		if got, moved = p.acquire(r, &s, from, records); !moved {
			break
		}
	}
	return got, true, nil
}

// Next returns the range of offsets that a member must read to acquire up to count records. The range
// is empty if no record can be acquired until another member releases records.
func (p *Partition) Next(member string, count int32) (from, to ids.Offset, err error) {
	s := p.service.Settings(p.key.Group).Settings
	return p.next(&window.Request{Member: member, MaxRecords: count, Round: window.AnyRound}, &s)
}

func (p *Partition) next(r *window.Request, s *window.Settings) (from, to ids.Offset, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == errLoading {
		return 0, 0, nil
	}
	if p.err != nil {
		return 0, 0, p.err
	}
	if p.check.usedAt = p.service.Clock(); p.check.delays(r.Member) {
		return 0, 0, nil
	}
	if p.noteDelays(s); s.Order != window.ByKey && p.order.fetchedAt != nil {
		p.order = keyOrder{}
		p.window.ForgetKeys()
	}
	if p.withholds() {
		return 0, 0, nil
	}
	if s.Schedule.On() {
		p.followClock()
	}
	from, to = p.window.Next(r.MaxRecords, r.Round, s)
	return from, to, nil
}

// acquire acquires records that were read from the log. If the result `got` is empty and `moved` is
// true, the window has changed, and the caller can try the next records.
func (p *Partition) acquire(r *window.Request, s *window.Settings, from ids.Offset, records LogPart) (got []window.Acquired, moved bool) {
	isPaused := p.service.Settings(p.key.Group).Paused
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return nil, true // the caller then calls p.next, which returns the error
	}
	if isPaused || p.withholds() { // the pause or the drain has begun during the read
		return nil, false
	}
	truncated := p.truncate(records.LogStart)
	var skipped []deliverystate.Batch
	if from >= records.LogStart && len(records.Batches) > 0 && records.Schedule == s.Schedule {
		moved = s.Schedule.On() && p.postpone(records.Batches, s, r.Now)
		if !p.window.Busy() && !p.window.HasRetries() {
			p.movedAt = r.Now
		}
		got, skipped = p.window.Acquire(r, s, from, p.exemptReturned(records.Batches, s))
	}
	if len(got) > 0 {
		p.setTimer(r.Now + s.LockMs)
		u := p.unanswered[r.Member]
		if r.Now-u.lastAt >= min(s.LockMs, s.LongestLock()) { // these may be the same records again
			u.count = 0
		}
		for _, a := range got {
			u.count += int64(a.Last - a.First + 1)
		}
		p.unanswered[r.Member] = unansweredRecords{u.count, r.Now}
	}
	for _, a := range got {
		if a.Deliveries > 1 {
			p.counters.redeliveries.Add(int64(a.Last - a.First + 1))
		}
	}
	if truncated || len(skipped) > 0 {
		moved = true
		p.store(skipped, func(error) {})
	}
	return got, moved
}

// truncate finishes the records before the start of the log, and reports whether the window has changed. The caller holds p.mu.
func (p *Partition) truncate(logStart ids.Offset) bool {
	first := p.window.Start()
	p.noteLogStart(logStart)
	changed, lost := p.window.Truncate(logStart)
	if lost > 0 {
		p.counters.deleted.Add(lost)
		if p.service.Deleted != nil {
			go p.service.Deleted(p.key, window.Range{First: first, Last: logStart - 1}, lost)
		}
	}
	return changed
}

// LockedAt returns the time, in ms, at which the member has last locked records of the partition. ok
// is false if the member has no locked records.
func (p *Partition) LockedAt(member string) (ms int64, ok bool) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return 0, false
	}
	return p.window.LockedAt(member, &s)
}

// Acknowledge applies a member's acknowledgements, and calls the function `done` when they are stored.
// After an error, the member still has the records that it had acquired, unless the window has taken a part of them.
func (p *Partition) Acknowledge(member string, acks []window.Ack, done func(error)) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	err := p.err
	delete(p.unanswered, member)
	if err == errLoading && s.OutlastsLeader() {
		p.claims.waiting = append(p.claims.waiting, func() { p.Acknowledge(member, acks, done) })
		p.mu.Unlock()
		return
	}
	if err == errLoading {
		err = window.ErrRecordState // nothing was acquired since the election
	}
	var changes []deliverystate.Batch
	if err == nil {
		changes, err = p.window.Acknowledge(member, acks, &s, p.service.Clock())
	}
	if err == nil {
		p.service.countAcknowledged(acks)
	}
	if len(changes) > 0 {
		p.store(changes, func(notStored error) {
			p.stored(changes, notStored == nil)
			done(cmp.Or(notStored, err))
		})
	}
	if s.HasOptions() {
		p.setTimer(p.service.Clock() + s.LockMs) // a late renewal locks records again
	}
	p.mu.Unlock()
	if len(changes) == 0 {
		done(err)
	}
}

func (p *Partition) stored(changes []deliverystate.Batch, ok bool) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	p.window.Stored(changes, ok, &s, p.service.Clock())
	p.countGivenUp()
	p.watchDelays(&s)
	if !ok {
		p.setTimer(p.service.Clock()) // locks may have expired while the changes were being stored
	}
	p.mu.Unlock()
	p.changed()
}

// store writes changes of the window to the coordinator. The caller holds p.mu, and p.err is nil.
func (p *Partition) store(changes []deliverystate.Batch, done func(error)) {
	if slices.ContainsFunc(changes, func(b deliverystate.Batch) bool { return b.DeliveryState != deliverystate.Available }) {
		p.movedAt = p.service.Clock()
	}
	p.countGivenUp()
	state, version := p.nextWrite(changes), p.failed.version
	if state.StateEpoch, state.LeaderEpoch = p.stateEpoch, p.leader; p.numbered {
		state.Checkpoint.Sequence = p.service.nextSequence(p.sequence)
	}
	start, end, checkpoint := state.StartOffset, endOf(&state), state.Checkpoint.Limit() > 0
	p.writes++
	p.service.States.Write(p.key, state, func(err *kerr.Error) {
		if err == nil {
			done(nil)
		} else {
			p.dropIfInvalid(err)
			done(stateError(err))
		}
		p.mu.Lock()
		if p.writes--; err == nil {
			p.storedStart, p.storedEnd = start, max(p.storedEnd, end)
		} else if checkpoint {
			p.window.CheckpointFailed()
		}
		p.failed.written(&state, version, err == nil)
		p.writeDeadLetters()
		p.mu.Unlock()
		p.service.dropIfUnused(p)
	})
}

// giveBack is window.Window.GiveBack.
func (p *Partition) giveBack(member string, areUnread bool, within ...window.Range) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	found := p.err == nil && p.window.GiveBack(member, areUnread, within, &s)
	p.mu.Unlock()
	if found {
		p.changed()
	}
}

// release makes a member's acquired records available again.
func (p *Partition) release(member string) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	delete(p.order.fetchedAt, member)
	delete(p.unanswered, member)
	var released []deliverystate.Batch
	if p.err == nil {
		if released = p.window.Release(member, &s, p.service.Clock()); len(released) > 0 {
			p.watchDelays(&s)
			p.store(released, func(error) {})
		}
	}
	p.mu.Unlock()
	if len(released) > 0 {
		p.changed()
	}
}

// setTimer sets the timer to the given time, in ms. The timer then calls p.expire. If the timer is
// already set to an earlier time, setTimer does nothing. The caller holds p.mu.
func (p *Partition) setTimer(at int64) {
	if at >= p.timerAt || p.err != nil {
		return
	}
	p.timerAt = at
	wait := time.Duration(min(at-p.service.Clock(), math.MaxInt32)) * time.Millisecond // a scheduled time may be centuries away
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, p.expire)
	} else {
		p.timer.Reset(wait)
	}
}

// expire releases the records whose lock has expired, ends delays, and sets the timer for the remaining ones.
func (p *Partition) expire() {
	s := p.service.Settings(p.key.Group).Settings
	grace := p.service.graceOf(p.key.Group)
	p.mu.Lock()
	p.timerAt = math.MaxInt64
	var expired []deliverystate.Batch
	var due bool
	if p.err == nil {
		var next int64
		if expired, due, next = p.window.Expire(p.service.Clock(), &s, grace); len(expired) > 0 {
			p.counters.countExpiry(p.service.Clock())
			p.store(expired, func(error) {})
		}
		if p.refillAt <= p.service.Clock() {
			p.refillAt, due = math.MaxInt64, true
		}
		p.setTimer(min(next, p.refillAt))
		p.checkUnused()
	}
	p.mu.Unlock()
	p.service.dropIfUnused(p)
	if len(expired) > 0 || due {
		p.changed()
	}
}

// end marks the partition as unusable. From then on, its methods return err, and it stores nothing. The
// caller then calls changed. If the caller removes the partition from its group, it must call end before
// another Partition can load the state: a late write could overwrite what the other one has stored.
func (p *Partition) end(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endLocked(err)
}

func (p *Partition) endLocked(err error) {
	if p.err == nil || p.err == errLoading {
		p.err = err
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.stopClaims()
}

// endIfIdle ends the partition unless it loads, or still has to write its state or dead letters. It reports
// whether the partition has ended.
func (p *Partition) endIfIdle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.err != errLoading && p.writes == 0 && !p.letters.writing && !p.keptForRetries()
	if idle {
		p.wasIdle = p.wasIdle || p.err == nil
		p.endLocked(kerr.NotLeaderForPartition)
	}
	return idle
}

// dropIfInvalid drops the partition if the coordinator's error means that the state in this broker is no longer
// valid. This happens when another broker has become the leader, or when the group's offsets were changed.
func (p *Partition) dropIfInvalid(err *kerr.Error) {
	switch err.Code {
	case kerr.FencedStateEpoch.Code, kerr.GroupIDNotFound.Code:
		p.stale.Store(true)
	case kerr.FencedLeaderEpoch.Code:
		if p.service.Known(p.key) == p { // otherwise a later load may know more
			p.service.handOver(p) // if the metadata is late, Resign will not find the partition
		}
	case kerr.UnknownTopicOrPartition.Code:
	default:
		return
	}
	p.service.drop(p, stateError(err))
}

// stateError returns the error for a client after the coordinator has refused a change, as in
// Kafka.
func stateError(err *kerr.Error) error {
	switch err.Code {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code:
		return kerr.CoordinatorNotAvailable
	case kerr.GroupIDNotFound.Code, kerr.UnknownTopicOrPartition.Code:
		return err
	case kerr.FencedLeaderEpoch.Code, kerr.FencedStateEpoch.Code:
		return kerr.NotLeaderForPartition
	}
	return kerr.UnknownServerError
}
