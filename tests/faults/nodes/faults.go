package nodes

import "slices"

// A fault makes one part of a healthy cluster sick, and repairs it again. With three brokers or more, topics have three
// replicas and min.insync.replicas=2, so the loss of one node must stop nothing for long. Smaller clusters may stop until the repair.
type fault struct {
	name    string
	strike  func(r *run, s step) error
	needs   sizes
	brokers int      // the fewest that it needs
	weight  int      // it is drawn this many times as often as others; 0 means 1
	without []string // workloads whose guarantees it breaks, as it would in Kafka
	store   bool     // it strikes the object store, so it needs the workload tiered
	// explains matches the ERROR lines that nodes may log from the strike until the cluster has recovered.
	explains string
	last     bool // the workloads end with it
}

const (
	noLeader     = `Partitions have no leader`
	diskErrors   = `no longer applies metadata|log directory is offline|input/output error|no space left on device|Log directory failed|Cannot use a log directory|log\.dir\.failure\.timeout\.ms|` + tierLacksDisk
	lostProbes   = `Records are lost.* (partition=probes-|partitions="?\[(probes-\d+ ?)+\])` // they have one replica
	missingFiles = `missing|` + lostProbes
	otherHistory = `another history of the metadata`
	lostTail     = noLeader + `|Committed records were truncated`
)

var faults = []fault{
	{name: "kill", strike: kill},
	{name: "stop", strike: stop},
	{name: "kill-two", strike: killTwo, brokers: 2, explains: noLeader},
	{name: "kill-in-turn", strike: killInTurn, explains: noLeader},
	{name: "kill-all", strike: killAll, explains: noLeader},
	{name: "restart-each", strike: restartEach},
	{name: "stop-controllers", strike: stopControllers, needs: sizes{split: 1}},
	{name: "isolate", strike: isolate, brokers: 2},
	{name: "vanish", strike: vanish},
	{name: "cut-link", strike: cutLink, brokers: 2},
	{name: "cut-clients", strike: cutClients},
	{name: "cut-one-way", strike: cutOneWay, brokers: 2, needs: sizes{virtual: 1}},
	{name: "freeze", strike: freeze, weight: 2, needs: sizes{virtual: 1}},
	{name: "late-bytes", strike: lateBytes, needs: sizes{virtual: 1}},
	{name: "firewall", strike: firewall, brokers: 2, needs: sizes{virtual: 1}},
	{name: "stutter", strike: stutter, needs: sizes{virtual: 1}},
	{name: "wrong-clock", strike: wrongClock, brokers: 3, needs: sizes{virtual: 1}},
	{name: "certificate", strike: badCertificate, needs: sizes{useTLS: 1}, explains: `certificate`},
	{name: "slow-disk", strike: slowDisk},
	{name: "slow-broker", strike: slowBroker, weight: 2, brokers: 3, needs: sizes{virtual: 1},
		explains: noLeader + `|no longer applies metadata`},
	{name: "hung-disk", strike: hungDisk, explains: diskErrors},
	{name: "full-disk", strike: fullDisk, explains: diskErrors},
	{name: "one-full-disk", strike: oneFullDisk, needs: sizes{virtual: 1, memory: 1, logDirs: 2}, without: []string{"moves"}, explains: diskErrors + `|` + noLeader},
	{name: "failed-disk", strike: failedDisk, explains: diskErrors},
	{name: "wiped-disk", strike: wipedDisk, brokers: 3, explains: lostProbes},
	{name: "metadata-disk", strike: metadataDisk, explains: diskErrors},
	{name: "scanner", strike: scanner, needs: sizes{virtual: 1, memory: 1, fileSystem: 2}},
	{name: "store-hangs", strike: storeHangs, store: true, needs: sizes{virtual: 0}},
	{name: "store-fails", strike: storeFails, store: true, needs: sizes{virtual: 0}},
	{name: "store-loses-replies", strike: storeLosesReplies, store: true, needs: sizes{virtual: 0}},
	{name: "store-damages", strike: storeDamages, brokers: 3, store: true, needs: sizes{virtual: 0}},
	{name: "power-one", strike: powerOne, brokers: 2, needs: sizes{memory: 1}},
	{name: "power-all", strike: powerAll, needs: sizes{memory: 1, flush: 1}, explains: noLeader},
	{name: "power-all-wipe", strike: powerAllAndWipe, brokers: 2, needs: sizes{memory: 1, flush: 1}, explains: noLeader + `|` + lostProbes},
	{name: "power-all-unflushed", strike: powerAllUnflushed, needs: sizes{memory: 1, flush: 0}, explains: lostTail, last: true},
	{name: "store-away", strike: storeAway, store: true, needs: sizes{virtual: 1}},
	{name: "storm", strike: storm, weight: 5, needs: sizes{virtual: 1}, explains: noLeader + `|` + diskErrors},
	{name: "quiet", strike: quiet, needs: sizes{virtual: 1}, without: []string{"metadata", "streams"}},
	{name: "removed-files", strike: removedFiles, weight: 2, brokers: 2, needs: sizes{virtual: 1}, explains: missingFiles},
	// An old copy has keys whose tombstones the other replicas have dropped.
	{name: "old-copy", strike: oldCopy, brokers: 2, needs: sizes{virtual: 1, compact: 0}, without: []string{"compaction"}, explains: missingFiles},
	{name: "wrong-store", strike: wrongStore, store: true, needs: sizes{virtual: 1}, explains: noLeader},
	{name: "format-controllers", strike: formatControllers, needs: sizes{virtual: 1, split: 1}, explains: otherHistory + `|` + noLeader},
	// The last changes of the metadata may be lost.
	{name: "lost-quorum", strike: lostQuorum, brokers: 2, needs: sizes{virtual: 1}, without: []string{"metadata", "topics"}, explains: noLeader},
	{name: "undelete", strike: undeleteTopic, needs: sizes{virtual: 1}, explains: noLeader},
	{name: "disaster", strike: disaster, weight: 3, needs: sizes{virtual: 1}, explains: `.`, last: true},
}

func (f fault) fits(p *plan) bool {
	for name, n := range f.needs {
		if p.size[name] != n {
			return false
		}
	}
	return p.size[brokers] >= f.brokers && (!f.store || p.hasStore()) && !slices.ContainsFunc(f.without, p.has)
}

// inOrder calls the functions until one fails.
func inOrder(list ...func() error) error {
	for _, f := range list {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// on returns a call of a method of the cluster for some nodes, for inOrder.
func on(method func(ids []int) error, ids ...int) func() error {
	return func() error { return method(ids) }
}
