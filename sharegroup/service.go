package sharegroup

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Options are the dependencies of a Service.
type Options struct {
	States   deliverystate.Persister
	Settings func(group string) Settings // the group's current settings
	// Coordinators asks the coordinator of a group for its claims. It is nil if no group has ever had transactions.
	Coordinators claims.Send
	// StartOffset returns the first offset for a group that has not read from the partition yet
	// (share.auto.offset.reset).
	StartOffset func(deliverystate.Key, ids.LeaderEpoch) (ids.Offset, error)
	// LogEpochs returns the leader epochs of a partition's log. It may open the log.
	LogEpochs func(deliverystate.Key, ids.LeaderEpoch) (deliverystate.Epochs, error)
	// WriteDeadLetters makes one attempt to write records to the dead-letter topic of a group. It returns at
	// once, and calls the function `done` later on another goroutine. It is nil if there are no dead-letter topics.
	WriteDeadLetters func(w LetterWrite, done func(LetterResult))
	// Changed is called when one of the members that wait for records of a partition must try again.
	Changed func(deliverystate.Key)
	// Deleted is called when the log has lost `count` unfinished offsets within a range. It may be nil.
	Deleted func(k deliverystate.Key, within window.Range, count int64)
	// Discarded is called for some of the records that the broker gives up in a group without dead letters. It may be nil.
	Discarded func(deliverystate.Key, ids.Offset, jobformat.Cause)
	Peers     Peers // nil if there are no other brokers, and no group coordinator
	// Preferred returns the replica to which the controller will move the leadership once it is in sync, or NoNode.
	// KeptTopicsChanged is called when Drain.KeptTopics has another result. Both may be nil.
	Preferred         func(deliverystate.Key) (_ ids.NodeID, inSync bool)
	KeptTopicsChanged func()
	// Led returns the leader epoch and the high watermark of a partition, if this broker leads it.
	Led         func(deliverystate.Key) (_ ids.LeaderEpoch, end ids.Offset, leads bool)
	Now         func() time.Time // the system time, which the timestamps of records have
	ExpiryTime  func() int64     // ms since 1970; jobs become too old by this time, which is earlier than Now while the clocks are in doubt
	Clock       func() int64     // ms
	MaxSessions int              // group.share.max.share.sessions
	// SessionReserve has further sessions, for the applications that have not used up MaxSessions.
	// Service.limitsMu guards it.
	SessionReserve fair.Reserve
}

// Settings are the settings of a group.
type Settings struct {
	window.Settings
	ReadCommitted bool // share.isolation.level
	MayHaveClaims bool // gregor.share.transactions.enable is or was set, even if to false
}

// Service has the share groups of this broker.
type Service struct {
	Options
	Drain        Drain
	acknowledged [window.Renew + 1]atomic.Int64 // records, by the type of their acknowledgement
	sequence     atomic.Int64                   // the last result of nextSequence
	// answeredAt has the time, in ms, at which a Member with a session has last answered another broker. Locked partitions read it.
	answeredAt sync.Map

	stripes [stripeCount]stripe
	reports reports

	// limitsMu guards the fields below. A request needs it only to begin, change or end a session. It is locked after
	// the lock of a group.
	limitsMu   sync.Mutex
	conns      map[Conn]bool // connections that must close sessions when they end
	sessions   atomic.Int64  // may be read without the lock
	partitions int           // of all sessions
}

// group is a share group with at least one session, share partition or known job.
type group struct {
	sessions   map[string]*session // by member
	partitions map[ids.TopicIDPartition]*Partition
	jobs       map[string]knownJob // by member
	watched    bool                // a call of watchWorkers is planned or running
}

func newGroup() *group {
	return &group{sessions: map[string]*session{}, partitions: map[ids.TopicIDPartition]*Partition{}, jobs: map[string]knownJob{}}
}

// New returns a Service without groups.
func New(o Options) *Service {
	s := &Service{Options: o, conns: map[Conn]bool{}}
	s.eachStripe((*stripe).init)
	return s
}

// Partition returns the share partition of the key k. The parameter `leader` is the epoch in which
// this broker leads the partition. If the share partition is new, it begins to load. The result is nil
// if the group has no session.
func (s *Service) Partition(k deliverystate.Key, leader ids.LeaderEpoch) *Partition {
	return s.partition(k, leader, false)
}

