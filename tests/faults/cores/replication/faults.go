package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/faults/cores/cuts"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// plan is the cluster and the faults of one seed. Each kind of fault occurs only in some seeds.
type plan struct {
	brokers, topics, parts int
	delay                  float64 // mean delay of a message, in ms
	stalls, resets, late   float64 // probabilities per message
	produceEvery           int64   // longest pause of a producer between two batches, in ms
	longestPause           int64   // of a process, in ms
	survive                float64 // probability that an unsynced block survives a power cut
	tps                    []ids.TopicPartition

	batchRecords                                   int64 // most records of a batch
	segmentBytes, indexEvery, fetchBytes, fetchers string

	kills, stops, powerCuts, pauses, partitioned, controllerCuts, failovers, moves, recreations, badDisks, fullDisks, damage, transactions bool
	lostDisks, clockJumps, clockDrift, deletions                                                                                           bool
	// flushed means that brokers flush each record before they acknowledge it. Then any number of brokers may lose power.
	flushed bool
	// upgrade means that the cluster has no eligible leader replicas (KIP-966) at first, and gets them during the run.
	upgrade bool
	// blackouts means that all brokers fail at once, and some lose records.
	blackouts bool
}

func (s *simulation) drawPlan() {
	on := func(p float64) bool { return s.chance(p) }
	s.plan = plan{
		brokers: int(s.between(3, 5)), topics: 1, parts: int(s.between(1, 3)), delay: []float64{0.3, 1, 5}[s.rnd.IntN(3)],
		produceEvery: s.between(20, 300), survive: []float64{0, 0.5, 1}[s.rnd.IntN(3)],
		kills: on(0.6), stops: on(0.4), powerCuts: on(0.5), pauses: on(0.4), partitioned: on(0.5), controllerCuts: on(0.4), failovers: on(0.4), moves: on(0.3),
		recreations: on(0.2), badDisks: on(0.3), fullDisks: on(0.2), damage: on(0.5),
	}
	if on(0.4) {
		s.plan.stalls = 0.005
	}
	if on(0.5) {
		s.plan.resets = 0.01
	}
	s.plan.transactions = s.cfg.Transactions
	s.plan.lostDisks, s.plan.clockJumps = on(0.2), on(0.3)
	s.plan.clockDrift, s.plan.deletions = on(0.3), on(0.4)
	for t := range s.plan.topics {
		for i := range s.plan.parts {
			s.plan.tps = append(s.plan.tps, ids.TopicPartition{Topic: fmt.Sprint("topic", t), Partition: int32(i)})
		}
	}
	s.plan.longestPause, s.plan.batchRecords = 8000, 4
	s.plan.segmentBytes, s.plan.indexEvery, s.plan.fetchBytes, s.plan.fetchers = "1048576", "4096", "1048576", "1"
	if s.cfg.Script == nil { // the scripts expect that the cluster reacts within seconds
		s.drawExtremes()
	} else {
		s.plan.flushed = s.cfg.Flushed
	}
	if s.cfg.Tiered {
		s.remote = &remoteStore{objects: map[ids.UUID]*storedSegment{}, catalog: catalog.New()}
		s.plan.damage = false // the model copies a damaged segment without a check
	}
	s.log("plan %+v", s.plan)
}

// drawExtremes makes some clusters slow, or gives them unusual sizes.
func (s *simulation) drawExtremes() {
	p := &s.plan
	if s.chance(0.3) {
		p.delay = []float64{20, 100}[s.rnd.IntN(2)]
	}
	if p.stalls > 0 && s.chance(0.3) {
		p.stalls = 0.02
	}
	if p.resets > 0 && s.chance(0.3) {
		p.resets = 0.05
	}
	if s.chance(0.3) {
		p.late = 0.01
	}
	if s.chance(0.3) {
		p.longestPause = 40_000
	}
	if s.chance(0.3) {
		p.batchRecords = 50
	}
	of := func(values ...string) string { return values[s.rnd.IntN(len(values))] }
	p.segmentBytes, p.indexEvery = of("1048576", "1048576", "20000", "3000"), of("4096", "4096", "0", "500")
	p.fetchBytes, p.fetchers = of("1048576", "1048576", "1000"), of("1", "1", "3")
	if p.flushed, p.upgrade = s.cfg.Seed%8 == 1, s.cfg.Seed%8 == 3; p.flushed || p.upgrade {
		// These faults lose flushed records, or records without eligible leader replicas.
		p.powerCuts, p.badDisks, p.lostDisks, p.damage = p.flushed, false, false, false
	}
	if p.blackouts = s.cfg.Seed%8 == 5; p.blackouts {
		// A new controller cannot know whether a fenced broker failed together with the leader, and waits only
		// seconds for it. TestCase2And4Blackout has failovers.
		p.failovers, p.damage = false, false
	}
}

func (p *plan) partitions() []ids.TopicPartition { return p.tps }

var clusterSettings = map[string]string{"min.insync.replicas": "2", "default.replication.factor": "3", "remote.log.storage.system.enable": "true"}

func (p *plan) brokerConfig(id ids.NodeID) *configs.Values {
	return resolve(clusterSettings, map[string]string{"node.id": fmt.Sprint(id), "process.roles": "broker", "log.dirs": "/data", "controller.listener.names": "C", "listeners": "P://:9092",
		"listener.security.protocol.map": "P:PLAINTEXT,C:PLAINTEXT", "inter.broker.listener.name": "P",
		"controller.quorum.voters": "100@c:9093", "replica.lag.time.max.ms": "3000", "replica.fetch.wait.max.ms": "400", "replica.fetch.backoff.ms": "200", "replica.fetch.max.bytes": p.fetchBytes, "num.replica.fetchers": p.fetchers,
		"follower.fetch.last.tiered.offset.enable": fmt.Sprint(id%2 == 0)})
}

