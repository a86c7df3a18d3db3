package conn

import (
	"bufio"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
)

// ErrSilent ends a connection on which an answer is overdue, when a new connection works. The request may still be executed.
var ErrSilent = errors.New("the other node has sent nothing for too long")

const (
	// leastSilence keeps a property with the value 0 from replacing connections in a loop.
	leastSilence = 10 * time.Millisecond
	// The delay between two attempts to open a spare connection doubles from firstSpareDelay to longestSpareDelay.
	firstSpareDelay, longestSpareDelay = 50 * time.Millisecond, time.Second
	// spareTimeout limits one such attempt.
	spareTimeout = 10 * time.Second
	// spareLifetime is the time for which a spare connection waits for its user.
	spareLifetime = 2 * time.Second
)

// Silence replaces the connections to one node that have stopped delivering, such as those that a firewall has forgotten.
//
// When an answer is overdue, Silence opens a spare connection, and ends the old one only when the spare one has answered. New
// connections may be impossible for hours, without DNS or with an expired certificate, while the old ones still work.
//
// Each byte restarts the time, so a slow link goes on. A node that is only slow to answer looks silent, so the next
// connections get twice the time.
//
// Its users let an answer be overdue for these times, in addition to answerTime and sendTime:
//   - Fetch of a follower or of a repair: half a session, or replica.socket.timeout.ms if that is set.
//   - Markers, additions to transactions and share states: half a session, or request.timeout.ms if that is set. Apache
//     Kafka does not recognize late copies, so a marker waits 30 s for it.
//   - Heartbeats, ISR changes, producer ids and checks of readiness: 0.4 sessions.
//   - The quorum's requests: a third of its fetch timeout, or controller.quorum.request.timeout.ms if that is set.
//
// Forwarded requests and dead letters wait for their full timeouts, because a repetition would be executed again.
//
// A new connection gets at least 3 s for TLS and the login. If its request gives up sooner, the next request uses it. A
// connection to a former controller stays open until there is one to its successor. While new connections are
// impossible, a voter whose fetch timeout has passed pauses its broker for up to two election timeouts.
type Silence struct {
	limit   time.Duration
	dial    DialFunc
	resumed func()

	mu      sync.Mutex // guards the fields below; no other lock is taken while it is held
	watched map[*watchedReader]struct{}
	// overdue has the limit that each overdue connection has exceeded, or 0 if only its caller has stopped waiting.
	overdue    map[*watchedReader]time.Duration
	stopSearch context.CancelFunc // nil while no connection is overdue
	spare      *Exchange
	endedAt    time.Time     // when a connection that had exceeded its limit was last ended
	waited     time.Duration // that limit
}

// NewSilence returns a Silence that lets an answer be overdue for the given time, and then calls dial for a spare
// connection. It calls resumed, which may be nil, when an overdue connection delivers again.
func NewSilence(limit time.Duration, dial DialFunc, resumed func()) *Silence {
	return &Silence{limit: max(limit, leastSilence), dial: dial, resumed: resumed,
		watched: map[*watchedReader]struct{}{}, overdue: map[*watchedReader]time.Duration{}}
}

// Client is like DialNode, for a connection that s watches. It takes the spare connection if there is one.
func (s *Silence) Client(ctx context.Context, dial DialFunc, clientID string) (*Client, error) {
	x, err := s.connect(ctx, dial, clientID)
	if err != nil {
		return nil, err
	}
	c := newClient(x.nc, clientID)
	c.versions = x.versions
	c.in.watch(s, clientID, func(alsoBusy bool) {
		c.endIf(ErrSilent, func() bool { return alsoBusy || len(c.pending) == 0 })
	})
	go c.read()
	return c, nil
}

