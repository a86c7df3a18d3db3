package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// mixed runs clusters of gregor and Apache Kafka. Each software runs as broker and as controller, and
// continues with a folder of the other software. Each case has its own cluster.
func (s *suite) mixed() {
	if s.home == "" {
		s.skip("mixed/", "Apache Kafka could not be fetched", 7)
		return
	}
	s.run("mixed/our-broker-under-their-controller", ourBroker)
	s.run("mixed/static-voters-and-the-controller-changes-hands", staticVoters)
	s.run("mixed/their-brokers-under-our-controller", theirBrokers)
	s.run("mixed/a-combined-nodes-folder-changes-hands", folder)
	s.run("mixed/deleted-topics-wait", deletedTopics)
	for _, release := range []string{rolledReleases[0], rolledReleases[len(rolledReleases)-1]} {
		s.run("mixed/deleted-topics-in-snapshots-of-"+release, func(t *c) { deletedTopicsInSnapshots(t, release) })
	}
}

// session makes the sessions of the brokers long, because a busy machine may delay the heartbeats of a
// broker for seconds. Without a session, the broker would lead no partition. A broker also waits for
// minutes until the JVMs of the controllers have started. All nodes write snapshots often.
var session = map[string]string{
	"broker.session.timeout.ms": "20000", "broker.heartbeat.interval.ms": "500", "initial.broker.registration.timeout.ms": "240000",
	"metadata.log.max.record.bytes.between.snapshots": "3000",
}

// cluster is a test case that runs on its own servers.
type cluster struct {
	*c
	servers node.Cluster
	more    map[string]string // additional properties of the nodes that `three` and `addLogin` start
	// expectedError is a part of the error lines that the case causes on purpose, or "".
	expectedError string
	// checksFolders runs gregor check on the folder of each node of Apache Kafka that stops, or runs until the end.
	checksFolders bool
}

// checkedCluster returns a cluster in which Apache Kafka's folders must not count as damaged.
func (t *c) checkedCluster() *cluster { return &cluster{c: t, checksFolders: true} }

func (k *cluster) checkKafkasFolder(s *node.Server) {
	if !k.checksFolders || s.Name() != "apache" {
		return
	}
	out, err := k.exec(exec.Command(k.gregor(), "check", s.LogDir()), "")
	k.check(err)
	k.wants(out, `^nothing is (wrong|damaged)`)
}

// checkRunningFolders kills the nodes and checks their folders. It returns the panic value that ends the case, or nil.
func (k *cluster) checkRunningFolders() (failed any) {
	defer func() { failed = recover() }()
	for _, s := range k.servers {
		if s.Alive() {
			k.kill(s)
			k.checkKafkasFolder(s)
		}
	}
	return nil
}

func (t *c) cluster() *cluster { return &cluster{c: t} }

// formatNode formats a node, which is closed at the end of the case.
func (k *cluster) formatNode(sw node.Software, place node.Place, settings map[string]string) *node.Server {
	s, err := k.servers.Add(sw, place, settings)
	k.check(err)
	return s
}

// add starts a node, which runs until the end of the case.
func (k *cluster) add(sw node.Software, place node.Place) *node.Server {
	s := k.formatNode(sw, place, session)
	k.check(s.Start())
	return s
}

// end stops all servers. It keeps the folders if the case failed.
func (k *cluster) end() {
	failed := recover()
	if failed == nil {
		failed = k.checkOutputs()
	}
	if failed == nil && k.checksFolders {
		failed = k.checkRunningFolders()
	}
	if failed != nil {
		k.log = append(k.log, k.servers.Keep())
	}
	k.servers.Close()
	if failed != nil {
		panic(failed)
	}
}

