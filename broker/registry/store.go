// Package registry keeps a broker's copy of the schema registry, and validates records with it. Package subjects has the
// decisions, and package rest the HTTP API.
//
// Each broker reads the first partition of _schemas from its leader, and decides changes on its own copy. The leader appends
// the records of a change only if its log ends where that copy does. So a stale, late or repeated write has no effect, and
// the registry needs no election.
package registry

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// Options configure a Store. All are required.
type Options struct {
	Image      func() *image.Image
	Config     func() *configs.Values
	Dial       coord.DialPeer
	Controller replica.Controller
	Now        func() time.Time
	Logger     *zap.Logger
	CacheBytes int64 // lowers the memory for parsed schemas, unless it is 0
}

// Store is safe for concurrent use. It has no goroutine and no connection until its first use.
type Store struct {
	o       Options
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	leaders *coord.Leaders
	wake    chan struct{}
	// unrecorded has an element if the topic may have a higher id than the metadata.
	unrecorded chan struct{}

	current atomic.Pointer[view] // nil until the topic was read to its end
	writer  writer
	schemas schemaCache
	// parsing and checking limit the CPU for the schemas of HTTP requests, and for the payloads of records.
	parsing  slots
	checking *turns

	requests [resultCount]atomic.Int64
	refusals refusalLog

	mu         sync.Mutex // guards the fields below
	started    bool
	nextRound  chan struct{} // closed after a round of reading that has not begun yet; nil if nobody waits for one
	roundBegan time.Time     // zero between rounds
	roundErr   error         // of the last attempt
}

// view is the state at a position of the topic.
type view struct {
	state  *subjects.State
	topic  ids.TopicID // zero if the topic does not exist
	next   ids.Offset
	leader ids.LeaderAndEpoch // whose log has exactly these records before next
	// lostID is the highest id that was given out if the topic lacks it, and otherwise 0.
	lostID int32
	// skipped counts the invalid records, of which the first is at firstSkipped. The last was read at skippedAt.
	skipped      int
	firstSkipped ids.Offset
	skippedAt    time.Time
}

var partition = ids.TopicPartition{Topic: ids.SchemasTopic}

const (
	// pollInterval is the time after which validation notices a deletion. Requests do not wait for it.
	pollInterval = 2 * time.Second
	// briefWait is how long a caller waits for the topic if it can do without.
	briefWait      = 2 * time.Second
	requestTimeout = 10 * time.Second
	retryDelay     = 20 * time.Millisecond
	// outageWarningDelay is longer than the election of a new leader takes.
	outageWarningDelay = 15 * time.Second
)

// New returns a Store that has read nothing.
func New(o Options) *Store {
	cores := max(1, machine.Threads()/2)
	s := &Store{o: o, leaders: coord.NewLeaders(o.Dial, o.Image), wake: make(chan struct{}, 1), unrecorded: make(chan struct{}, 1),
		writer: writer{turn: make(slots, 1)}, parsing: make(slots, min(cores, 4)), checking: newTurns(cores)}
	s.schemas.limit = int(min(cmp.Or(o.CacheBytes, maxCacheBytes), maxCacheBytes))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Start begins to read the topic, so that the first request need not wait for that.
func (s *Store) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started {
		s.started = true
		s.running.Go(s.follow)
		s.running.Go(s.recordHighestIDs)
	}
}

// Close ends all calls.
func (s *Store) Close() {
	s.mu.Lock()
	s.started = true
	s.mu.Unlock()
	s.cancel()
	s.leaders.Close()
	s.running.Wait()
}

// Known returns the latest state that this broker has read, or nil.
func (s *Store) Known() *subjects.State {
	if v := s.current.Load(); v != nil {
		return v.state
	}
	return nil
}

// Sync returns a state with all changes that any node has acknowledged before the call.
func (s *Store) Sync(ctx context.Context) (*subjects.State, error) {
	s.Start()
	s.mu.Lock()
	if s.nextRound == nil {
		s.nextRound = make(chan struct{})
	}
	round := s.nextRound
	s.mu.Unlock()
	signal(s.wake)
	select {
	case <-round:
		return s.Known(), nil
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return nil, subjects.Errorf(subjects.TimedOut, "The topic %s cannot be read now, so try again: %v", ids.SchemasTopic, cmp.Or(s.roundErr, logread.ErrNoAnswer))
}

// SyncBriefly is like Sync, but fails at once if reading has already taken briefWait.
func (s *Store) SyncBriefly(ctx context.Context) (*subjects.State, error) {
	s.mu.Lock()
	began := cmp.Or(s.roundBegan, time.Now())
	s.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, began.Add(briefWait))
	defer cancel()
	return s.Sync(ctx)
}

// follow reads the topic to its end for each group of callers of Sync, and regularly.
func (s *Store) follow() {
	r := &reader{store: s, view: view{state: subjects.NewState()}}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for s.readRound(r) {
		select {
		case <-s.wake:
		case <-poll.C:
		case <-s.ctx.Done():
			return
		}
	}
}

// readRound tries until it succeeds, and returns false after Close.
func (s *Store) readRound(r *reader) bool {
	s.mu.Lock()
	waiting := s.nextRound
	began, warned := time.Now(), false
	s.nextRound, s.roundBegan = nil, began
	s.mu.Unlock()
	for delay := retryDelay / 4; ; delay = min(2*delay, 500*time.Millisecond) {
		err := explainDenial(r.catchUp(waiting != nil))
		s.mu.Lock()
		if s.roundErr = err; err == nil {
			s.roundBegan = time.Time{}
		}
		s.mu.Unlock()
		if err == nil {
			break
		}
		if !sleep.For(s.ctx, delay) {
			return false
		}
		if !warned && time.Since(began) > outageWarningDelay {
			warned = true
			s.o.Logger.Warn("The schema registry cannot read "+ids.SchemasTopic+", so it refuses changes and unknown ids", zap.Error(err))
		}
	}
	if warned {
		s.o.Logger.Info("The schema registry can read " + ids.SchemasTopic + " again")
	}
	if waiting != nil {
		close(waiting)
	}
	return true
}

// signal gives c an element unless it has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// slots limits the goroutines that do something at the same time.
type slots chan struct{}

func (s slots) take(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s slots) release() { <-s }
