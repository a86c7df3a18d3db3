package sharegroup

import (
	"maps"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A record that must come alone (window.Settings.ComesAlone) needs a poll of its own. Java and franz-go ask all brokers at
// once, and join their responses into one poll. So the broker takes a turn with such a member:
//
//  1. It gives the member no records until the member has answered for those that it has.
//  2. It asks the other brokers to pause the member, until each says that the member has none of its records.
//  3. It delivers the record, and renews the pauses until the member has answered. Long jobs need no renewal, because
//     the other brokers ask before each of their deliveries too.
//
// If two brokers ask at once, the one that has served the member less recently wins. A pause ends by itself, so a lost or
// late message only costs time.
//
// For Java and franz-go, each long job costs a round trip between the brokers. A broker that does not answer
// may add records to the poll.

const (
	pauseMs = 2000
	// The broker asks again after a tenth of the time for which the turn has lasted, within these limits.
	firstAskInterval = 2 * time.Millisecond
	lastAskInterval  = 500 * time.Millisecond
	// leastHold is short, because the turn may need acknowledgements that the client sends only after the response.
	leastHold = 50 * time.Millisecond
)

// Peers are the other brokers, and the group coordinators.
type Peers interface {
	// Self returns the id of this broker, and the number of the others.
	Self() (id ids.NodeID, others int)
	// Report calls Service.Progressed on all other brokers, in the background. The result waits for them.
	Report([]extensions.Progress) (wait func())
	// Pause calls Service.Pause on all other brokers. It reports whether the member is free on all that answer in time.
	Pause(extensions.Pause) (free bool)
	// TellCoordinator returns those of Workers.Busy that are not in their group, or none without an answer in time.
	TellCoordinator(*extensions.Workers) (gone []string)
}

// Attempt describes the records that one attempt of a fetch acquires, in a group with options.
type Attempt struct {
	extensions.Member
	Retry bool // the records were delivered before
	Alone bool // as window.Settings.ComesAlone
	Long  bool // the group has long jobs
	// InTurn is true if the client asks one broker at a time, and only after it has answered for all its records.
	InTurn bool
	Wake   func() // makes the next attempt at once
}

// Hold says why an attempt may not acquire records. The zero value lets it.
type Hold struct {
	Wait   time.Duration // until the last attempt of the fetch
	Asking bool          // the member will probably get the record as soon as the other brokers have answered
}

// turn is the state of a member while it fetches, is paused, or is wanted. The group's lock guards it. Times are in ms.
type turn struct {
	since        int64                // when the turn began, or the member last got a record in it
	fetching     int                  // attempts between BeginFetch and EndFetch
	pausedUntil  map[ids.NodeID]int64 // by the broker that has asked
	wantedUntil  int64                // this broker has a record that must come alone
	grantedUntil int64                // the other brokers have paused the member, and it has none of their records
	alone        bool                 // the member has such a record, and the pauses must last
	asked        bool                 // other brokers may have paused the member
	refused      bool                 // the member was not free on one of them
	asking       bool                 // askPeers runs
	timer        *time.Timer          // nil unless a call of askPeers is planned
	wake         func()               // of the fetch that is held
}

func (t *turn) age(now int64) time.Duration { return time.Duration(now-t.since) * time.Millisecond }

func (t *turn) wakeFetch() {
	if t.wake != nil {
		go t.wake()
		t.wake = nil
	}
}

// turnOf returns the current state of a member. The caller holds the group's lock, and then calls keepTurn.
func (s *Service) turnOf(m extensions.Member, now int64) *turn {
	st := s.stripeOf(m.Group)
	t := st.turns[m]
	if t == nil {
		t = &turn{since: now}
		st.turns[m] = t
	}
	maps.DeleteFunc(t.pausedUntil, func(_ ids.NodeID, until int64) bool { return until <= now })
	if t.wantedUntil <= now {
		t.wantedUntil = 0
	}
	t.alone = t.alone && !s.free(m, t)
	return t
}

// needsPauses reports whether the other brokers must give the member no records. The caller holds the group's lock.
func (s *Service) needsPauses(m extensions.Member, t *turn) bool {
	return t.alone || t.wantedUntil != 0 && s.free(m, t)
}

// keepTurn plans the next call of askPeers, or forgets a turn that is not needed. The caller holds the group's lock.
func (s *Service) keepTurn(m extensions.Member, t *turn) {
	active := t.alone || t.asked || t.wantedUntil != 0 || len(t.pausedUntil) > 0
	switch {
	case t.asking:
	case t.asked != s.needsPauses(m, t):
		t.asking = true
		go s.askPeers(m, t)
	case t.timer != nil:
	case active:
		wait := min(max(t.age(s.Clock())/10, firstAskInterval), lastAskInterval)
		t.timer = time.AfterFunc(wait, func() { s.askAgain(m, t) })
	case t.fetching == 0:
		delete(s.stripeOf(m.Group).turns, m)
	}
}

// free reports whether a member works on no record of this broker. The caller holds the group's lock.
func (s *Service) free(m extensions.Member, t *turn) bool {
	if g := s.stripeOf(m.Group).groups[m.Group]; g != nil {
		for _, p := range g.partitions {
			if p.occupies(m.ID) {
				return false
			}
		}
	}
	return t.fetching == 0
}

func (s *Service) self() (id ids.NodeID, others int) {
	if s.Peers == nil {
		return ids.NoNode, 0
	}
	return s.Peers.Self()
}

// BeginFetch is called before a member of a group with options acquires records. If the result is the zero value, the
// caller must call EndFetch.
func (s *Service) BeginFetch(a *Attempt) Hold {
	_, others := s.self()
	st := s.stripeOf(a.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	now := s.Clock()
	s.startWatching(a.Group)
	t := s.turnOf(a.Member, now)
	defer s.keepTurn(a.Member, t)
	h := s.hold(a, t, others > 0, now)
	if h != (Hold{}) {
		t.wake = a.Wake
		return h
	}
	t.fetching++
	t.alone = a.Alone && !a.InTurn && !a.Long
	if x := s.sessionOf(a.Member); x != nil && !a.Retry {
		x.offerNewJobs(now)
	}
	return Hold{}
}

// hold decides about an attempt, and records whether it wants a turn. The caller holds the group's lock.
func (s *Service) hold(a *Attempt, t *turn, hasPeers bool, now int64) Hold {
	held := Hold{Wait: max(leastHold, t.age(now)/4)}
	if len(t.pausedUntil) > 0 || t.alone {
		return held
	}
	t.wantedUntil = 0
	if !a.Alone || a.InTurn {
		return Hold{}
	}
	if x := s.sessionOf(a.Member); x != nil && hasPeers && !a.Long {
		if wait := x.yield(now); wait > 0 {
			return Hold{Wait: wait}
		}
	}
	t.wantedUntil = now + pauseMs
	if !s.free(a.Member, t) {
		return held
	}
	if hasPeers && t.grantedUntil <= now {
		held.Asking = !t.refused
		return held
	}
	return Hold{}
}

// EndFetch is called after the member has acquired its records, or has found none.
func (s *Service) EndFetch(a *Attempt, delivered bool) {
	st := s.stripeOf(a.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	now := s.Clock()
	t := st.turns[a.Member]
	t.fetching--
	t.wantedUntil = 0
	if x := s.sessionOf(a.Member); x != nil && delivered {
		t.since, x.servedAt = now, now
		x.delivered(a.Retry, now)
		if a.Alone && !a.InTurn {
			x.turnAt = s.Now().UnixMilli()
		}
	}
	s.keepTurn(a.Member, t)
}

// ForgoTurn is called instead of BeginFetch if this broker has no long job for the member.
func (s *Service) ForgoTurn(m extensions.Member) {
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	s.startWatching(m.Group)
	if t := st.turns[m]; t != nil {
		t.wantedUntil = 0
		s.keepTurn(m, t)
	}
}

func (s *Service) askAgain(m extensions.Member, t *turn) {
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	idle := !t.asking
	t.timer, t.asking = nil, true
	st.mu.Unlock()
	if idle {
		s.askPeers(m, t)
	}
}

// askPeers begins, renews or ends the pauses on the other brokers. The caller has set t.asking.
func (s *Service) askPeers(m extensions.Member, t *turn) {
	id, others := s.self()
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	began := s.Clock()
	needed := s.needsPauses(m, s.turnOf(m, began))
	send := others > 0 && (needed || t.asked)
	r := extensions.Pause{Member: m, From: id, End: !needed, ServedAt: s.lastTurnAt(m)}
	t.asked = needed
	if !needed {
		t.grantedUntil = 0
	}
	st.mu.Unlock()
	free := send && s.Peers.Pause(r)
	st.mu.Lock()
	defer st.mu.Unlock()
	t.asking, t.grantedUntil, t.refused = false, 0, needed && !free
	if free && needed && (t.wantedUntil != 0 || t.alone) {
		t.grantedUntil = began + pauseMs/2 // the other half is for the next renewal
	}
	if t.grantedUntil != 0 && !t.alone {
		t.wakeFetch()
	}
	s.keepTurn(m, t)
}

// lastTurnAt returns the value for Pause.ServedAt. The caller holds the group's lock.
func (s *Service) lastTurnAt(m extensions.Member) int64 {
	if x := s.sessionOf(m); x != nil {
		return x.turnAt
	}
	return 0
}

// Pause handles the request of another broker. It reports whether the member is paused, and has no record of this broker.
func (s *Service) Pause(r extensions.Pause) (free bool) {
	id, _ := s.self()
	st := s.stripeOf(r.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	now := s.Clock()
	t := s.turnOf(r.Member, now)
	defer s.keepTurn(r.Member, t)
	servedAt := s.lastTurnAt(r.Member)
	comesFirst := servedAt < r.ServedAt || servedAt == r.ServedAt && id < r.From
	keepsTurn := func() bool { return t.wantedUntil != 0 && comesFirst && s.free(r.Member, t) }
	if r.End || keepsTurn() {
		delete(t.pausedUntil, r.From)
		if r.End && len(t.pausedUntil) == 0 {
			t.wakeFetch()
		}
		return false
	}
	if t.pausedUntil == nil {
		t.pausedUntil = map[ids.NodeID]int64{}
	}
	t.pausedUntil[r.From], t.wantedUntil, t.grantedUntil = now+pauseMs, 0, 0
	return s.free(r.Member, t)
}
