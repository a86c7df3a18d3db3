package replication

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// plan is the cluster, the clients and the faults of one seed. Times are in ms.
type plan struct {
	brokers, topics, parts int
	delay                  float64 // mean delay of a message
	stalls, resets, late   float64 // probabilities per message
	produceEvery           int64   // longest pause of a producer between two batches
	checkpointEvery        int64   // replica.high.watermark.checkpoint.interval.ms
	longestPause           int64   // of a process
	longestCut             int64   // between a broker and the controller
	survive                float64 // probability that an unsynced block survives a power cut
	noticed                float64 // probability that the controller notices the end of a process at once
	tps                    []ids.TopicPartition

	batchRecords                                   int64 // most records of a batch
	segmentBytes, indexEvery, fetchBytes, fetchers string
	timeouts

	faultKinds
	transactions, deletions, compaction bool
	// plainAcks is the setting of a producer without idempotence: -1, 1, or 0 if there is none.
	plainAcks int16
	// flushed means that a record counts only on the disks, as by default. Then any number of brokers may lose power.
	// Otherwise gregor.fsync.enable is false, and only replication keeps records.
	flushed bool
	// byCount means that flush.messages=1 is the cause of that.
	byCount bool
	// upgrade means that the cluster has no eligible leader replicas (KIP-966) at first, and gets them during the run.
	upgrade bool
	// combined means that the first three brokers are also the voters of a real quorum.
	combined bool
}

// faultKinds says which kinds of faults occur.
type faultKinds struct {
	kills, stops, powerCuts, pauses, partitioned, controllerCuts, failovers, outages, moves, recreations bool
	badDisks, fullDisks, damage, lostDisks, clockJumps, clockDrift, slowLinks, lateMetadata, stutters    bool
	// elections means that leaders change in quick succession.
	elections bool
	// blackouts means that all brokers fail at once, and some lose records.
	blackouts bool
	// atJoins means that faults also strike at the moment when a leader proposes a larger ISR.
	atJoins bool
	// divergence means that the logs of the replicas often differ, and that all brokers may fail at such a moment.
	divergence bool
	// secondFaults means that a power cut of all brokers comes with a lost journal, or with brokers that stay away for long.
	secondFaults bool
	// writeBacks means that unsynced data reaches the disks from time to time.
	writeBacks bool
	// activeNodeFaults and slowActiveNode aim at the combined node of the active controller.
	activeNodeFaults, slowActiveNode bool
}

// timeouts are the settings by which failures are noticed, in ms.
type timeouts struct {
	heartbeat, session int64
	// fullSession is broker.session.timeout.ms. If session is shorter, it is gregor.failure.timeout.ms.
	fullSession int64
	// maxLag is replica.lag.time.max.ms, or 0 for the default. Only then do impaired followers leave the ISR early.
	maxLag int64
}

const sessionTimeout = 3000 // of most seeds and of all scripts

var (
	shortTimeouts   = timeouts{heartbeat: 400, session: sessionTimeout, fullSession: sessionTimeout, maxLag: 3000}
	timeoutsOfInit  = timeouts{heartbeat: 250, session: 2000, fullSession: 9000}
	defaultTimeouts = timeouts{heartbeat: 2000, session: 9000, fullSession: 9000}
	// With longTimeouts, a session outlasts several attempts of a request.
	longTimeouts = timeouts{heartbeat: 1000, session: 30_000, fullSession: 30_000, maxLag: 3000}
)

func oneOf[T any](s *simulation, values ...T) T { return values[s.rnd.IntN(len(values))] }

func (s *simulation) drawPlan() {
	s.plan = plan{
		brokers: int(s.between(3, 5)), topics: 1, parts: int(s.between(1, 3)), delay: oneOf(s, 0.3, 1, 5),
		produceEvery: s.between(20, 300), survive: oneOf(s, 0, 0.5, 1), longestPause: 8000, longestCut: 8000, noticed: 0.7, batchRecords: 4,
		segmentBytes: "1048576", indexEvery: "4096", fetchBytes: "1048576", fetchers: "1", timeouts: shortTimeouts,
		transactions: s.cfg.Transactions, flushed: s.cfg.Flushed, deletions: s.chance(0.4), checkpointEvery: 5000,
	}
	p := &s.plan
	p.clockDrift = s.chance(0.3)
	if s.chance(0.4) {
		p.stalls = 0.005
	}
	if s.chance(0.5) {
		p.resets = 0.01
	}
	if s.cfg.Script == nil { // the scripts expect that the cluster reacts within seconds
		s.drawSizes()
		themes[s.cfg.Seed%uint64(len(themes))](s, p)
		if p.flushed {
			onlyPowerLosesRecords(p)
		}
	}
	for i := range p.parts {
		p.tps = append(p.tps, ids.TopicPartition{Topic: "topic0", Partition: int32(i)})
	}
	if s.cfg.Tiered {
		s.remote = &remoteStore{objects: map[ids.UUID]*storedSegment{}, catalog: catalog.New()}
		p.damage = false // the model copies a damaged segment without a check
	}
	s.log("plan %+v", *p)
}

