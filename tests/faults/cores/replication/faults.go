package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/faults/cores/cuts"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// build starts the cluster, creates the topics, and starts the clients and the faults.
func (s *simulation) build() {
	s.controller = newController(s, clusterSettings)
	s.controller.decide(func(e *decide.Env) (decide.Decision, error) {
		return decide.Activate(e, s.bootstrap(), false), nil
	})
	for i := range s.plan.brokers {
		n := &node{s: s, id: ids.NodeID(i + 1), dir: ids.DirectoryID{0: byte(i + 1), 15: 1}}
		n.metadataDisk = vfs.NewMem()
		n.format()
		s.nodes = append(s.nodes, n)
	}
	if s.plan.clockDrift {
		s.driftClocks()
	}
	s.after(100, func() {
		for _, n := range s.nodes {
			n.boot()
		}
	})
	if !s.plan.combined {
		s.after(0, s.controller.tick)
	}
	s.play(20_000, func() bool {
		for _, n := range s.nodes {
			if !n.open {
				return false
			}
		}
		return true
	})
	s.createTopics()
	for i, tp := range s.plan.partitions() {
		s.addProducer(&producer{id: int64(1 + 2*i)}, tp)
		s.addProducer(&producer{id: int64(2 + 2*i)}, tp)
		s.addConsumer(tp, replica.Uncommitted)
		if s.plan.transactions {
			s.addProducer(&producer{id: int64(1001 + i), transactional: true}, tp)
			s.addConsumer(tp, replica.Committed)
		}
		if s.plan.deletions {
			s.addDeleter(tp)
		}
		if s.plan.plainAcks != 0 {
			s.addPlainProducer(tp)
		}
	}
	if s.plan.compaction {
		s.keys = s.addKeyWriter(noExpiry)
	}
	if s.cfg.Script == nil {
		s.scheduleFaults()
	}
	if s.plan.upgrade {
		s.after(s.between(10_000, 40_000), s.upgrade)
	}
}

// bootstrap returns the first records of the cluster.
func (s *simulation) bootstrap() decide.Bootstrap {
	mv := image.LatestMetadataVersion
	levels := slices.DeleteFunc(image.DefaultFeatureLevels(mv), func(l image.NamedLevel) bool {
		return (s.plan.upgrade || s.cfg.WithoutELR) && l.Name == image.ELRVersionFeature
	})
	return decide.NewBootstrap(mv, levels, nil, "simulation")
}

func (s *simulation) addProducer(p *producer, tp ids.TopicPartition) {
	p.target, p.acks = target{s: s, tp: tp}, -1
	s.producers = append(s.producers, p)
	s.after(s.between(0, 100), p.produce)
}

func (s *simulation) addConsumer(tp ids.TopicPartition, i replica.Isolation) {
	c := &consumer{target: target{s: s, tp: tp}, id: int32(len(s.consumers)), isolation: i}
	s.consumers = append(s.consumers, c)
	s.after(s.between(0, 100), c.fetch)
}

// createTopics creates the topics that do not exist, and repeats this regularly, because topics are
// deleted.
func (s *simulation) createTopics() {
	for t := range s.plan.topics {
		name := fmt.Sprint("topic", t)
		if s.controller.latest().Topics.ByName(name) != nil {
			continue
		}
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version = 7
		x := kmsg.NewCreateTopicsRequestTopic()
		x.Topic, x.NumPartitions, x.ReplicationFactor = name, int32(s.plan.parts), 3
		x.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "internal.segment.bytes", Value: &s.plan.segmentBytes}, {Name: "index.interval.bytes", Value: &s.plan.indexEvery}}
		if s.plan.byCount || !s.plan.flushed {
			x.Configs = append(x.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "gregor.fsync.enable", Value: kmsg.StringPtr("false")})
		}
		if s.plan.byCount {
			x.Configs = append(x.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "flush.messages", Value: kmsg.StringPtr("1")})
		}
		if s.cfg.Tiered {
			x.Configs = append(x.Configs, s.tieredConfigs()...)
		}
		req.Topics = append(req.Topics, x)
		s.controller.ask(clientID, req, 2000, func(kmsg.Response, error) {})
	}
	s.after(300, s.createTopics)
}

// Fault is a kind of fault, or a rare state that faults cause.
type Fault int