// checkOutputs looks for errors, faults and panics in the output of the servers. If there are any, it
// returns the panic value that ends the case. If not, it returns nil.
func (k *cluster) checkOutputs() any {
	for _, s := range k.servers {
		lines := append(strings.Split(s.Output(), "\n"), "")
		for i, line := range lines[:len(lines)-1] {
			// Apache Kafka logs the following errors while controllers stop and start.
			expected := strings.Contains(lines[i+1], "NotControllerException") ||
				strings.Contains(lines[i+1], "FeaturesPublisher.features()") || // a request during the start
				strings.Contains(lines[i+1], "ControllerServer.raftManager()") || // a request during the shutdown
				strings.Contains(lines[i+1], closedWhileReading) ||
				k.expectedError != "" && strings.Contains(line, k.expectedError) ||
				strings.Contains(line, "queue overloaded") ||
				timedOut.MatchString(line) ||
				strings.Contains(line, "Exceptionally slow controller event") || // the machine is busy
				strings.Contains(line, "to exist, but it was missing. Creating...") || // a replica that a reassignment added
				strings.Contains(line, "because the partition is not online or is no longer the leader") || // a coordinator moved while it was loading
				strings.Contains(line, "Could not find offset index file") && strings.Contains(line, "-delete/") || // a deleted log is not saved
				strings.Contains(line, "no space left on device") || // the case filled the disk
				strings.Contains(lines[i+1], "OutOfOrderSequenceException") // the second batch of a transaction arrived first: the client sends it again
			if bad.MatchString(line) && !expected {
				k.log = append(k.log, fmt.Sprintf("%s %d logged: %s\n%s", s.Name(), s.ID(), line, lines[i+1]))
				return failure{}
			}
		}
	}
	return nil
}

var bad = regexp.MustCompile(`^\S+ (\S+ )?(ERROR|FATAL) |Encountered .* fault|^panic:|^goroutine `)

// timedOut matches error messages of Apache Kafka about another node that did not answer in time. If the
// node never answers, other checks fail.
var timedOut = regexp.MustCompile(`(?i)timed out|Unexpected error REQUEST_TIMED_OUT in|Graceful shutdown of RaftClient failed`)

// closedWhileReading is an error message of Apache Kafka's metadata loader. It occurs if the metadata
// log is closed during the shutdown while the loader still reads this log. The process then exits with
// code 1.
const closedWhileReading = "Failed to read records into memory"

// stop stops a node with SIGTERM.
func (k *cluster) stop(s *node.Server) {
	code, err := s.Term(waitLimit)
	k.check(err)
	if code == 1 && s.Name() == "apache" && strings.Contains(s.Output(), closedWhileReading) {
		return
	}
	if code != 0 && code != 143 { // 143 is the exit code of a JVM after SIGTERM
		k.fatalf("%s: SIGTERM: code %d", s.Name(), code)
	}
	k.checkKafkasFolder(s)
}

// await calls the function `yes` until the function returns true.
func (k *cluster) await(what string, yes func() bool) {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !yes() {
		select {
		case <-ctx.Done():
			k.fatalf("waited %v for %s", waitLimit, what)
		case <-tick.C:
		}
	}
}

// place creates a topic with one replica per partition: partition i on brokers[i].
func (k *cluster) place(topic string, brokers ...string) {
	k.clean(k.admin("kafka-topics.sh", "--create", "--topic", topic, "--replica-assignment", strings.Join(brokers, ",")))
}

// produce writes n records to each partition through franz-go.
func (k *cluster) produce(topic string, partitions, n int) {
	for p := range partitions {
		k.fill(topic, int32(p), n, time.Now())
	}
}