// build starts the cluster, creates the topics, and starts the clients and the faults.
func (s *simulation) build() {
	s.controller = newController(s, clusterSettings)
	mv := image.LatestMetadataVersion
	s.controller.decide(func(e *decide.Env) (decide.Decision, error) {
		levels := slices.DeleteFunc(image.DefaultFeatureLevels(mv), func(l image.NamedLevel) bool {
			return (s.plan.upgrade || s.cfg.WithoutELR) && l.Name == image.ELRVersionFeature
		})
		return decide.Activate(e, decide.NewBootstrap(mv, levels, nil, "simulation"), false), nil
	})
	for i := range s.plan.brokers {
		n := &node{s: s, id: ids.NodeID(i + 1), dir: ids.DirectoryID{0: byte(i + 1), 15: 1}}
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
	s.after(0, s.controller.tick)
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
		if s.cfg.Script == nil && s.cfg.Seed%4 == 0 {
			p := &plainProducer{target: target{s: s, tp: tp}}
			s.after(s.between(0, 100), p.produce)
		}
	}
	if s.cfg.Script == nil {
		s.scheduleFaults()
	}
	if s.plan.upgrade {
		s.after(s.between(10_000, 40_000), s.upgrade)
	}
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
		if s.plan.flushed {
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

// Fault is a kind of fault.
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
	faultCount
)

var faultNames = [faultCount]string{"a message stalls", "a connection breaks", "a request arrives long after its connection broke", "a message is delayed by a network partition", "a process is killed", "a broker stops cleanly",
	"a broker loses power", "a process is stopped for a while", "the controller fails over", "a partition is reassigned", "a topic is deleted and created again", "a disk fails", "a disk is full for a while", "a disk damages a file",
	"a disk is lost", "the clocks of the brokers jump", "a broker stays dead after the faults",
	"each broker reaches only its neighbours on a ring", "brokers are isolated one after another",
	"the clocks of the brokers drift", "records are deleted", "a broker refuses a batch of a producer without idempotence",
	"eligible leader replicas are turned on", "all brokers fail at once"}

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
		{p.pauses, 1000, 10_000, func() { s.pause(s.victim(), s.between(100, s.plan.longestPause)) }},
		{p.partitioned, 1000, 8000, s.partition},
		{p.controllerCuts, 1000, 8000, s.cutFromController},
		{p.failovers, 1000, 10_000, func() { s.hit(ControllerFailover); s.controller.failover() }},
		{p.moves, 3000, 12_000, s.reassign},
		{p.recreations, 3000, 15_000, s.recreate},
		{p.badDisks, 2000, 10_000, func() { s.breakDisk(s.victim()) }},
		{p.fullDisks, 2000, 10_000, func() { s.fillDisk(s.victim()) }},
		{p.lostDisks, 3000, 15_000, func() { s.loseDisk(s.victim()) }},
		{p.blackouts, 5000, 15_000, s.blackout},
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
		n.stopping = true
	}
}

// cutPower ends a process and loses unsynced data. It does nothing unless all replicas are in sync.
// Afterwards no process is killed until the broker is in sync again, so that other replicas still have
// the committed records. The function blackout makes all brokers fail at the same time.
// None of this applies if brokers flush each record.
func (s *simulation) cutPower(n *node) {
	if !n.up() || !s.plan.flushed && !s.allInSync() {
		return
	}
	s.log("broker %d loses power", n.id)
	s.hit(PowerCut)
	n.lostTail = !s.plan.flushed
	disk := n.disk.CrashClone(s.plan.survive, rand.New(rand.NewPCG(s.rnd.Uint64(), 0)))
	if s.plan.flushed {
		s.checker.keepsCommitted(n, disk)
	}
	n.kill(disk)
	s.after(s.between(10, 6000), n.boot)
}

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
	return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.lostTail || n.failing || n.damaged })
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
func (s *simulation) cutFromController() {
	n := s.victim()
	s.blockFor([][2]ids.NodeID{{n.id, controllerID}, {controllerID, n.id}}[:s.between(1, 2)], s.between(200, 8000))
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
	ps := s.plan.partitions()
	tp := ps[s.rnd.IntN(len(ps))]
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 1000
	t, p := kmsg.NewAlterPartitionAssignmentsRequestTopic(), kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	for _, i := range s.rnd.Perm(len(s.nodes))[:3] {
		p.Replicas = append(p.Replicas, int32(i+1))
	}
	t.Topic, p.Partition = tp.Topic, tp.Partition
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	s.log("reassign %v to %v", tp, p.Replicas)
	s.hit(Reassignment)
	s.controller.ask(clientID, req, 2000, func(kmsg.Response, error) {})
}

// endFaults begins the second phase.
func (s *simulation) endFaults() {
	s.log("the faults end")
	s.recovering = true
	s.plan.stalls, s.plan.resets, s.plan.late = 0, 0, 0
	for _, a := range append([]ids.NodeID{controllerID, clientID}, s.ids()...) {
		for _, b := range append([]ids.NodeID{controllerID, clientID}, s.ids()...) {
			s.link(a, b).blocked = 0
			s.unblock(a, b)
		}
	}
	s.leaveOneDead()
	for _, n := range s.nodes {
		n.boot()
		s.after(0, n.resume)
	}
}

// leaveOneDead chooses a stopped broker that does not start again, if no partition needs it. The other brokers
// must make progress without it.
func (s *simulation) leaveOneDead() {
	for _, n := range s.nodes {
		if s.cfg.Script == nil && !n.up() && s.needless(n) {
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