// The kinds of faults.
const (
	StalledMessage Fault = iota
	BrokenConnection
	LateRequest
	DelayedByPartition
	Kill
	CleanStop
	PowerCut
	Pause
	ControllerFailover
	Reassignment
	Recreation
	DiskError
	FullDisk
	DamagedFile
	LostDisk
	ClockJump
	DeadBroker
	Ring
	Swizzle
	ClockDrift
	DeletedRecords
	RefusedBatch
	Upgrade
	Blackout
	SlowLink
	StarvedProcess
	LateMetadata
	ControllerOutage
	RequestedElection
	AbandonedRequest
	SlowLeaderReplaced
	ImpairedLeaderReplaced
	ReplacedLeaderProbed
	HeldWrite
	PausedWrite
	WriteWithoutLease
	WriteBack
	BlackoutAfterTruncation
	BlackoutWithStaleRival
	ActiveNodeFault
	DeposedControllerAsked
	BackdatedSessionEnded
	ResignedInsteadOfFencing
	ResignedForSlowLink
	LostJournal
	SyncedReplicaElected
	faultCount
)

var faultNames = [faultCount]string{"a message stalls", "a connection breaks", "a request arrives long after its connection broke", "a message is delayed by a network partition", "a process is killed", "a broker stops cleanly",
	"a broker loses power", "a process is stopped for a while", "the controller fails over", "a partition is reassigned", "a topic is deleted and created again", "a disk fails", "a disk is full for a while", "a disk damages a file",
	"a disk is lost", "the clocks of the brokers jump", "a broker stays dead after the faults",
	"each broker reaches only its neighbours on a ring", "brokers are isolated one after another",
	"the clocks of the brokers drift", "records are deleted", "a broker refuses a batch of a producer without idempotence",
	"eligible leader replicas are turned on", "all brokers fail at once", "a link is slow", "a process is starved", "metadata arrives late", "all controllers are down",
	"an operator elects another leader", "a broker gives up a request to the controller", "a slow leader is replaced",
	"a leader that stalls or is missing links is replaced", "a replaced leader gets requests", "a write with acks=1 is held",
	"a write waits for a leadership transfer",
	"a leader without a lease acknowledges a write", "the kernel writes dirty files",
	"all brokers fail after the leader has truncated its log",
	"all brokers fail while a replica has a later epoch at a committed offset",
	"the combined node of the active controller fails", "a deposed controller decides on a heartbeat",
	"a backdated session ends", "a controller resigns instead of fencing the other voters",
	"a controller resigns because its link is slow", "a journal is lost in a power cut", "a replica is elected for its syncs",
}

func (f Fault) String() string { return faultNames[f] }

// Faults counts each kind of fault.
type Faults [faultCount]int

func (s *simulation) hit(f Fault) { s.faults[f]++ }

func (s *simulation) scheduleFaults() {
	p := &s.plan
	for _, f := range []struct {
		on        bool
		low, high int64
		do        func()
	}{
		{p.kills, 1000, 8000, func() { s.kill(s.victim()) }},
		{p.stops, 2000, 10_000, func() { s.stop(s.victim()) }},
		{p.powerCuts, 2000, 12_000, func() { s.cutPower(s.victim()) }},
		{p.flushed, 10_000, 30_000, s.cutAllPower},
		{p.secondFaults, 1000, 5000, s.cutPowerWithSecondFault},
		{p.flushed, 100, 2000, func() { s.inspectDisk(s.victim()) }},
		{p.pauses, 1000, 10_000, func() { s.pause(s.victim(), s.between(100, s.plan.longestPause)) }},
		{p.partitioned, 1000, 8000, s.partition},
		{p.controllerCuts, 1000, 8000, func() { s.cutFromController(s.victim()) }},
		{p.outages, 10_000, 30_000, s.stopControllers},
		{p.slowLinks, 8000, 30_000, func() { oneOf(s, s.slowLink, s.starve)(s.victim()) }},
		{p.lateMetadata, 5000, 25_000, func() { s.delayMetadata(s.victim()) }},
		{p.stutters, 5000, 25_000, func() { s.stutter(s.victim(), 6) }},
		{p.elections, 20, 1000, s.electAnother},
		{p.failovers, 1000, 10_000, func() { s.hit(ControllerFailover); s.controller.failover() }},
		{p.moves, 3000, 12_000, s.reassign},
		{p.recreations, 3000, 15_000, s.recreate},
		{p.badDisks, 2000, 10_000, func() { s.breakDisk(s.victim()) }},
		{p.fullDisks, 2000, 10_000, func() { s.fillDisk(s.victim()) }},
		{p.lostDisks, 3000, 15_000, func() { s.loseDisk(s.victim()) }},
		{p.blackouts, 5000, 15_000, s.blackout},
		{p.activeNodeFaults, 2000, 6000, s.strikeActiveNode},
		{p.slowActiveNode, 10_000, 25_000, s.slowActiveNode},
		{p.divergence, 1500, 4000, s.diverge},
		{p.writeBacks, 100, 1500, func() { s.writeBack(s.victim()) }},
		{p.clockJumps, 2000, 12_000, s.setClocks},
		{s.cfg.Tiered, 5000, 20_000, s.loseStore},
	} {
		if f.on {
			s.every(f.low, f.high, f.do)
		}
	}
}

