package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// oldCase is work that reads old records from a slow disk, beside a liveLoad.
type oldCase struct {
	name, what string
	// work calls writeOld and then measureMove. It is nil in the quiet case.
	work     func(*oldRound) error
	compared bool // with Apache Kafka
	byName   bool // see measurement
	moreRows []row

	partitions, replicas int  // of the old topic; the defaults are livePartitions and 1
	samePartitions       bool // the live topic gets the old records
	allLead              bool // each node leads a third of the partitions, and has oldBytes

	// These describe the nodes of a case that is not compared.
	settings          map[string]string
	memoryBytes       int
	twoDisks, needsS3 bool
}

var oldCases = []oldCase{
	{name: "old-quiet", what: "nothing reads old records", compared: true},
	{name: "old-consumer", what: "a consumer reads old records", work: consumeOld, compared: true},
	{name: "old-replicas", what: "new replicas copy old records", work: addReplicas, compared: true},
	{name: "old-return", what: "a broker returns and catches up", work: returnBroker, replicas: 3, compared: true},
	{name: "old-all-replicas", what: "all brokers copy old records from each other", work: addReplicas, partitions: 18, allLead: true},
	{name: "old-replaced-disk", what: "a broker fills a replaced disk", work: replaceDisk, replicas: 3, byName: true},
	{name: "old-disk-move", what: "partitions move between disks", work: moveBetweenDisks, twoDisks: true},
	{name: "old-compaction", what: "compaction", work: compactOld, partitions: 1, settings: frequentCleaning},
	{name: "old-upload", what: "an upload to tiered storage", work: uploadOld, partitions: 1, needsS3: true},
	{name: "old-backup", what: "a backup", work: backUpOld, byName: true},
	{name: "old-mirror", what: "a mirror", work: mirrorOld, byName: true},
	{name: "old-same-consumer", what: "a consumer reads old records of the live partitions", work: consumeOld, samePartitions: true},
	{name: "old-same-return", what: "a broker catches up in the live partitions", work: returnBroker, samePartitions: true, byName: true},
	{name: "old-both-topics", what: "the live consumer also reads an old topic", work: consumeBothTopics},
	{name: "old-memory", what: "a consumer reads a topic of ten times the memory", work: consumeBeyondMemory, memoryBytes: smallMemoryBytes, moreRows: []row{
		shows("newest_uncached_pct", "… the newest live record is not in the page cache", "%", atMost(0)),
		shows("lagging_uncached_pct", "… the record of a consumer that lags 5 s is not", "%", atMost(0)),
		shows("lagging_max_ms", "… slowest fetch of that consumer", "ms"),
	}},
}

// diskShareUnit is the unit of a rate that is divided by diskBytesPerSecond.
const diskShareUnit = "× the disk's"

func ofOldRecords() stage {
	s := stage{apart: true}
	for _, oc := range oldCases {
		m := measurement{name: oc.name, subject: oldRecords, run: oc.run, kafka: noRound, byName: oc.byName, rows: oc.rows()}
		if oc.compared {
			m.kafka = afterWarmUp
		}
		s.measurements = append(s.measurements, m)
	}
	return s
}

// rows returns rows whose floor is the same round's live load without the work.
func (oc oldCase) rows() []row {
	var goals []goal
	var ofWork []row
	if oc.work != nil {
		goals = []goal{atMost(2).times(floor).plus(5)}
		ofWork = append([]row{shows("disk_share", "… rate of the old records", diskShareUnit, atLeast(.8))}, oc.moreRows...)
	}
	return append([]row{
		shows("ack_p50_ms", oc.what+": acknowledged, p50", "ms").withFloor("quiet_ack_p50_ms"),
		shows("ack_p99_ms", "… p99", "ms", goals...).withFloor("quiet_ack_p99_ms"),
		shows("ack_max_ms", "… slowest", "ms"),
		shows("e2e_p99_ms", "… consumed, p99", "ms", goals...).withFloor("quiet_e2e_p99_ms"),
	}, ofWork...)
}

func consumeOld(r *oldRound) error {
	if err := r.writeOld(oldBytes); err != nil {
		return err
	}
	return r.measureMove(r.runConsumer)
}

// runConsumer reads oldBytes in another process, with the fetch sizes of a Java consumer.
func (r *oldRound) runConsumer() error {
	_, err := r.kb("consume", "-t", r.old, "-bytes", fmt.Sprint(oldBytes), "-size", fmt.Sprint(oldValueBytes), "-partition-bytes", fmt.Sprint(1<<20))
	return err
}

func consumeBothTopics(r *oldRound) error {
	if err := r.writeOld(oldBytes); err != nil {
		return err
	}
	return r.measureMove(func() error {
		r.live.consumer.AddConsumeTopics(r.old)
		return poll(r.ctx, "the old records", func() (bool, error) { return r.live.otherRecords.Load() >= oldBytes/oldValueBytes, nil })
	})
}

func addReplicas(r *oldRound) error {
	if err := r.writeOld(r.leaders() * oldBytes); err != nil {
		return err
	}
	var req kadm.AlterPartitionAssignmentsReq
	for p := range int32(r.partitions) {
		req.Assign(r.old, p, r.replicasOf(p))
	}
	return r.measureMove(func() error {
		resp, err := kadm.NewClient(r.cl).AlterPartitionAssignments(r.ctx, req)
		if err := errors.Join(err, resp.Error()); err != nil {
			return err
		}
		return r.await(r.old, r.nodes)
	})
}

