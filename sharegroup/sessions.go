package sharegroup

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Errors of sessions.
var (
	ErrSessionNotFound = errors.New("the member has no share session")
	ErrSessionEpoch    = errors.New("invalid share session epoch")
	ErrSessionLimit    = errors.New("the share sessions of the broker are at their limit")
)

// Epochs of requests that begin and end a session.
const (
	InitialEpoch int32 = 0
	FinalEpoch   int32 = -1
)

// Limits for the partitions of one session, and of all sessions. A request of a few bytes is processed for
// all partitions of its session, also for those that do not exist. Kafka has no limit.
const (
	maxSessionPartitions = 100_000
	maxPartitions        = 1 << 20
)

// Conn is the connection of a member. When it ends, the session is closed.
type Conn interface {
	OnEnd(func())
}

// session has the partitions that a member fetches from this broker.
type session struct {
	conn       Conn
	epoch      int32 // expected in the next request
	partitions []SessionPartition
	pace
}

// SessionPartition is a partition of a session.
type SessionPartition struct {
	ids.TopicIDPartition
	// Report is true if the partition is new in the session. The next response must then contain it, even
	// without records.
	Report bool
}

// SessionRequest is the part of a ShareFetch that concerns its session.
type SessionRequest struct {
	Group, Member string
	Epoch         int32
	Conn          Conn
	Add, Forget   []ids.TopicIDPartition
}

// Open applies a ShareFetch to its session, and returns the partitions to fetch. After a request
// with FinalEpoch the caller must call Close.
func (s *Service) Open(r *SessionRequest) ([]SessionPartition, error) {
	if r.Epoch == InitialEpoch {
		return s.create(r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x, err := s.advance(r.Group, r.Member, r.Epoch)
	if err != nil || r.Epoch == FinalEpoch {
		return nil, err
	}
	if err := s.update(x, r); err != nil {
		return nil, err
	}
	out := append([]SessionPartition(nil), x.partitions...)
	for i := range x.partitions {
		x.partitions[i].Report = false
	}
	return out, nil
}

// Continue applies a ShareAcknowledge to its session. After a request with FinalEpoch the caller
// must call Close.
func (s *Service) Continue(group, member string, epoch int32) error {
	if epoch == InitialEpoch {
		return ErrSessionEpoch
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.advance(group, member, epoch)
	return err
}

// advance returns a session. It increases the epoch of the session, unless the request ends the
// session. The caller holds s.mu.
func (s *Service) advance(group, member string, epoch int32) (*session, error) {
	g := s.groups[group]
	if g == nil || g.sessions[member] == nil {
		return nil, ErrSessionNotFound
	}
	x := g.sessions[member]
	switch {
	case epoch == FinalEpoch:
	case epoch != x.epoch:
		return nil, ErrSessionEpoch
	case x.epoch == math.MaxInt32:
		x.epoch = 1
	default:
		x.epoch++
	}
	return x, nil
}

// create begins a session. If the member already has a session, the new session replaces it, and the
// records of the member stay acquired.
func (s *Service) create(r *SessionRequest) ([]SessionPartition, error) {
	s.mu.Lock()
	g := s.groups[r.Group]
	if g == nil {
		g = newGroup()
	}
	old, x := g.sessions[r.Member], &session{conn: r.Conn, epoch: 1}
	replaced := 0 // partitions of the old session
	if old != nil {
		replaced = len(old.partitions)
	}
	s.partitions -= replaced
	if old == nil && s.sessions >= s.MaxSessions || s.update(x, r) != nil {
		s.partitions += replaced
		s.mu.Unlock()
		return nil, ErrSessionLimit
	}
	if old == nil {
		s.sessions++
	}
	out := append([]SessionPartition(nil), x.partitions...)
	for i := range x.partitions {
		x.partitions[i].Report = false
	}
	g.sessions[r.Member], s.groups[r.Group] = x, g
	known := s.conns[r.Conn]
	s.conns[r.Conn] = true
	s.mu.Unlock()
	if !known {
		r.Conn.OnEnd(func() { s.disconnected(r.Conn) })
	}
	return out, nil
}

// update adds and removes partitions. If the session would then have too many, update changes nothing and
// returns ErrSessionLimit. The caller holds s.mu.
func (s *Service) update(x *session, r *SessionRequest) error {
	before := len(x.partitions)
	// Each session may have an equal part of maxPartitions, even if other sessions have used up all of it.
	most := min(maxSessionPartitions, max(maxPartitions/max(s.MaxSessions, 1), before+maxPartitions-s.partitions))
	at := make(map[ids.TopicIDPartition]bool, before+len(r.Add))
	for _, p := range x.partitions {
		at[p.TopicIDPartition] = true
	}
	for _, tp := range r.Add {
		if at[tp] {
			continue
		}
		if len(x.partitions) >= most {
			x.partitions = x.partitions[:before]
			return ErrSessionLimit
		}
		at[tp] = true
		x.partitions = append(x.partitions, SessionPartition{tp, true})
	}
	defer func() { s.partitions += len(x.partitions) - before }()
	if len(r.Forget) == 0 {
		return nil
	}
	for _, tp := range r.Forget {
		delete(at, tp)
	}
	kept := x.partitions[:0]
	for _, p := range x.partitions {
		if at[p.TopicIDPartition] {
			kept = append(kept, p)
		}
	}
	x.partitions = kept
	return nil
}

// hasSession reports whether a member has a session.
func (s *Service) hasSession(group, member string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[group]
	return g != nil && g.sessions[member] != nil
}

// HasLocks reports whether a member has locked records of any partition.
func (s *Service) HasLocks(group, member string) bool {
	var partitions []*Partition
	s.mu.Lock()
	if g := s.groups[group]; g != nil {
		partitions = slices.Collect(maps.Values(g.partitions))
	}
	s.mu.Unlock()
	return slices.ContainsFunc(partitions, func(p *Partition) bool {
		_, locked := p.LockedAt(member)
		return locked
	})
}

// Close ends a session, and releases the records that the member has acquired.
func (s *Service) Close(group, member string) {
	s.closeIf(group, member, true, func(*session) bool { return true })
}

func (s *Service) closeIf(name, member string, release bool, f func(*session) bool) {
	s.mu.Lock()
	g := s.groups[name]
	if g == nil || g.sessions[member] == nil || !f(g.sessions[member]) {
		s.mu.Unlock()
		return
	}
	s.partitions -= len(g.sessions[member].partitions)
	delete(g.sessions, member)
	s.answeredAt.Delete(Member{name, member})
	s.sessions--
	s.removeIfEmpty(name, g)
	partitions := slices.Collect(maps.Values(g.partitions))
	s.mu.Unlock()
	for _, p := range partitions {
		if release {
			p.release(member)
		}
		s.dropIfUnused(p)
	}
}

// disconnected closes the sessions of a connection that has ended. In a group with an order the locks remain, because
// the member may still work on its records.
func (s *Service) disconnected(c Conn) {
	type name struct{ group, member string }
	var ended []name
	s.mu.Lock()
	delete(s.conns, c)
	for group, g := range s.groups {
		for member, x := range g.sessions {
			if x.conn == c {
				ended = append(ended, name{group, member})
			}
		}
	}
	s.mu.Unlock()
	for _, n := range ended {
		s.closeIf(n.group, n.member, s.Settings(n.group).Order == window.Unordered, func(x *session) bool { return x.conn == c })
	}
}