// wantRecords reads a topic through franz-go until it has received n records. If the topic contains
// fewer records, the case fails.
func (k *cluster) wantRecords(topic string, n int) {
	ctx, cancel := limited()
	defer cancel()
	cl := k.kgo(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	for got := 0; got < n; {
		fs := cl.PollFetches(ctx)
		if err := fs.Err0(); err != nil {
			k.fatalf("%s: %d of %d records, then: %v", topic, got, n, err)
		}
		got += fs.NumRecords()
	}
}

// console writes and reads n records with Kafka's own tools.
func (k *cluster) console(topic string, n int) {
	var in strings.Builder
	for i := range n {
		fmt.Fprintf(&in, "line %d\n", i)
	}
	k.writeLines(topic, in.String())
	out := k.admin("kafka-console-consumer.sh", "--topic", topic, "--from-beginning", "--max-messages", fmt.Sprint(n))
	if got := strings.Count(out, "line "); got != n {
		k.fatalf("%d lines, want %d", got, n)
	}
}

// snapshots returns the paths of a node's snapshots, oldest first, except the snapshot that was
// written when the node was formatted.
func (k *cluster) snapshots(s *node.Server) []string {
	files, err := filepath.Glob(filepath.Join(s.MetadataDir(), "*.checkpoint"))
	k.check(err)
	sort.Strings(files)
	return slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "/00000000000000000000-0000000000.checkpoint") })
}

// snapshot waits until a node has a snapshot, and returns the path of the newest one.
func (k *cluster) snapshot(s *node.Server) string { return k.snapshotBut(s, nil) }

// snapshotBut waits until a node has a snapshot that is not in the list `old`, and returns the path of
// the newest snapshot.
func (k *cluster) snapshotBut(s *node.Server, old []string) (path string) {
	k.await("a snapshot of "+s.Name(), func() bool {
		files := k.snapshots(s)
		if len(files) == 0 || slices.Contains(old, files[len(files)-1]) {
			return false
		}
		path = files[len(files)-1]
		return true
	})
	return path
}

// forget removes the metadata log of a stopped node. The node then has to fetch a snapshot.
func (k *cluster) forget(s *node.Server) { k.check(os.RemoveAll(s.MetadataDir())) }

// fromSnapshot waits until a node has fetched a snapshot and its log begins after this snapshot.
func (k *cluster) fromSnapshot(s *node.Server) {
	k.snapshot(s)
	k.await(s.Name()+" to begin its log after a snapshot", func() bool {
		_, err := os.Stat(filepath.Join(s.MetadataDir(), "00000000000000000000.log"))
		return os.IsNotExist(err)
	})
}

// ourBroker runs a gregor broker beside an Apache broker, under an Apache controller.
func ourBroker(t *c) {
	k := t.checkedCluster()
	defer k.end()
	ctrl := k.add(k.home.Light(), node.Place{ID: 100, Roles: "controller"})
	ours := k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrl})
	theirs := k.add(k.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: ctrl})
	k.srv = theirs
	k.place("both", "1", "2", "1")
	k.place("lines", "1")
	k.place("many", strings.Split(strings.Repeat("1 2 ", 30), " ")[:60]...)
	k.srv = ours
	k.produce("both", 3, 100)
	k.console("lines", 50)
	k.soon(func() {
		k.wants(k.admin("kafka-metadata-quorum.sh", "describe", "--status"), `^LeaderId: +100$`, `^CurrentObservers: .*"id": 1,`, `^CurrentObservers: .*"id": 2,`)
	})
	k.snapshot(ctrl)

	k.stop(ours)
	k.srv = theirs
	k.soon(func() {
		k.wants(k.admin("kafka-topics.sh", "--describe", "--topic", "both"), `Partition: 0\s+Leader: none`, `Partition: 1\s+Leader: 2`)
		k.wants(ctrl.Output(), `The request from broker 1 to shut down has been granted`)
	})
	k.forget(ours)
	k.check(ours.Start())
	k.fromSnapshot(ours)
	k.srv = ours
	k.wantRecords("both", 300)
}

