package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// deletedTopics starts Apache Kafka on a folder with one topic that has returned and one that waits.
func deletedTopics(t *c) {
	k := t.cluster()
	defer k.end()
	s := k.add(t.ours, node.Place{ID: 1})
	t.srv = s
	for _, name := range []string{"returned", "waits"} {
		t.topic(name, 1)
		t.fill(name, 0, 10, time.Now())
	}
	t.mustRun("topic delete returned waits")
	t.mustRun("topic undelete returned --execute")
	t.mustRun("config set topic returned gregor.deletion.protection=true")
	for _, run := range []struct {
		software node.Software
		reason   string
	}{{t.home.Light(), "brokers are Apache Kafka"}, {t.ours, "no deleted topic has this name|has no log"}} {
		k.stop(s)
		s.Become(run.software)
		t.check(s.Start("log.segment.delete.delay.ms=0", "log.initial.task.delay.ms=5000"))
		k.wantRecords("returned", 10)
		k.await("the folder of the deleted topic to be removed", func() bool {
			left, _ := filepath.Glob(filepath.Join(s.LogDir(), "waits-*"))
			return len(left) == 0
		})
		out, err := t.ourCommand("topic undelete waits --execute")
		if err == nil {
			t.fatalf("%s: the topic has returned without its records:\n%s", s.Name(), out)
		}
		t.wants(out, run.reason)
	}
}

// deletedTopicsInSnapshots lets Apache Kafka replay, snapshot and reload the descriptions of deleted topics, as controller and
// as broker. The records are on a second broker, which stays gregor.
func deletedTopicsInSnapshots(t *c, release string) {
	home, err := apache.FetchServer(t.cache, release)
	t.check(err)
	k := t.cluster()
	defer k.end()
	s := k.formatNode(home.Light(), node.Place{ID: 1, Static: true}, session) // with a metadata version of this release
	s.Become(t.ours)
	const noSnapshots = "metadata.log.max.record.bytes.between.snapshots=100000000"
	t.check(s.Start(noSnapshots))
	t.srv = k.add(t.ours, node.Place{ID: 2, Roles: "broker", Controller: s, Static: true})
	create := func(name string) {
		ctx, cancel := limited()
		defer cancel()
		cl := t.kgo()
		defer cl.Close()
		resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2}}}}}}).RequestWith(ctx, cl)
		t.check(err)
		t.check(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
		t.fill(name, 0, 10, time.Now())
	}
	restartAs := func(software node.Software) {
		k.stop(s)
		s.Become(software)
		t.check(s.Start())
	}
	refused := func(line, reason string) {
		out, err := t.ourCommand(line)
		if t.wants(out, reason); err == nil {
			t.fatalf("gregor %s has succeeded", line)
		}
	}
	create("waits")
	create("returned")
	t.mustRun("topic delete waits returned")
	create("returned")
	t.mustRun("topic undelete returned --replace --execute")
	t.mustRun("config set topic returned gregor.deletion.protection=true")
	restartAs(home.Light())
	t.topic("many", 60)
	var snapshot []byte
	k.await("a snapshot with the latest topic", func() bool {
		snapshot, _ = os.ReadFile(k.snapshot(s)) // a later one may have replaced it
		return bytes.Contains(snapshot, []byte("many"))
	})
	described := bytes.Contains(snapshot, []byte(`"name":"waits"`))
	if described != (release == rolledReleases[0]) { // recent releases drop the settings that they do not know
		t.fatalf("Kafka's snapshot has the deleted topic: %v", described)
	}
	restartAs(home.Light())
	refused("topic undelete waits --execute", "the active controller is Apache Kafka")
	refused("config set topic many gregor.deletion.protection=true", "INVALID_CONFIG")
	t.mustRun("config unset topic returned gregor.deletion.protection")
	t.mustRun("topic delete many --purge --execute")
	k.wantRecords("returned", 10)
	restartAs(t.ours)
	// A node replays its log, which has the description, unless it knows at once that the snapshot is committed.
	if !described && strings.Contains(s.Output(), "Loaded a metadata snapshot") {
		refused("topic undelete waits --execute", "has lost it while it ran Apache Kafka")
		return
	}
	t.mustRun("topic undelete waits --execute")
	k.wantRecords("waits", 10)
}