// drawSizes gives some clusters unusual sizes, and more clients.
func (s *simulation) drawSizes() {
	p := &s.plan
	p.batchRecords = oneOf[int64](s, 4, 4, 50)
	p.segmentBytes = oneOf(s, "1048576", "1048576", "20000", "3000")
	p.indexEvery = oneOf(s, "4096", "4096", "0", "500")
	p.fetchBytes = oneOf(s, "1048576", "1048576", "1000")
	p.fetchers = oneOf(s, "1", "1", "3")
	p.transactions = p.transactions || s.chance(0.2)
	p.plainAcks = oneOf[int16](s, 0, 0, 0, -1, -1, 1)
}

// themes choose the faults of a seed. Many kinds at once hide each other: a broker that is killed every few seconds is
// never found to be slow. So half of the seeds have only a few kinds.
var themes = []func(*simulation, *plan){
	manyFaults, flushedLogs, slowBrokers, upgradeToELR, lossesAtJoins, blackouts,
	impairedBrokers, combinedNodes, quickElections, divergingLogs, lastReplicas, compactedLogs,
}

func manyFaults(s *simulation, p *plan) {
	on := s.chance
	p.faultKinds = faultKinds{
		kills: on(0.6), stops: on(0.4), powerCuts: on(0.5), pauses: on(0.4), partitioned: on(0.5), controllerCuts: on(0.4),
		failovers: on(0.4), outages: on(0.2), moves: on(0.3), recreations: on(0.2),
		badDisks: on(0.6), fullDisks: on(0.2),
		damage: on(0.8), lostDisks: on(0.3), clockJumps: on(0.3), clockDrift: p.clockDrift, slowLinks: on(0.2),
		lateMetadata: on(0.2), stutters: on(0.1), elections: on(0.1),
		writeBacks: s.cfg.Seed%5 < 2,
	}
	p.timeouts = oneOf(s, shortTimeouts, shortTimeouts, shortTimeouts, timeoutsOfInit, defaultTimeouts)
	if on(0.3) {
		p.delay = oneOf(s, 20.0, 100)
	}
	if p.stalls > 0 && on(0.3) {
		p.stalls = 0.02
	}
	if p.resets > 0 && on(0.3) {
		p.resets = 0.05
	}
	if on(0.3) {
		p.late = 0.01
	}
	if on(0.3) {
		p.longestPause, p.longestCut = 40_000, 25_000
	}
}

func flushedLogs(s *simulation, p *plan) {
	manyFaults(s, p)
	p.flushed, p.byCount = true, !s.cfg.Flushed
	p.writeBacks = false // they would hide a missing flush
}

// onlyPowerLosesRecords replaces the faults that lose records on a disk by power cuts.
func onlyPowerLosesRecords(p *plan) {
	p.powerCuts = true
	// A new controller waits only seconds for the intact replicas of a leader that shows no loss.
	p.secondFaults = !p.byCount && !p.upgrade && !p.failovers && !p.outages && !p.combined && !p.blackouts && !p.divergence
	p.badDisks, p.lostDisks, p.damage = false, false, false
}

func upgradeToELR(s *simulation, p *plan) {
	manyFaults(s, p)
	p.upgrade = true
	p.powerCuts, p.badDisks, p.lostDisks, p.damage = false, false, false, false // without the ELR, these faults lose records
}

// blackouts has no failovers: a new controller cannot know whether a fenced broker failed together with the leader, and
// waits only seconds for it. TestCase2And4Blackout has them.
func blackouts(s *simulation, p *plan) {
	manyFaults(s, p)
	p.blackouts, p.writeBacks = true, true
	p.failovers, p.outages, p.damage = false, false, false
}

func slowBrokers(s *simulation, p *plan) {
	p.slowLinks, p.lateMetadata = true, true
	p.failovers, p.outages = s.chance(0.3), s.chance(0.1)
	p.parts, p.stalls = 3, 0
	p.plainAcks = oneOf[int16](s, 0, 1)
	p.timeouts = oneOf(s, shortTimeouts, timeoutsOfInit, defaultTimeouts)
}

func impairedBrokers(s *simulation, p *plan) {
	p.lateMetadata = true
	p.stutters, p.partitioned, p.slowLinks = s.chance(0.5), s.chance(0.5), s.chance(0.5)
	p.controllerCuts, p.outages, p.failovers = s.chance(0.5), s.chance(0.3), s.chance(0.2)
	p.plainAcks = oneOf[int16](s, 0, 1)
	p.timeouts = oneOf(s, shortTimeouts, timeoutsOfInit)
}

