package groupcoord

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// The simulation of group coordinators has three brokers with a replicated log, and the
// members of two groups, one of each protocol. The seed determines the events. After each
// event all goroutines become idle before the rules are checked, so a seed always gives the
// same run. Brokers crash and restart, leaders change and are notified late, loading is
// slow, appends fail, commits are delayed, and the log is compacted. Members join, leave,
// crash, commit, and subscribe to topics that are created during the run.

const (
	simBrokers   = 3
	classicGroup = "g"
	modernGroup  = "h" // stored in another partition than classicGroup
)

// simMutant is a fault of the simulated environment. It has the same effect as an error in the
// coordinator, and the rules must detect it.
type simMutant struct {
	early    bool // commits are reported too early
	hasty    bool // requests are served while loading
	short    bool // only committed records are loaded
	unfenced bool // a former leader can append
	lossy    bool // compaction loses records
	deaf     bool // a broker that leads a partition is not notified when it is elected again
}

// simBroker is one broker. The field svc is replaced when the broker restarts.
type simBroker struct {
	id    int
	svc   *Service
	life  int
	alive bool
	told  [simParts]ids.LeaderEpoch // leader epoch that the broker was notified of; 0 = it does not lead
	gates [simParts]chan struct{}   // reads of the log block until this channel is closed
	reads [simParts]bool            // a read is blocked by the channel in gates
}

// sim is the state of one run.
type sim struct {
	rnd     *rand.Rand
	clock   *runtimetest.Clock
	log     simLog
	brokers [simBrokers]*simBroker
	topics  catalog
	born    int
	uuids   int
	calm    bool // the failures have ended

	classics []*simClassic
	moderns  []*simModern
	offsets  map[simPlace]*simOffset
	owners   map[simClaim]string
	trace    []string

	// mu guards the fields below, because answers of different partitions arrive on different goroutines.
	mu     sync.Mutex
	lines  []string // notes about the current event, in any order
	hits   map[string]int
	broken string // the first violated rule
}

func newSim(seed uint64, wrong simMutant) *sim {
	s := &sim{
		rnd: rand.New(rand.NewPCG(seed, 36)), clock: runtimetest.NewClock(1_700_000_000_000),
		topics: catalog{
			ids.OffsetsTopic: {ids.TopicID{15: 1}, simParts}, "t": {ids.TopicID{15: 7}, simPartitions},
		},
		offsets: map[simPlace]*simOffset{}, owners: map[simClaim]string{}, hits: map[string]int{},
	}
	s.log.wrong = wrong
	for p := range s.log.parts {
		s.log.parts[p] = simPart{leader: -1, forks: map[int]*simFork{}}
	}
	for i := range s.brokers {
		s.brokers[i] = &simBroker{id: i}
		s.start(s.brokers[i])
	}
	return s
}

// fail is called when a rule is violated. Only the first violation is kept.
func (s *sim) fail(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken == "" {
		s.broken = fmt.Sprintf(format, args...)
	}
}

// note adds a line to the notes about the current event.
func (s *sim) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, fmt.Sprintf(format, args...))
}

func (s *sim) hit(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hits[what]++
}

// over() is called at the end of an event. It adds the notes about the event to the trace. All
// goroutines must be idle.
func (s *sim) over() {
	slices.Sort(s.lines)
	s.trace = append(s.trace, s.lines...)
	s.lines = nil
}

// image returns the current topics.
func (s *sim) image() modern.Image { return view{catalog: s.topics} }

// hash returns a hash of all events.
func (s *sim) hash() uint64 {
	h := fnv.New64a()
	for _, line := range s.trace {
		h.Write([]byte(line))
	}
	return h.Sum64()
}

// start starts a broker, for the first time or after it was killed.
func (s *sim) start(b *simBroker) {
	cfg := DefaultConfig()
	cfg.InitialRebalanceDelay = 1000
	b.svc = New(Options{
		Config: cfg, Log: simPort{&s.log, b}, Topics: s.topics, Image: s.image,
		Clock: s.clock, Logger: zap.NewNop(), NewUUID: func() string {
			s.uuids++
			return fmt.Sprintf("%036d", s.uuids)
		},
	})
	b.alive, b.told = true, [simParts]ids.LeaderEpoch{}
	s.note("broker %d starts", b.id)
}

