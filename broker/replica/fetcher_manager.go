package replica

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Peer is a connection to another broker. It carries one request at a time; *conn.Exchange
// implements it. Byte slices of a response are valid until the next request.
type Peer interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Hurry makes the other broker answer a waiting fetch request at once.
	Hurry()
	Close() error
}

// fetcherID identifies a fetcher. The partitions of each leader are divided among fetchersPerLeader
// fetchers for each disk, so that a disk that hangs stops only its own partitions. Topics with flush.messages have their own
// fetchers, so that other topics do not wait for their flushes. After a change of that setting, a partition may keep its fetcher.
type fetcherID struct {
	leader  ids.NodeID
	disk    *disk // nil if there is only one
	n       uint32
	flush   flushKind
	catchUp bool // see fetcher_catch_up.go
}

// fetcherManager assigns follower partitions to fetchers. Each fetcher has one goroutine
// and one connection, and ends when it has no partitions.
type fetcherManager struct {
	m         *Manager
	perLeader atomic.Uint32 // see resize

	mu          sync.Mutex // guards the fields below; locked before fetcher.mu
	loops       map[fetcherID]*fetchLoop
	assignments map[*Partition]fetcherID
	closed      bool
}

func newFetcherManager(m *Manager) *fetcherManager {
	s := &fetcherManager{m: m, loops: map[fetcherID]*fetchLoop{}, assignments: map[*Partition]fetcherID{}}
	s.perLeader.Store(fetchersPerLeader(m.broker.Load(), 0, 0, 0))
	return s
}

// assigned() updates the fetchers after the role of p has changed. It starts or stops the fetching of
// p, or moves p to another fetcher.
func (s *fetcherManager) assigned(p *Partition) {
	r := p.role.Load()
	follows := !r.leads && r.leader != ids.NoNode && !p.offline.Load() && !p.retired.Load()
	if s.m.opts.DialBroker == nil {
		return
	}
	n := fetcherIndex(p.topic.name, p.index, s.perLeader.Load())
	next := fetcherID{leader: r.leader, n: n, flush: p.topic.settings().flushKind()}
	if follows && s.m.disks.separated() {
		next.disk = p.disk()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id, was := s.assignments[p]
	next.catchUp = id.catchUp && id.leader == r.leader
	if was && (!follows || id != next) {
		s.removeLocked(p)
	}
	if !follows || s.closed {
		return
	}
	l := s.assignLocked(p, next)
	l.add(p, r.epoch)
	l.wakeUp()
}

// move replaces a partition's state by `moved`, in the catch-up fetcher or in the usual one. It returns false if the partition
// has left its fetcher meanwhile.
func (s *fetcherManager) move(fp, moved *fetchedPartition, catchUp bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, assigned := s.assignments[fp.p]
	if !assigned || fp.removed.Load() || s.closed {
		return false
	}
	s.removeLocked(fp.p)
	id.catchUp = catchUp
	l := s.assignLocked(fp.p, id)
	l.insert(moved)
	l.wakeUp()
	return true
}

// removeLocked takes a partition out of its fetcher, and ends the fetcher if that was its last partition.
func (s *fetcherManager) removeLocked(p *Partition) {
	id := s.assignments[p]
	delete(s.assignments, p)
	if l := s.loops[id]; l.remove(p) {
		delete(s.loops, id)
		l.cancel()
	} else if l.connected() { // otherwise each partition of a dead leader would cause an attempt to reach it
		l.wakeUp()
	}
}

// assignLocked returns the fetcher to which the caller must add the partition. It starts that fetcher if necessary.
func (s *fetcherManager) assignLocked(p *Partition, id fetcherID) *fetchLoop {
	l := s.loops[id]
	if l == nil {
		l = newFetchLoop(s.m, id.leader)
		l.catchUp = id.catchUp
		s.loops[id] = l
		s.m.workers.Add(1)
		s.m.opts.Tasks.Go(l.run)
	}
	s.assignments[p] = id
	return l
}

// restart makes p's fetcher read the positions of the log again.
func (s *fetcherManager) restart(p *Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := p.role.Load()
	if id, ok := s.assignments[p]; ok && !s.closed && id.leader == r.leader {
		l := s.loops[id]
		l.remove(p)
		l.add(p, r.epoch)
		l.wakeUp()
	}
}

// interruptFetch makes the leader answer a waiting fetch at once, so that p learns the
// current high watermark.
func (s *fetcherManager) interruptFetch(p *Partition) {
	s.mu.Lock()
	l := s.loops[s.assignments[p]]
	s.mu.Unlock()
	if l != nil {
		l.wakeUp()
	}
}

// leaderIsSilent reports whether p has a fetcher that lacks a connection to the leader, or whose response is overdue.
func (s *fetcherManager) leaderIsSilent(p *Partition) bool {
	s.mu.Lock()
	id, follows := s.assignments[p]
	l := s.loops[id]
	s.mu.Unlock()
	if !follows {
		return false
	}
	limit := int64(s.m.broker.Load().Int(prop.ReplicaFetchWaitMaxMs)) + s.m.heartbeats.view.Load().Silence
	return !l.connected() || s.m.opts.Monotonic()-l.heardAt.Load() > limit
}

// close stops all fetchers. Manager.stopped waits for their end.
func (s *fetcherManager) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, l := range s.loops {
		l.cancel()
	}
}