// every repeats a function at random intervals during the first phase. Each interval is between low
// and high, in ms.
func (s *simulation) every(low, high int64, do func()) {
	s.after(s.between(low, high), func() {
		if !s.recovering {
			do()
			s.every(low, high, do)
		}
	})
}

// victim returns a random broker. In half of the cases it chooses the leader of a partition.
func (s *simulation) victim() *node {
	if s.chance(0.5) {
		ps := s.plan.partitions()
		if p := s.controller.latest().Topics.Partition(ps[s.rnd.IntN(len(ps))]); p != nil && p.HasLeader() {
			return s.node(p.Leader)
		}
	}
	return s.nodes[s.rnd.IntN(len(s.nodes))]
}

// kill ends a process. The data that the process wrote stays in the page cache.
func (s *simulation) kill(n *node) {
	if n.up() && !s.lostTail() {
		s.log("broker %d is killed", n.id)
		s.hit(Kill)
		n.kill(nil)
		s.after(s.between(10, 6000), n.boot)
	}
}

// stop begins a controlled shutdown.
func (s *simulation) stop(n *node) {
	if n.running() && n.open {
		s.log("broker %d is asked to stop", n.id)
		n.beginShutdown()
	}
}

// cutPower ends a process and loses unsynced data. It does nothing unless another replica is complete.
// Afterwards no process is killed until the broker is in sync again, so that other replicas still have
// the committed records. The function blackout makes all brokers fail at the same time.
// None of this applies if records count only on the disks.
func (s *simulation) cutPower(n *node) {
	if !n.up() || !s.plan.flushed && !s.othersAreComplete(n) {
		return
	}
	s.log("broker %d loses power", n.id)
	s.hit(PowerCut)
	n.lostTail = !s.plan.flushed
	disk := n.disk.CrashClone(s.plan.survive, rand.New(rand.NewPCG(s.rnd.Uint64(), 0)))
	if s.plan.flushed {
		s.checker.keepsCommitted(n, disk)
	}
	s.checker.keepsTruncations(n, disk)
	n.kill(disk)
	s.after(s.between(10, 6000), n.boot)
}

// othersAreComplete reports whether each partition has a member of the ISR or the ELR on another running broker, and no
// other broker has lost records.
func (s *simulation) othersAreComplete(n *node) bool {
	complete := !slices.ContainsFunc(s.nodes, func(o *node) bool { return o != n && o.mayLackRecords() })
	runs := func(id ids.NodeID) bool { return id != n.id && s.node(id).open }
	s.controller.latest().Topics.Each(func(t *image.Topic) bool {
		for _, p := range t.Partitions {
			complete = complete && slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), runs)
		}
		return complete
	})
	return complete
}

func (n *node) mayLackRecords() bool { return n.lostTail || n.failing || n.damaged }

// allInSync reports whether every partition has its full ISR, all brokers run, and no broker has lost records. The
// controller may not have noticed yet that a broker was killed.
func (s *simulation) allInSync() bool {
	in := !s.lostTail() && !slices.ContainsFunc(s.nodes, func(n *node) bool { return !n.up() })
	s.controller.latest().Topics.Each(func(t *image.Topic) bool {
		for _, p := range t.Partitions {
			in = in && len(p.ISR) == len(p.Replicas)
		}
		return in
	})
	return in
}

// lostTail reports whether a broker has lost records in a power cut and is not in sync again.
func (s *simulation) lostTail() bool {
	return slices.ContainsFunc(s.nodes, (*node).mayLackRecords)
}

func (s *simulation) pause(n *node, ms int64) {
	if n.running() {
		s.log("broker %d pauses for %d ms", n.id, ms)
		s.hit(Pause)
		n.pause(ms)
	}
}

// partition simulates a network partition: it blocks the messages between some brokers.
func (s *simulation) partition() {
	switch s.rnd.IntN(4) {
	case 0:
		s.ring()
	case 1:
		s.swizzle()
	default:
		s.halves()
	}
}

// isolate blocks the messages between a node and all other nodes. Clients still reach it.
func (s *simulation) isolate(n *node, ms int64) {
	s.blockFor(s.across(func(i, j int) bool { return (s.nodes[i] == n) != (s.nodes[j] == n) }), ms)
}

// ring places the brokers on a circle, on which each broker reaches only its neighbours.
func (s *simulation) ring() {
	place := s.rnd.Perm(len(s.nodes))
	s.hit(Ring)
	s.blockFor(s.across(func(i, j int) bool { return !cuts.InRing(place[i], place[j], len(place)) }), s.between(200, 8000))
}

