package replication

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// voters are the combined nodes. Further brokers are observers of the metadata log.
var voters = []ids.NodeID{1, 2, 3}

// member is the part of one process that replicates the metadata log, with the real raftio.Replica. It crashes, pauses
// and is cut off together with its broker. Its disk never fails: tests/faults/cores/quorum covers that.
type member struct {
	n       *node
	replica *raftio.Replica
	loop    eventLoop
	// asked has the requests of other members that have no reply yet.
	asked    []askedCall
	lastCall uint64
}

// askedCall is a request under the number that its receiver has given it.
type askedCall struct {
	number uint64
	reply  func(raft.Message)
}

func endpointOf(id ids.NodeID) []raft.Endpoint {
	return []raft.Endpoint{{Name: "C", Host: "c", Port: uint16(id)}}
}

// startMember recovers the metadata log of a process, and starts its controller.
func (n *node) startMember(config *configs.Values) {
	m := &member{n: n}
	m.loop = eventLoop{n: n, endTurn: m.tick}
	n.member, n.controller = m, newNodeController(n, config)
	o := raftio.Options{
		FS: n.metadataDisk, Dir: "/__cluster_metadata-0", ClusterID: "sim", NodeID: n.id,
		DirectoryID: ids.DirectoryID{0: byte(n.id), 15: 2}, CanBeVoter: isMember(voters, n.id),
		Endpoints: endpointOf(n.id), ListenerName: "C", Listener: n.controller, Logger: n.logger(), Seed: 1,
		Config: raftio.Config{FetchTimeout: config.Timeouts().QuorumFetch, FetchMaxWait: config.Timeouts().QuorumWait},
		Clock:  func() time.Time { return time.UnixMilli(n.wall()) },
	}
	for _, id := range voters {
		o.StaticVoters = append(o.StaticVoters, raft.Voter{Key: raft.ReplicaKey{ID: id}, Endpoints: endpointOf(id)})
	}
	var err error
	m.replica, err = raftio.OpenReplica(o, rand.New(rand.NewPCG(n.s.rnd.Uint64(), 0)), m.send, n.monotonic())
	m.must(err)
	m.loop.wake()
}

func (m *member) must(err error) {
	if err != nil {
		fail("the metadata log of node %d: %v", m.n.id, err)
	}
}

func (m *member) tick() (due int64) {
	m.must(m.replica.Tick(m.n.monotonic()))
	return m.replica.Core().Deadline()
}

// resignForShutdown lets a leader name its successors before its process ends.
func (m *member) resignForShutdown() {
	now := m.n.monotonic()
	m.must(m.replica.Do(func(c *raft.Core) { c.Stop(now) }, now))
}

// close ends the member with its process. The other members notice that only if the host still runs.
func (m *member) close() {
	m.must(m.replica.Close(false))
	for _, call := range m.asked {
		m.n.refuse(call.reply)
	}
}

// refuse answers a request to a process that has ended.
func (n *node) refuse(reply func(raft.Message)) {
	if !n.hostIsDown {
		reply(raft.Message{Body: raft.Unreachable{Refused: true}})
	}
}

// send implements raftio.Outbox.
func (m *member) send(msg raft.Message) {
	if len(msg.To.Endpoints) > 0 {
		m.request(msg)
		return
	}
	i, isOpen := slices.BinarySearchFunc(m.asked, msg.Call, func(c askedCall, number uint64) int {
		return cmp.Compare(c.number, number)
	})
	if !isOpen {
		fail("node %d answers request %d, which is not open: %T", m.n.id, msg.Call, msg.Body)
	}
	reply := m.asked[i].reply
	m.asked = slices.Delete(m.asked, i, i+1)
	reply(msg)
}

func (m *member) request(msg raft.Message) {
	s, to := m.n.s, m.n.s.node(ids.NodeID(msg.To.Endpoints[0].Port))
	reply := func(r raft.Message) {
		s.send(to.id, m.n.id, func() {
			m.receive(raft.Message{Call: msg.Call, From: msg.To.ID, Body: r.Body, History: r.History})
		})
	}
	s.send(m.n.id, to.id, func() {
		if !to.up() {
			to.refuse(reply)
			return
		}
		other := to.member
		other.lastCall++
		other.asked = append(other.asked, askedCall{other.lastCall, reply})
		other.receive(raft.Message{Call: other.lastCall, Body: msg.Body, History: msg.History})
	})
}

func (m *member) receive(msg raft.Message) {
	if m.n.member == m {
		m.loop.post(func() { m.must(m.replica.Step(msg, m.n.monotonic())) })
	}
}
