package follower

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// fetcherID identifies a fetcher. The partitions of each leader and lane are divided among fetchersPerLeader fetchers.
type fetcherID struct {
	leader  ids.NodeID
	lane    replica.Lane
	n       uint32
	catchUp bool // see catch_up.go
}

// Manager assigns follower partitions to fetchers. Each fetcher has one goroutine
// and one connection, and ends when it has no partitions.
type Manager struct {
	replica.Host
	ofMachine int           // see New
	skips     atomic.Int32  // partitions that are continuing after remote storage
	perLeader atomic.Uint32 // see Resize

	mu          sync.Mutex // guards the fields below; locked before fetcher.mu
	loops       map[fetcherID]*fetchLoop
	assignments map[*replica.Partition]fetcherID
	links       map[ids.NodeID]*sharedLink // of the leaders that have catch-up fetchers
	closed      bool
}

// New returns the fetchers of a broker. `ofMachine` is the number that suits its machine, for all leaders together.
// Each leader gets at least one.
func New(h replica.Host, ofMachine int) *Manager {
	m := &Manager{Host: h, ofMachine: ofMachine,
		loops: map[fetcherID]*fetchLoop{}, assignments: map[*replica.Partition]fetcherID{}, links: map[ids.NodeID]*sharedLink{}}
	m.perLeader.Store(fetchersPerLeader(h.Config(), 0, 0, 0))
	return m
}

// Assigned updates the fetchers after the role of p has changed. It starts or stops the fetching of
// p, or moves p to another fetcher.
func (m *Manager) Assigned(p *replica.Partition) {
	r, lane, follows := p.Followed()
	if m.DialBroker == nil {
		return
	}
	n := fetcherIndex(p.TP().Topic, p.TP().Partition, m.perLeader.Load())
	next := fetcherID{leader: r.Leader, lane: lane, n: n}
	m.mu.Lock()
	defer m.mu.Unlock()
	id, was := m.assignments[p]
	next.catchUp = id.catchUp && id.leader == r.Leader
	if was && (!follows || id != next) {
		m.removeLocked(p)
	}
	if !follows || m.closed {
		return
	}
	l := m.assignLocked(p, next)
	l.add(p, r.Epoch)
	l.wakeUp()
}

// move replaces a partition's state by `moved`, in the catch-up fetcher or in the usual one. It returns false if the partition
// has left its fetcher meanwhile.
func (m *Manager) move(fp, moved *fetchedPartition, catchUp bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, assigned := m.assignments[fp.Partition]
	if !assigned || fp.Removed.Load() || m.closed {
		return false
	}
	m.removeLocked(fp.Partition)
	id.catchUp = catchUp
	l := m.assignLocked(fp.Partition, id)
	l.insert(moved)
	l.wakeUp()
	return true
}

// removeLocked takes a partition out of its fetcher, and ends the fetcher if that was its last partition.
func (m *Manager) removeLocked(p *replica.Partition) {
	id := m.assignments[p]
	delete(m.assignments, p)
	if l := m.loops[id]; l.remove(p) {
		delete(m.loops, id)
		if id.catchUp && l.shared.addFetchers(-1) == 0 {
			delete(m.links, id.leader)
		}
		l.cancel()
	} else if l.connected() { // otherwise each partition of a dead leader would cause an attempt to reach it
		l.wakeUp()
	}
}

// assignLocked returns the fetcher to which the caller must add the partition. It starts that fetcher if necessary.
func (m *Manager) assignLocked(p *replica.Partition, id fetcherID) *fetchLoop {
	l := m.loops[id]
	if l == nil {
		l = newFetchLoop(m, id.leader)
		if id.catchUp {
			l.catchUp, l.shared.sharedLink = true, m.joinLinkLocked(id.leader)
		}
		m.loops[id] = l
		m.Go(l.run)
	}
	m.assignments[p] = id
	return l
}

// joinLinkLocked adds a catch-up fetcher to the link of a leader.
func (m *Manager) joinLinkLocked(leader ids.NodeID) *sharedLink {
	link := m.links[leader]
	if link == nil {
		link = newSharedLink()
		m.links[leader] = link
	}
	link.addFetchers(1)
	for id, l := range m.loops {
		if id.leader == leader {
			link.observe(time.Duration(l.shortest.Load()))
		}
	}
	return link
}

// Restart makes p's fetcher read the positions of the log again.
func (m *Manager) Restart(p *replica.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := p.Leader()
	if id, ok := m.assignments[p]; ok && !m.closed && id.leader == r.Leader {
		l := m.loops[id]
		l.remove(p)
		l.add(p, r.Epoch)
		l.wakeUp()
	}
}

// InterruptFetch makes the leader answer a waiting fetch at once, so that p learns the
// current high watermark.
func (m *Manager) InterruptFetch(p *replica.Partition) {
	m.mu.Lock()
	l := m.loops[m.assignments[p]]
	m.mu.Unlock()
	if l != nil {
		l.wakeUp()
	}
}

// LeaderIsSilent reports whether p has a fetcher that lacks a connection to the leader, or whose response is overdue.
func (m *Manager) LeaderIsSilent(p *replica.Partition) bool {
	m.mu.Lock()
	id, follows := m.assignments[p]
	l := m.loops[id]
	m.mu.Unlock()
	if !follows {
		return false
	}
	limit := int64(m.Config().Int(prop.ReplicaFetchWaitMaxMs)) + m.SilenceMs()
	return !l.connected() || m.Monotonic()-l.heardAt.Load() > limit
}

// Close stops all fetchers. replica.Manager.Close waits for their end.
func (m *Manager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	for _, l := range m.loops {
		l.cancel()
	}
}
