package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// replication runs clusters of three nodes whose partitions have three replicas.
func (s *suite) replication() {
	cases := []struct {
		name string
		f    func(*c)
	}{
		{"replication/topics-tool-shows-what-is-missing", missingReplicas},
		{"replication/topics-tool-shows-what-is-unavailable", unavailablePartitions},
		{"replication/leader-election-tool", electionTool},
		{"replication/reassign-tool", reassignTool},
		{"replication/replica-verification-and-log-dirs-tools", verificationTools},
		{"replication/leaders-and-followers-of-both-kinds", mixedReplicas},
		{"replication/crash-of-all-under-our-controller", func(t *c) { crashOfAll(t, t.ours, t.home.Light()) }},
		{"replication/crash-of-all-under-their-controller", func(t *c) { crashOfAll(t, t.home.Light(), t.ours) }},
	}
	if s.home == "" {
		s.skip("replication/", "Apache Kafka could not be fetched", len(cases))
		return
	}
	for _, x := range cases {
		s.run(x.name, x.f)
	}
}

// three starts three nodes with the ids 1 to 3. Each is both broker and controller.
func (k *cluster) three(software ...node.Software) {
	settings := maps.Clone(session)
	maps.Copy(settings, map[string]string{
		"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "min.insync.replicas": "2",
		"share.coordinator.state.topic.replication.factor": "3", "share.coordinator.state.topic.min.isr": "2",
		"replica.lag.time.max.ms":        "3000",
		"log.cleaner.dedupe.buffer.size": "2097152", // the default of 128 MiB is half of the heap of apache.Home.Light
	})
	delete(settings, "metadata.log.max.record.bytes.between.snapshots")
	maps.Copy(settings, k.more)
	for i := range software {
		software[i].Ready = 4 * time.Minute // a node is ready only when two of the three nodes run, and the second one may start slowly
	}
	nodes, err := k.servers.Format(node.Combined(3), settings, software...)
	k.check(err)
	k.start(nodes...)
	k.srv = nodes[0]
}

// spread creates a topic of three partitions, each with a different preferred leader.
func (k *cluster) spread(topic string) {
	k.clean(k.admin("kafka-topics.sh", "--create", "--topic", topic, "--replica-assignment", "1:2:3,2:3:1,3:1:2"))
	k.inSync(topic)
}

// inSync waits until all replicas of a topic are in the ISR.
func (k *cluster) inSync(topic string) {
	cl := k.kgo()
	defer cl.Close()
	k.await("the replicas of "+topic+" to be in sync", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
		if err != nil || !topics.Has(topic) || topics[topic].Err != nil {
			return false
		}
		for _, p := range topics[topic].Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return false
			}
		}
		return true
	})
}

func (k *cluster) describe(topic string, flags ...string) string {
	return k.admin("kafka-topics.sh", append([]string{"--describe", "--topic", topic}, flags...)...)
}

func missingReplicas(t *c) {
	k := t.cluster()
	defer k.end()
	k.three(t.ours, t.ours, t.ours)
	k.spread("missing")
	k.produce("missing", 3, 100)
	for _, flag := range []string{"--under-replicated-partitions", "--under-min-isr-partitions", "--at-min-isr-partitions", "--unavailable-partitions"} {
		k.wantsNot(k.describe("missing", flag), "Partition:")
	}
	k.check(k.servers[2].Kill())
	k.await("the ISR to shrink", func() bool {
		return strings.Count(k.describe("missing", "--under-replicated-partitions"), "\tPartition: ") == 3
	})
	k.soon(func() {
		k.wants(k.describe("missing", "--at-min-isr-partitions"), `Partition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2\t`, `Partition: 2\tLeader: 1\tReplicas: 3,1,2\tIsr: 1,2\t`)
	})
	k.wantsNot(k.describe("missing", "--unavailable-partitions"), "Partition:")
	k.produce("missing", 3, 100)
	k.check(k.servers[2].Start())
	k.inSync("missing")
	k.wantRecords("missing", 600)
}

