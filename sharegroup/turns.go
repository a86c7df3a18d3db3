package sharegroup

import (
	"maps"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// A record that must come alone (window.Request.Alone) needs a poll of its own, and clients join the responses of all
// brokers into one poll. So the broker takes a turn with the member:
//
//  1. It gives the member no records until the member has answered for those that it has.
//  2. It asks the other brokers to pause the member, until each says that the member has none of its records.
//  3. It delivers the record, and renews the pauses until the member has answered.
//
// If two brokers ask at once, the lower id wins. A pause ends by itself, so a lost or late message only costs time.

const (
	pauseMs          = 2000
	firstAskInterval = 2 * time.Millisecond
	lastAskInterval  = 100 * time.Millisecond
	// A member whose locks have expired may still work, and would let the next lock expire too. It is not free before it
	// answers, or before this many lock durations have passed.
	unansweredLocks = 10
)

// Member identifies a member of a group.
type Member struct {
	Group string `json:"group"`
	ID    string `json:"member"`
}

// Pause asks a broker to give a member no records for a short time, or ends this time.
type Pause struct {
	Member
	From ids.NodeID `json:"from"`
	End  bool       `json:"end"`
	// Progress makes the request a report instead. It names no member and has End, so that older brokers ignore it.
	Progress []Progress `json:"progress,omitempty"`
}

// Peers are the other brokers.
type Peers interface {
	// Self returns the id of this broker, and the number of the others.
	Self() (id ids.NodeID, others int)
	// Report calls Service.Progressed on all of them, and does not wait.
	Report([]Progress)
	// Pause calls Service.Pause on all of them. It reports whether the member is free on all that answer in time.
	Pause(Pause) (free bool)
}

// Permit says which records one attempt of a fetch may acquire.
type Permit uint8

// The results of BeginFetch.
const (
	NoRecords Permit = iota
	OneRecord        // with window.Request.Alone
	AnyRecords
)

// turn is the state of a member while it fetches, is paused, or is wanted. Service.mu guards it. Times are in ms.
type turn struct {
	fetching     int                  // attempts between BeginFetch and EndFetch
	pausedUntil  map[ids.NodeID]int64 // by the broker that has asked
	wantedUntil  int64                // this broker has a record that must come alone
	grantedUntil int64                // the other brokers have paused the member, and it has none of their records
	alone        bool                 // the member has such a record
	watched      bool                 // a call of watchTurn is planned or running
	asked        bool                 // other brokers may have paused the member
}

// turnOf returns the current state of a member. The caller holds s.mu, and then calls keepTurn.
func (s *Service) turnOf(m Member, now int64) *turn {
	t := s.turns[m]
	if t == nil {
		t = &turn{}
		s.turns[m] = t
	}
	maps.DeleteFunc(t.pausedUntil, func(_ ids.NodeID, until int64) bool { return until <= now })
	if t.wantedUntil <= now {
		t.wantedUntil = 0
	}
	t.alone = t.alone && !s.free(m, t)
	return t
}

// keepTurn plans the next call of watchTurn, or forgets a turn that is not needed. The caller holds s.mu.
func (s *Service) keepTurn(m Member, t *turn, round int) {
	switch {
	case t.watched:
	case t.alone || t.asked || t.wantedUntil != 0 || len(t.pausedUntil) > 0:
		t.watched = true
		time.AfterFunc(backoff.Delay(firstAskInterval, lastAskInterval, round), func() { s.watchTurn(m, round) })
	case t.fetching == 0:
		delete(s.turns, m)
	}
}

// free reports whether a member works on no record of this broker. The caller holds s.mu.
func (s *Service) free(m Member, t *turn) bool {
	if g := s.groups[m.Group]; g != nil {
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

// BeginFetch is called before a member of a group with options acquires records. The parameter `alone` is true if
// NextComesAlone is true for one of its partitions. Unless the result is NoRecords, the caller must call EndFetch.
func (s *Service) BeginFetch(m Member, alone bool) Permit {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Clock()
	t := s.turnOf(m, now)
	defer s.keepTurn(m, t, 1)
	if len(t.pausedUntil) > 0 || t.alone {
		return NoRecords
	}
	if t.wantedUntil = 0; !alone {
		t.fetching++
		return AnyRecords
	}
	t.wantedUntil = now + pauseMs
	if _, others := s.self(); others > 0 && t.grantedUntil <= now || !s.free(m, t) {
		return NoRecords
	}
	t.fetching, t.alone = 1, true
	return OneRecord
}

// EndFetch is called after the member has acquired its records.
func (s *Service) EndFetch(m Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.turns[m]
	t.fetching--
	s.keepTurn(m, t, 1)
}

// watchTurn begins, renews or ends the pauses on the other brokers.
func (s *Service) watchTurn(m Member, round int) {
	id, others := s.self()
	s.mu.Lock()
	began := s.Clock()
	t := s.turnOf(m, began)
	needed := t.alone || t.wantedUntil != 0 && s.free(m, t)
	send := others > 0 && (needed || t.asked)
	if t.asked = needed; !needed {
		t.grantedUntil = 0
	}
	s.mu.Unlock()
	free := send && s.Peers.Pause(Pause{Member: m, From: id, End: !needed})
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.watched, t.grantedUntil = false, 0; free && needed && t.wantedUntil != 0 {
		t.grantedUntil = began + pauseMs/2 // the other half is for the next renewal
	}
	s.keepTurn(m, t, round+1)
}

// Pause handles the request of another broker. It reports whether the member is paused, and has no record of this broker.
func (s *Service) Pause(r Pause) (free bool) {
	id, _ := s.self()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Clock()
	t := s.turnOf(r.Member, now)
	defer s.keepTurn(r.Member, t, 1)
	if r.End || t.wantedUntil != 0 && id < r.From {
		delete(t.pausedUntil, r.From)
		return false
	}
	if t.pausedUntil == nil {
		t.pausedUntil = map[ids.NodeID]int64{}
	}
	t.pausedUntil[r.From], t.wantedUntil, t.grantedUntil = now+pauseMs, 0, 0
	return s.free(r.Member, t)
}

// NextComesAlone reports whether the next record needs the permit OneRecord.
func (p *Partition) NextComesAlone(s *window.Settings) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && !p.resigned.Load() && p.window.NextComesAlone(s)
}

// awaitAnswer records that a member has got records. The caller holds p.mu.
func (p *Partition) awaitAnswer(r *window.Request, s *window.Settings) {
	if !s.HasOptions() {
		return
	}
	if p.unanswered == nil {
		p.unanswered = map[string]int64{}
	}
	maps.DeleteFunc(p.unanswered, func(_ string, until int64) bool { return until <= r.Now })
	p.unanswered[r.Member] = r.Now + unansweredLocks*s.LockMs
}

// occupies reports whether a member may still work on records of the partition. Clients send a former leader no answers.
func (p *Partition) occupies(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.resigned.Load() {
		return false
	}
	_, locked := p.window.LockedAt(member, &p.delays.settings)
	return locked || p.unanswered[member] > p.service.Clock()
}
