package sharegroup

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Options are the dependencies of a Service.
type Options struct {
	States   sharestate.Persister
	Settings func(group string) Settings // the group's current settings
	// StartOffset returns the first offset for a group that has not read from the partition yet
	// (share.auto.offset.reset).
	StartOffset func(sharestate.Key, ids.LeaderEpoch) (ids.Offset, error)
	// WriteDeadLetters writes records to the dead-letter topic of a group. It returns at once, and calls
	// the function `done` later on another goroutine. After kerr.NotLeaderForPartition another broker has
	// to write the records. After any other error, nobody tries to write the records again.
	// WriteDeadLetters is nil if there are no dead-letter topics.
	WriteDeadLetters func(k sharestate.Key, leader ids.LeaderEpoch, letters []window.DeadLetter, done func(error))
	// Changed is called when one of the members that wait for records of a partition must try again.
	Changed     func(sharestate.Key)
	Clock       func() int64 // ms
	MaxSessions int          // group.share.max.share.sessions
}

// Settings are the settings of a group.
type Settings struct {
	window.Settings
	ReadCommitted bool // share.isolation.level
}

// Service has the share groups of this broker.
type Service struct {
	Options
	acknowledged [window.Renew + 1]atomic.Int64 // records, by the type of their acknowledgement

	mu         sync.Mutex // guards the fields below and all sessions; must not be locked while a Partition is locked
	groups     map[string]*group
	conns      map[Conn]bool // connections that must close sessions when they end
	sessions   int
	partitions int // of all sessions
}

// group is a share group with at least one session.
type group struct {
	sessions   map[string]*session // by member
	partitions map[ids.TopicIDPartition]*Partition
}

// New returns a Service without groups.
func New(o Options) *Service {
	return &Service{Options: o, groups: map[string]*group{}, conns: map[Conn]bool{}}
}

// Partition returns the share partition of the key k. The parameter `leader` is the epoch in which
// this broker leads the partition. If the share partition is new, it begins to load. The result is nil
// if the group has no session.
func (s *Service) Partition(k sharestate.Key, leader ids.LeaderEpoch) *Partition {
	tp := ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition}
	s.mu.Lock()
	g := s.groups[k.Group]
	if g == nil {
		s.mu.Unlock()
		return nil
	}
	old := g.partitions[tp]
	if old != nil && old.leader == leader {
		s.mu.Unlock()
		return old
	}
	if old != nil {
		old.end(kerr.NotLeaderForPartition)
	}
	p := newPartition(s, k, leader)
	g.partitions[tp] = p
	s.mu.Unlock()
	if old != nil {
		old.changed()
	}
	return p
}

// Known returns a share partition if a member has fetched from it, and nil otherwise.
func (s *Service) Known(k sharestate.Key) *Partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[k.Group]; g != nil {
		return g.partitions[ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition}]
	}
	return nil
}

// Resign frees the share partitions that this broker no longer leads. Each share partition is freed
// when its locks have expired. Until then, members may acknowledge its records. Such an
// acknowledgement takes effect only if the new leader has not read the state yet.
func (s *Service) Resign(leads func(sharestate.Key, ids.LeaderEpoch) bool) {
	for _, p := range s.all() {
		if !leads(p.key, p.leader) && !p.resigned.Swap(true) {
			time.AfterFunc(time.Duration(s.Settings(p.key.Group).LockMs)*time.Millisecond, func() { s.drop(p, kerr.NotLeaderForPartition) })
		}
	}
}

// all returns the share partitions of all groups.
func (s *Service) all() (list []*Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		for _, p := range g.partitions {
			list = append(list, p)
		}
	}
	return list
}

// drop removes a share partition that cannot be used because of err. The next fetch loads it
// again.
func (s *Service) drop(p *Partition, err error) {
	tp := ids.TopicIDPartition{Topic: p.key.TopicID, Partition: p.key.Partition}
	s.mu.Lock()
	if g := s.groups[p.key.Group]; g != nil && g.partitions[tp] == p {
		delete(g.partitions, tp)
	}
	p.end(err)
	s.mu.Unlock()
	p.changed()
}