// unavailablePartitions stops one and then both of the nodes that are only brokers. kafka-topics.sh also
// asks the controller, so node 1, which is the controller, keeps running.
func unavailablePartitions(t *c) {
	k := t.cluster()
	defer k.end()
	k.srv = k.add(k.ours, node.Place{ID: 1})
	two := k.add(k.ours, node.Place{ID: 2, Roles: "broker", Controller: k.srv})
	three := k.add(k.ours, node.Place{ID: 3, Roles: "broker", Controller: k.srv})
	k.admin("kafka-topics.sh", "--create", "--topic", "everywhere", "--replica-assignment", "1:2:3,3:2:1", "--config", "min.insync.replicas=2")
	k.place("only-on-3", "3")
	k.inSync("everywhere")
	lists := func(flag string, partitions ...string) {
		k.soon(func() {
			out := k.admin("kafka-topics.sh", "--describe", flag)
			if k.wants(out, partitions...); strings.Count(out, "\tPartition: ") != len(partitions) {
				k.fatalf("%s lists\n%s", flag, out)
			}
		})
	}
	const underMinISR, unavailable = "--under-min-isr-partitions", "--unavailable-partitions"
	const without3 = `Topic: only-on-3\tPartition: 0\tLeader: none\tReplicas: 3\t`
	lists(underMinISR)
	lists(unavailable)
	k.stop(three)
	lists(unavailable, without3)
	lists(underMinISR, without3)
	k.check(two.Kill())
	lists(underMinISR, without3, `Topic: everywhere\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1\t`, `Topic: everywhere\tPartition: 1\tLeader: 1\tReplicas: 3,2,1\tIsr: 1\t`)
	lists(unavailable, without3)
	k.start(two, three)
	lists(underMinISR)
	lists(unavailable)
}

func electionTool(t *c) {
	k := t.cluster()
	defer k.end()
	k.more = map[string]string{"auto.leader.rebalance.enable": "false"} // or the controller may elect before the tool does
	k.three(t.ours, t.ours, t.ours)
	k.spread("elected")
	k.stop(k.servers[1])
	k.soon(func() { k.wants(k.describe("elected"), `Partition: 1\tLeader: 3\t`) })
	k.check(k.servers[1].Start())
	k.inSync("elected")
	k.wants(k.describe("elected"), `Partition: 1\tLeader: 3\t`)
	k.wants(k.admin("kafka-leader-election.sh", "--election-type", "preferred", "--topic", "elected", "--partition", "1"), `Successfully completed leader election \(PREFERRED\) for partitions elected-1`)
	k.soon(func() { k.wants(k.describe("elected"), `Partition: 1\tLeader: 2\t`) })
	k.clean(k.admin("kafka-leader-election.sh", "--election-type", "preferred", "--all-topic-partitions"))
}

func reassignTool(t *c) {
	k := t.cluster()
	defer k.end()
	k.three(t.ours, t.ours, t.ours)
	k.clean(k.admin("kafka-topics.sh", "--create", "--topic", "moved", "--replica-assignment", "1:2,2:1"))
	k.produce("moved", 2, 1000)
	plan := filepath.Join(k.srv.Dir(), "plan.json")
	k.check(os.WriteFile(plan, []byte(`{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[3,2]},{"topic":"moved","partition":1,"replicas":[2,3,1]}]}`), 0o600))
	out := k.admin("kafka-reassign-partitions.sh", "--reassignment-json-file", plan, "--execute", "--throttle", "10000000")
	k.wants(out, `Successfully started partition reassignments for moved-0,moved-1`, `The inter-broker throttle limit was set to 10000000 B/s`)
	k.await("the reassignment to end", func() bool {
		out = k.admin("kafka-reassign-partitions.sh", "--reassignment-json-file", plan, "--verify")
		return !strings.Contains(out, "still in progress")
	})
	k.wants(out, `Reassignment of partition moved-0 is completed\.`, `Reassignment of partition moved-1 is completed\.`, `Clearing broker-level throttles on brokers 1,2,3`, `Clearing topic-level throttles on topic moved`)
	k.wants(k.admin("kafka-reassign-partitions.sh", "--list"), `No partition reassignments found\.`)
	k.soon(func() {
		k.wants(k.describe("moved"), `Partition: 0\tLeader: [23]\tReplicas: 3,2\t`, `Partition: 1\tLeader: 2\tReplicas: 2,3,1\t`)
	})
	k.wantRecords("moved", 2000)
}