func (s *Service) partition(k deliverystate.Key, leader ids.LeaderEpoch, withoutSession bool) *Partition {
	tp := ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition}
	st := s.stripeOf(k.Group)
	st.mu.Lock()
	g := st.groups[k.Group]
	if !withoutSession && (g == nil || len(g.sessions) == 0) {
		st.mu.Unlock()
		return nil
	}
	if g == nil {
		g = newGroup()
		st.groups[k.Group] = g
	}
	old := g.partitions[tp]
	if old != nil && old.leader == leader {
		st.mu.Unlock()
		return old
	}
	if old != nil {
		old.end(kerr.NotLeaderForPartition)
	}
	p := newPartition(s, k, leader)
	g.partitions[tp] = p
	st.mu.Unlock()
	if old != nil {
		old.changed()
	}
	if old != nil && old.leader < leader {
		s.handOver(old) // Resign may not have found it
	}
	return p
}

// Known returns a share partition if a member has fetched from it, and nil otherwise.
func (s *Service) Known(k deliverystate.Key) *Partition {
	st := s.stripeOf(k.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	if g := st.groups[k.Group]; g != nil {
		return g.partitions[ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition}]
	}
	return nil
}

// Resign frees the share partitions that this broker no longer leads. Each share partition is freed
// when its locks have expired. Until then, members may acknowledge its records. Such an
// acknowledgement takes effect only if the new leader has not read the state yet. For ids.NoEpoch, leads()
// reports whether this broker is the leader in any epoch.
func (s *Service) Resign(leads func(deliverystate.Key, ids.LeaderEpoch) bool) {
	s.forgetCounters(func(k deliverystate.Key) bool { return !leads(k, ids.NoEpoch) })
	var resigned []*Partition
	for _, p := range s.all() {
		if !leads(p.key, p.leader) && !p.resigned.Swap(true) {
			resigned = append(resigned, p)
			time.AfterFunc(time.Duration(s.Settings(p.key.Group).LockMs)*time.Millisecond, func() { s.drop(p, kerr.NotLeaderForPartition) })
		}
	}
	s.handOver(resigned...)
}

// Stop ends all share partitions with their timers. No request may follow.
func (s *Service) Stop() {
	s.eachStripe(func(st *stripe) {
		for _, g := range st.groups {
			clear(g.jobs)
		}
	})
	for _, p := range s.all() {
		s.drop(p, kerr.NotLeaderForPartition)
	}
	s.forgetCounters(func(deliverystate.Key) bool { return true })
}

// all returns the share partitions of all groups.
func (s *Service) all() (list []*Partition) {
	s.eachStripe(func(st *stripe) {
		for _, g := range st.groups {
			for _, p := range g.partitions {
				list = append(list, p)
			}
		}
	})
	return list
}

// drop removes a share partition that cannot be used because of err. The next fetch loads it
// again.
func (s *Service) drop(p *Partition, err error) {
	st := s.stripeOf(p.key.Group)
	st.mu.Lock()
	s.remove(p)
	p.end(err)
	st.mu.Unlock()
	p.changed()
}

// dropIfUnused removes a share partition if its group has no session, and it has nothing left to write.
func (s *Service) dropIfUnused(p *Partition) {
	st := s.stripeOf(p.key.Group)
	st.mu.Lock()
	g := st.groups[p.key.Group]
	unused := g != nil && len(g.sessions) == 0 && p.endIfIdle()
	if unused {
		s.remove(p)
	}
	st.mu.Unlock()
	if unused {
		p.changed()
	}
}

// remove takes a share partition out of its group. The caller holds the group's lock.
func (s *Service) remove(p *Partition) {
	tp := ids.TopicIDPartition{Topic: p.key.TopicID, Partition: p.key.Partition}
	g := s.stripeOf(p.key.Group).groups[p.key.Group]
	if g == nil || g.partitions[tp] != p {
		return
	}
	delete(g.partitions, tp)
	s.releaseCounters(p.key)
	s.removeIfEmpty(p.key.Group, g)
}

// removeIfEmpty removes a group without sessions, share partitions and known jobs. The caller holds the group's lock.
func (s *Service) removeIfEmpty(name string, g *group) {
	if len(g.sessions) == 0 && len(g.partitions) == 0 && len(g.jobs) == 0 {
		delete(s.stripeOf(name).groups, name)
	}
}