// staticVoters runs a gregor broker with a quorum of kraft.version 0. The controller runs Apache Kafka
// first, then gregor, then Apache Kafka again.
func staticVoters(t *c) {
	k := t.checkedCluster()
	defer k.end()
	ctrl := k.add(k.home.Light(), node.Place{ID: 100, Roles: "controller", Static: true})
	ours := k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrl, Static: true})
	k.srv = ours
	k.wants(k.admin("kafka-features.sh", "describe"), `kraft\.version.*FinalizedVersionLevel: 0\b`)
	k.place("one", "1")
	k.produce("one", 1, 100)
	for i, next := range []node.Software{k.ours, k.home.Light()} {
		k.stop(ctrl)
		ctrl.Become(next)
		k.check(ctrl.Start())
		name := fmt.Sprintf("under-%d-%s", i, next.Name)
		k.topic(name, 1)
		k.produce(name, 1, 100)
	}
	k.wantRecords("one", 100)
	k.soon(func() {
		k.wants(k.admin("kafka-metadata-quorum.sh", "describe", "--status"), `^LeaderId: +100$`, `^LeaderEpoch: +3$`, `^MaxFollowerLag: +0$`)
	})
}

// theirBrokers runs two Apache brokers under a gregor controller. The controller restarts, and one
// broker loads a snapshot that the controller has written.
func theirBrokers(t *c) {
	k := t.checkedCluster()
	defer k.end()
	ctrl := k.add(k.ours, node.Place{ID: 100, Roles: "controller"})
	one := k.add(k.home.Light(), node.Place{ID: 1, Roles: "broker", Controller: ctrl})
	two := k.add(k.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: ctrl})
	k.srv = one
	k.place("both", "1", "2", "1")
	k.place("lines", "2")
	k.place("many", strings.Split(strings.Repeat("1 2 ", 30), " ")[:60]...)
	k.produce("both", 3, 100)
	k.console("lines", 50)
	k.snapshot(ctrl)

	k.stop(ctrl)
	k.check(ctrl.Start())
	k.topic("later", 1)
	k.produce("later", 1, 100)
	k.soon(func() { // the brokers fetch from the restarted controller when they have noticed that it is there again
		k.wants(k.admin("kafka-metadata-quorum.sh", "describe", "--status"),
			`^LeaderId: +100$`, `^LeaderEpoch: +2$`, `^CurrentObservers: .*"id": 1,`, `^CurrentObservers: .*"id": 2,`)
		k.wants(k.replicas(ctrl), `^100 .*Leader`, `^1 .*Observer`, `^2 .*Observer`)
	})

	k.stop(two)
	k.forget(two)
	k.check(two.Start())
	k.fromSnapshot(two)
	k.srv = two
	k.wantRecords("both", 300)
}

// folder is a case that runs Apache Kafka, then gregor, then Apache Kafka again on the same data
// folder. Kafka's tools read the files that gregor has written.
func folder(t *c) {
	k := t.checkedCluster()
	defer k.end()
	n := k.add(k.home.Light(), node.Place{})
	k.srv = n
	k.topic("kept", 3)
	k.produce("kept", 3, 100)
	k.commit("group", "kept", 1, 42)

	k.stop(n)
	n.Become(k.ours)
	k.check(n.Start())
	k.wantRecords("kept", 300)
	k.produce("kept", 3, 100)
	k.commit("group", "kept", 2, 43)
	k.topic("ours", 60)
	snap := k.snapshot(n)
	k.stop(n)
	k.readSnapshot(snap)

	n.Become(k.home.Light())
	k.check(n.Start())
	k.wantRecords("kept", 600)
	k.topic("theirs", 1)
	k.soon(func() { // Kafka may still load the group
		k.wants(k.admin("kafka-consumer-groups.sh", "--describe", "--group", "group"), `kept +1 +42 +200`, `kept +2 +43 +200`)
	})
}

// readSnapshot reads a snapshot of gregor with Kafka's tools.
func (k *cluster) readSnapshot(path string) {
	k.wants(k.tool("kafka-dump-log.sh", "--cluster-metadata-decoder", "--files", path),
		`SnapshotHeader`, `KRaftVersion .*"kRaftVersion":1`, `KRaftVoters .*"voterId":1,`, `SnapshotFooter`,
		`"FEATURE_LEVEL_RECORD".*"metadata.version"`, `"REGISTER_BROKER_RECORD".*"brokerId":1,`, `"TOPIC_RECORD".*"kept"`)
	k.shell(path)
}