// Exchange is like Client, for an Exchange.
func (s *Silence) Exchange(ctx context.Context, dial DialFunc, clientID string) (*Exchange, error) {
	x, err := s.connect(ctx, dial, clientID)
	if err != nil {
		return nil, err
	}
	x.in.Reader = bufio.NewReaderSize(x.nc, peekLarge) // one system call reads the size and the rest of a small response
	x.in.fetches = true
	x.in.watch(s, clientID, func(alsoBusy bool) {
		if alsoBusy {
			x.in.expired.Store(true)
			discardUnsent(x.nc)
			x.nc.Close()
		}
	})
	return x, nil
}

// connect returns the spare connection or a new one, with the versions of the node.
func (s *Silence) connect(ctx context.Context, dial DialFunc, clientID string) (*Exchange, error) {
	s.mu.Lock()
	x := s.spare
	s.spare = nil
	s.mu.Unlock()
	if x == nil {
		return dialExchange(ctx, dial, clientID)
	}
	x.clientID = clientID
	return x, nil
}

func dialExchange(ctx context.Context, dial DialFunc, clientID string) (*Exchange, error) {
	nc, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	return NewNodeExchange(ctx, nc, clientID)
}

// FetchIsLate reports whether an Exchange has used up half of the limit. Other requests may wait for a third node.
func (s *Silence) FetchIsLate() bool {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.watched))
	s.mu.Unlock()
	return slices.ContainsFunc(all, func(w *watchedReader) bool { return w.fetches && w.isLateBy(s.limit/2) })
}

// add returns the limit for a new connection, and the time from which it applies for slowPeriod.
func (s *Silence) add(w *watchedReader) (raised time.Duration, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watched[w] = struct{}{}
	return max(s.limit, 2*s.waited), s.endedAt
}

func (s *Silence) forget(w *watchedReader) {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watched, w)
	}
}

// suspect records an overdue connection, and begins the search for a spare one.
func (s *Silence) suspect(w *watchedReader, exceeded time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overdue[w] = exceeded
	if s.stopSearch == nil {
		var ctx context.Context
		ctx, s.stopSearch = context.WithCancel(context.Background())
		go s.search(ctx, w.clientID)
	}
}

// clear undoes suspect.
func (s *Silence) clear(w *watchedReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.overdue, w)
	if len(s.overdue) == 0 && s.stopSearch != nil {
		s.stopSearch()
		s.stopSearch = nil
	}
}

// search tries to open a spare connection, until no connection is overdue.
func (s *Silence) search(ctx context.Context, clientID string) {
	for attempt := 1; ; attempt++ {
		once, cancel := context.WithTimeout(ctx, max(spareTimeout, s.limit))
		x, err := dialExchange(once, s.dial, clientID)
		cancel()
		if err == nil {
			s.replace(ctx, x)
			return
		}
		if !sleep.For(ctx, backoff.Delay(firstSpareDelay, longestSpareDelay, attempt)) {
			return
		}
	}
}

// replace ends the overdue connections, unless the search has been stopped. If one has exceeded its limit, replace also
// ends the idle ones: if they are dead too, each would cost its next request the same time.
func (s *Silence) replace(search context.Context, spare *Exchange) {
	s.mu.Lock()
	if search.Err() != nil {
		s.mu.Unlock()
		spare.Close()
		return
	}
	s.stopSearch()
	overdue, unused := s.overdue, s.spare
	s.overdue, s.stopSearch, s.spare = map[*watchedReader]time.Duration{}, nil, spare
	var others []*watchedReader
	if exceeded := slices.Max(slices.Collect(maps.Values(overdue))); exceeded > 0 {
		s.endedAt, s.waited = time.Now(), exceeded
		others = slices.Collect(maps.Keys(s.watched))
	}
	s.mu.Unlock()
	if unused != nil {
		unused.Close()
	}
	for _, w := range others {
		w.end(false)
	}
	for w := range overdue {
		w.end(true)
	}
	time.AfterFunc(spareLifetime, func() { s.closeSpare(spare) })
}

func (s *Silence) closeSpare(x *Exchange) {
	s.mu.Lock()
	unused := s.spare == x
	if unused {
		s.spare = nil
	}
	s.mu.Unlock()
	if unused {
		x.Close()
	}
}