func lossesAtJoins(s *simulation, p *plan) {
	p.powerCuts, p.atJoins = true, true
	p.parts, p.survive, p.fetchBytes, p.deletions = 1, 0, "1000", false
	p.timeouts, p.longestCut, p.noticed = longTimeouts, 25_000, 1
	p.produceEvery, p.batchRecords, p.delay = 100, 50, 0.3
}

func quickElections(s *simulation, p *plan) {
	p.elections, p.partitioned = true, true
	p.plainAcks = 1
	p.late = oneOf(s, 0, 0.01)
}

// divergingLogs has no stalled messages, because a recovery waits only seconds for some replicas. It has no failovers,
// because a new controller does not know in which order the replicas left the ISR. And it has no producer without
// idempotence, which would append in every leader epoch.
func divergingLogs(s *simulation, p *plan) {
	p.divergence, p.writeBacks = true, true
	p.powerCuts = s.chance(0.3)
	p.brokers, p.parts, p.stalls, p.plainAcks = 3, 1, 0, 0
	p.produceEvery = min(p.produceEvery, 100) // so that a leader gets batches although it leads only briefly
	p.checkpointEvery = oneOf[int64](s, 5000, 60_000)
}

// combinedNodes mostly has short sessions, because only those are backdated.
func combinedNodes(s *simulation, p *plan) {
	on := s.chance
	p.combined = true
	p.timeouts = oneOf(s, timeoutsOfInit, timeoutsOfInit, timeoutsOfInit, timeoutsOfInit, shortTimeouts, defaultTimeouts)
	if on(0.25) { // other faults would replace a slow controller before it is found to be slow
		p.slowActiveNode, p.parts, p.stalls = true, 3, 0
		return
	}
	p.activeNodeFaults = true
	p.kills, p.stops, p.powerCuts, p.pauses = on(0.2), on(0.2), on(0.2), on(0.2)
	p.partitioned, p.lateMetadata, p.elections, p.moves = on(0.2), on(0.2), on(0.1), on(0.2)
}

// lastReplicas shrinks ISRs to their leaders, which may then lose power.
func lastReplicas(s *simulation, p *plan) {
	p.pauses, p.powerCuts, p.controllerCuts = true, true, true
	p.brokers, p.survive, p.longestPause = 3, 0, 20_000
}

func compactedLogs(s *simulation, p *plan) {
	p.compaction, p.kills = true, true
	p.stops, p.partitioned, p.elections = s.chance(0.5), s.chance(0.5), s.chance(0.5)
	p.parts = 1
}

func (p *plan) partitions() []ids.TopicPartition { return p.tps }

// recoveryTime is the time within which the cluster must work again after the faults.
func (p *plan) recoveryTime() int64 {
	const base, longestProbation = 20_000, 120_000
	ms := base + p.session
	if p.maxLag == 0 {
		ms += longestProbation
	}
	if p.fetchesLittle() {
		ms += 2 * faultTime
	}
	return ms
}

// fetchesLittle reports whether a fetch may return only one batch. A new replica then copies no faster than the producers
// have written.
func (p *plan) fetchesLittle() bool { return p.fetchBytes == "1000" }

// clusterSettings are those of brokers and controllers. The action for slow brokers is the one that moves the most.
var clusterSettings = map[string]string{
	"min.insync.replicas": "2", "default.replication.factor": "3", "remote.log.storage.system.enable": "true",
	"gregor.slow.broker.action": "leave-isr",
}

func (p *plan) brokerConfig(id ids.NodeID) *configs.Values {
	own := map[string]string{
		"node.id": fmt.Sprint(id), "process.roles": "broker", "log.dirs": "/data", "controller.listener.names": "C", "listeners": "P://:9092",
		"listener.security.protocol.map": "P:PLAINTEXT,C:PLAINTEXT", "inter.broker.listener.name": "P", "controller.quorum.voters": "100@c:9093",
		"replica.fetch.wait.max.ms": "400", "replica.fetch.backoff.ms": "200", "replica.fetch.max.bytes": p.fetchBytes, "num.replica.fetchers": p.fetchers,
		"follower.fetch.last.tiered.offset.enable": fmt.Sprint(id%2 == 0), "broker.heartbeat.interval.ms": fmt.Sprint(p.heartbeat),
	}
	if p.session < p.fullSession {
		own["gregor.failure.timeout.ms"] = fmt.Sprint(p.session)
	} else {
		own["broker.session.timeout.ms"] = fmt.Sprint(p.session)
	}
	if p.maxLag > 0 {
		own["replica.lag.time.max.ms"] = fmt.Sprint(p.maxLag)
	}
	return resolve(clusterSettings, own)
}