func verificationTools(t *c) {
	k := t.cluster()
	defer k.end()
	k.three(t.ours, t.ours, t.ours)
	k.spread("verified")
	k.produce("verified", 3, 500)
	var addrs []string
	for _, s := range k.servers {
		addrs = append(addrs, s.Addr())
	}
	k.until(`max lag is 0 for partition verified-\d at offset 500 among 3 partitions`,
		"kafka-replica-verification.sh", "--broker-list", strings.Join(addrs, ","), "--topics-include", "verified", "--report-interval-ms", "1000")
	k.soon(func() {
		out := k.admin("kafka-log-dirs.sh", "--describe", "--topic-list", "verified")
		if n := len(regexp.MustCompile(`"partition":"verified-\d","size":\d+,"offsetLag":0,"isFuture":false`).FindAllString(out, -1)); n != 9 {
			k.fatalf("%d replicas without lag, want 9:\n%s", n, out)
		}
	})
}

// until starts a tool that does not end by itself. It kills the tool when a line of the output matches
// the pattern.
func (k *cluster) until(pattern, tool string, args ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	cmd := k.home.Tool(tool, args...)
	k.log = append(k.log, "$ "+strings.Join(cmd.Args, " "))
	out, err := cmd.StdoutPipe()
	k.check(err)
	k.check(cmd.Start())
	defer cmd.Wait() // the process was killed, so its exit code does not matter
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	defer cmd.Process.Kill()
	want := regexp.MustCompile(pattern)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		k.log = append(k.log, lines.Text())
		if want.MatchString(lines.Text()) {
			return
		}
	}
	k.fatalf("%s printed no line that matches %q", tool, pattern)
}

// sameLogs waits until the replicas of a topic have the same files. Nobody may write to the topic.
func (k *cluster) sameLogs(topic string, partitions int) {
	k.soon(func() { k.compareReplicas(topic, partitions) })
}

func (k *cluster) compareReplicas(topic string, partitions int) {
	for p := range partitions {
		var first []byte
		for i, s := range k.servers {
			b, err := os.ReadFile(filepath.Join(s.LogDir(), fmt.Sprintf("%s-%d", topic, p), "00000000000000000000.log"))
			k.check(err)
			if i == 0 {
				first = b
			} else if !bytes.Equal(first, b) {
				k.lostData("%s-%d: %s %d stores %d bytes, and %s %d stores %d that differ", topic, p, k.servers[0].Name(), k.servers[0].ID(), len(first), s.Name(), s.ID(), len(b))
			}
		}
	}
}

// mixedReplicas runs gregor and Apache brokers, each of which leads a partition with followers of the
// other software. It kills the brokers one after another.
func mixedReplicas(t *c) {
	k := t.cluster()
	defer k.end()
	k.more = map[string]string{"broker.session.timeout.ms": "3000"} // Apache Kafka's controller refuses a killed broker until its session has ended
	k.three(t.home.Light(), t.ours, t.home.Light())
	k.spread("both")
	total := 0
	for i, s := range k.servers {
		k.srv = k.servers[(i+1)%3]
		k.produce("both", 3, 200)
		k.check(s.Kill())
		k.produce("both", 3, 200)
		k.check(s.Start())
		k.inSync("both")
		total += 1200
	}
	k.wantRecords("both", total)
	k.sameLogs("both", 3)
}

// crashOfAll kills three combined nodes at once. Two run `major`, and one of these is the active controller afterwards. All
// return with their data, so no partition may wait, whichever software was its last leader.
func crashOfAll(t *c, major, minor node.Software) {
	k := t.cluster()
	defer k.end()
	k.more = map[string]string{
		"broker.session.timeout.ms":          "6000",    // Apache Kafka's controller refuses a killed broker until its session has ended
		"gregor.unclean.recovery.timeout.ms": "3600000", // a wait for it fails the case
	}
	k.expectedError = "Partitions have no leader"
	k.three(major, major, minor)
	k.spread("both")
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		k.produce("both", 3, 200)
		for _, i := range order {
			k.check(k.servers[i].Kill())
		}
		k.start(k.servers[:2]...)
		k.start(k.servers[2])
		if active, _ := k.leader(k.servers...); active == k.servers[2] {
			k.fatalf("the node that has started last is the active controller")
		}
		k.inSync("both")
	}
	k.wantRecords("both", 1200)
	k.sameLogs("both", 3)
}