// swizzle isolates brokers one after another and reconnects them in a different order.
func (s *simulation) swizzle() {
	s.hit(Swizzle)
	for _, c := range cuts.Swizzle(s.rnd, len(s.nodes)) {
		s.after(c.After, func() {
			if !s.recovering {
				s.blockFor(s.across(func(i, j int) bool { return (i == c.Node) != (j == c.Node) }), c.Ms)
			}
		})
	}
}

// across returns the links in both directions between all brokers i and j for which apart(i, j) is true.
func (s *simulation) across(apart func(i, j int) bool) (blocked [][2]ids.NodeID) {
	for i, a := range s.nodes {
		for j, b := range s.nodes {
			if apart(i, j) {
				blocked = append(blocked, [2]ids.NodeID{a.id, b.id})
			}
		}
	}
	return blocked
}

// halves separates the brokers into two groups, in both directions or in one.
func (s *simulation) halves() {
	side, oneWay := make([]bool, len(s.nodes)), s.chance(0.4)
	for i := range side {
		side[i] = s.chance(0.5)
	}
	blocked := s.across(func(i, j int) bool { return side[i] && !side[j] || !oneWay && !side[i] && side[j] })
	s.blockFor(blocked, s.between(200, 8000))
}

// cutFromController blocks the messages between a broker and the controller.
func (s *simulation) cutFromController(n *node) {
	s.blockFor([][2]ids.NodeID{{n.id, controllerID}, {controllerID, n.id}}[:s.between(1, 2)], s.between(200, s.plan.longestCut))
}

func (s *simulation) blockFor(blocked [][2]ids.NodeID, ms int64) {
	s.log("blocked for %d ms: %v", ms, blocked)
	for _, l := range blocked {
		s.block(l[0], l[1])
	}
	s.after(ms, func() {
		for _, l := range blocked {
			s.unblock(l[0], l[1])
		}
	})
}

// reassign moves a partition to other brokers.
func (s *simulation) reassign() {
	tp := oneOf(s, s.plan.partitions()...)
	var replicas []int32
	for _, i := range s.rnd.Perm(len(s.nodes))[:3] {
		replicas = append(replicas, int32(i+1))
	}
	s.log("reassign %v to %v", tp, replicas)
	s.hit(Reassignment)
	s.controller.ask(clientID, reassignment(tp, replicas), 2000, func(kmsg.Response, error) {})
}

func reassignment(tp ids.TopicPartition, replicas []int32) kmsg.Request {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 1000
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: tp.Topic,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: tp.Partition, Replicas: replicas}}}}
	return req
}

// endFaults begins the second phase.
func (s *simulation) endFaults() {
	s.log("the faults end")
	s.recovering = true
	s.plan.stalls, s.plan.resets, s.plan.late = 0, 0, 0
	s.plan.produceEvery = 300 // so that consumers and new replicas can catch up
	if s.plan.fetchesLittle() {
		s.plan.produceEvery = 2000
	}
	for _, a := range append([]ids.NodeID{controllerID, clientID}, s.ids()...) {
		for _, b := range append([]ids.NodeID{controllerID, clientID}, s.ids()...) {
			s.link(a, b).blocked = 0
			s.unblock(a, b)
		}
	}
	s.controller.endOutage()
	s.leaveOneDead()
	for _, n := range s.nodes {
		n.boot()
		s.after(0, n.resume)
	}
}

// leaveOneDead chooses a stopped broker that does not start again, if no partition needs it. The other brokers
// must make progress without it. A reassignment or a new topic that is not committed yet might need any broker.
func (s *simulation) leaveOneDead() {
	if s.cfg.Script != nil || s.keys != nil || s.plan.moves || s.plan.recreations {
		return
	}
	for _, n := range s.nodes {
		if !n.up() && s.needless(n) {
			s.log("broker %d stays dead", n.id)
			s.hit(DeadBroker)
			n.dead = true
			return
		}
	}
}

// needless reports whether every partition has a running leader other than the broker n, and no replica moves. A
// leader that was killed and has not registered again may lose its leadership.
func (s *simulation) needless(n *node) bool {
	yes := true
	s.controller.latest().Topics.Each(func(t *image.Topic) bool {
		for _, p := range t.Partitions {
			yes = yes && p.HasLeader() && p.Leader != n.id && s.node(p.Leader).up() && s.node(p.Leader).registered && !p.Reassigning()
		}
		return yes
	})
	return yes
}

func (s *simulation) ids() (out []ids.NodeID) {
	for _, n := range s.nodes {
		out = append(out, n.id)
	}
	return out
}