// kill ends a broker. Other brokers become the leaders of its partitions.
func (s *sim) kill(b *simBroker) {
	s.hit("a broker is killed")
	s.note("broker %d is killed", b.id)
	b.life++
	b.alive = false
	s.openGates(b)
	b.svc.Close()
	synctest.Wait()
	for p := range int32(simParts) {
		if s.log.parts[p].leader == b.id {
			s.moveTo(p, s.another(b.id))
		}
		delete(s.log.parts[p].forks, b.id)
	}
}

// another() returns the id of a random running broker, but never the id that is passed as an argument.
// If there is no such broker, it returns −1.
func (s *sim) another(not int) int {
	var alive []int
	for _, b := range s.brokers {
		if b.alive && b.id != not {
			alive = append(alive, b.id)
		}
	}
	if len(alive) == 0 {
		return -1
	}
	return alive[s.rnd.IntN(len(alive))]
}

// moveTo makes a broker the leader of a partition. The parameter `to` is the id of the broker, or −1
// for no leader. The broker may already be the leader.
func (s *sim) moveTo(p int32, to int) {
	part := &s.log.parts[p]
	if to >= 0 && to != part.leader {
		s.hear(s.brokers[to], p)
	}
	if part.hw < part.end {
		s.hit("a leader goes before its records are committed")
	}
	s.log.move(p, to, s.rnd)
	s.note("partition %d moves to %d, epoch %d", p, to, s.log.parts[p].epoch)
	if to >= 0 && s.rnd.IntN(3) > 0 {
		s.hear(s.brokers[to], p)
	}
}

// hear tells a broker whether it leads a partition.
func (s *sim) hear(b *simBroker, p int32) {
	leads, epoch := s.log.heard(p, b.id)
	switch {
	case !b.alive:
	case leads && b.told[p] != epoch:
		if b.told[p] == 0 && s.rnd.IntN(2) == 0 {
			b.gates[p], b.reads[p] = make(chan struct{}), false
		}
		if b.told[p] != 0 {
			s.hit("a coordinator is elected again")
			if s.log.wrong.deaf {
				return
			}
		}
		b.told[p] = epoch
		b.svc.Lead(p, epoch)
	case !leads && b.told[p] != 0:
		b.told[p] = 0
		if gate := b.gates[p]; gate != nil {
			b.gates[p] = nil
			close(gate)
		}
		b.svc.Resign(p, ids.NoEpoch)
	}
	s.note("broker %d hears of partition %d: leads %v", b.id, p, leads)
	synctest.Wait()
}

func (s *sim) openGates(b *simBroker) {
	for p, gate := range b.gates {
		if gate != nil {
			b.gates[p] = nil
			close(gate)
		}
	}
	synctest.Wait()
}

func (s *sim) commit(p int32) {
	leader, hw := s.log.commit(p)
	if leader >= 0 && s.brokers[leader].alive {
		s.brokers[leader].svc.Committed(p, hw)
		synctest.Wait()
	}
}

// coordinator() returns the broker to ask about a group: the leader, or sometimes another broker that
// a client wrongly assumes to be the leader.
func (s *sim) coordinator(group string) *simBroker {
	if !s.calm && s.rnd.IntN(8) == 0 {
		if i := s.another(-1); i >= 0 {
			if b := s.brokers[i]; b.told[staterecords.PartitionFor(group, simParts)] != 0 && !s.leads(b, group) {
				s.hit("a former leader is asked")
			}
			return s.brokers[i]
		}
	}
	return s.leader(group)
}

// leader returns the leader of the group's partition, or nil.
func (s *sim) leader(group string) *simBroker {
	if i := s.log.parts[staterecords.PartitionFor(group, simParts)].leader; i >= 0 && s.brokers[i].alive {
		return s.brokers[i]
	}
	return nil
}

// leads() returns true if the broker leads the group's partition and has been notified of this.
func (s *sim) leads(b *simBroker, group string) bool {
	p := staterecords.PartitionFor(group, simParts)
	part := &s.log.parts[p]
	return b.alive && part.leader == b.id && b.told[p] == part.epoch
}

// fetch fetches a group's offsets and calls f with the answer, if there is one.
func (s *sim) fetch(b *simBroker, group string, f func(*kmsg.OffsetFetchResponseGroup)) {
	life := b.life
	b.svc.OffsetFetch(fetchOf(group, 8, "t", 0, 1, 2, 3, 4), func(r *kmsg.OffsetFetchResponse) {
		if b.life == life {
			f(&r.Groups[0])
		}
	})
	synctest.Wait()
}

var loadInProgress = kerr.CoordinatorLoadInProgress.Code