// returnBroker empties the page cache of the stopped broker, as a reboot does.
func returnBroker(r *oldRound) error {
	return r.restartFollower(func(s *node.Server) error { return chillFolder(s.LogDir()) })
}

func replaceDisk(r *oldRound) error {
	return r.restartFollower(func(s *node.Server) error {
		return errors.Join(os.RemoveAll(s.LogDir()), s.Format("--no-initial-controllers"))
	})
}

// restartFollower writes the old records while node 3 is stopped, and measures until that node is in all ISRs again.
func (r *oldRound) restartFollower(whileStopped func(*node.Server) error) error {
	follower := r.nodes[2]
	r.restarted = true
	if _, err := follower.Term(time.Minute); err != nil {
		return err
	}
	if err := errors.Join(r.await(r.old, r.nodes[:2]), r.writeOld(oldBytes), whileStopped(follower)); err != nil {
		return err
	}
	return r.measureMove(func() error {
		if err := follower.Start(); err != nil {
			return err
		}
		return errors.Join(r.await(r.old, r.nodes), r.await(r.live.topic, r.nodes))
	})
}

// secondDisk follows the path of a node's log directory in the path of its second one.
const secondDisk = "2"

// withSecondDisk returns software whose nodes are formatted with two log directories.
func withSecondDisk(sw node.Software) node.Software {
	format := sw.Format
	sw.Format = func(config, clusterID string, args ...string) *exec.Cmd {
		cmd, first := format(config, clusterID, args...), filepath.Join(filepath.Dir(config), "data")
		text, err := os.ReadFile(config)
		text = fmt.Appendf(text, "log.dirs=%s,%s\n", first, first+secondDisk)
		cmd.Err = errors.Join(cmd.Err, err, os.WriteFile(config, text, 0o600))
		return cmd
	}
	return sw
}

// moveBetweenDisks moves each old partition to the leader's other log directory.
func moveBetweenDisks(r *oldRound) error {
	if err := r.writeOld(oldBytes); err != nil {
		return err
	}
	stores := func(dir string, partition int32) bool {
		_, err := os.Stat(filepath.Join(dir, fmt.Sprint(r.old, "-", partition)))
		return err == nil
	}
	var req kadm.AlterReplicaLogDirsReq
	targets := map[int32]string{}
	for p := range int32(r.partitions) {
		targets[p] = r.leader.LogDir()
		if stores(targets[p], p) {
			targets[p] += secondDisk
		}
		req.Add(targets[p], kadm.TopicsSet{r.old: {p: {}}})
	}
	return r.measureMove(func() error {
		resp, err := kadm.NewClient(r.cl).AlterBrokerReplicaLogDirs(r.ctx, 1, req)
		resp.Each(func(one kadm.AlterReplicaLogDirsResponse) { err = errors.Join(err, one.Err) })
		for p, dir := range targets {
			if err == nil {
				err = poll(r.ctx, "the move", func() (bool, error) { return stores(dir, p), nil })
			}
		}
		return err
	})
}

// writeSealed writes the old records so that four sealed segments contain oldBytes, and returns their end offset.
func (r *oldRound) writeSealed() (end int64, err error) {
	if err := errors.Join(r.leader.set(r.old, "segment.bytes", fmt.Sprint(oldBytes/4)), r.writeOld(oldBytes)); err != nil {
		return 0, err
	}
	_, end = r.leader.segments(r.old)
	return end, nil
}

func compactOld(r *oldRound) error {
	end, err := r.writeSealed()
	if err != nil {
		return err
	}
	return r.measureMove(func() error {
		if err := r.leader.set(r.old, "cleanup.policy", "compact"); err != nil {
			return err
		}
		return poll(r.ctx, "the cleaner", func() (bool, error) { return r.leader.cleanedUpTo(r.old) >= end, nil })
	})
}

func uploadOld(r *oldRound) error {
	end, err := r.writeSealed()
	if err != nil {
		return err
	}
	return r.measureMove(func() error {
		if err := r.leader.set(r.old, "remote.storage.enable", "true"); err != nil {
			return err
		}
		_, err := awaitOffset(r.cl, r.old, latestTieredOffset, end-1)
		return err
	})
}

func backUpOld(r *oldRound) error {
	if err := r.writeOld(oldBytes); err != nil {
		return err
	}
	return r.measureMove(func() error {
		cmd := exec.CommandContext(r.ctx, r.gregor, "backup", r.old, "--to", filepath.Join(r.leader.Dir(), "backup"), "-b", r.addresses(), "--execute")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("gregor backup: %w: %s", err, out)
		}
		return nil
	})
}

func mirrorOld(r *oldRound) error {
	s := &sites{bench: r.bench, remote: r.addresses()}
	defer s.close()
	if err := errors.Join(s.startDestination(), r.writeOld(oldBytes)); err != nil {
		return err
	}
	return r.measureMove(func() error {
		if err := s.startCopier(r.leader.Software()); err != nil {
			return err
		}
		_, err := s.awaitCopy(r.ctx, oldBytes/oldValueBytes, r.old)
		return err
	})
}
