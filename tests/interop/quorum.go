package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// quorum runs quorums of three controllers: of gregor, of Apache Kafka, and of both. During the cases
// the leader, the voters and the software change.
func (s *suite) quorum() {
	cases := []struct {
		name string
		f    func(*c)
	}{
		{"quorum/format", formatted},
		{"quorum/our-broker-under-three-of-theirs", underTheirs},
		{"quorum/their-broker-under-three-of-ours", underOurs},
		{"quorum/two-of-theirs-and-one-of-ours", func(t *c) { mixedQuorum(t, t.home.Light(), t.ours) }},
		{"quorum/two-of-ours-and-one-of-theirs", func(t *c) { mixedQuorum(t, t.ours, t.home.Light()) }},
		{"quorum/static-voters-change-hands-one-by-one", handOver},
		{"quorum/controllers-replaced-one-by-one-and-back", replaceAll},
		{"quorum/static-voters-become-voters-of-the-log", upgradedVoters},
	}
	if s.home == "" {
		s.skip("quorum/", "Apache Kafka could not be fetched", len(cases))
		return
	}
	for _, x := range cases {
		s.run(x.name, x.f)
	}
}

// controllers starts the first voters of a cluster, with ids from 100 on.
func (k *cluster) controllers(static bool, software ...node.Software) []*node.Server {
	made, err := k.servers.Format(node.Controllers(len(software), static), session, software...)
	k.check(err)
	k.start(made...)
	return made
}

// start starts several nodes at once.
func (k *cluster) start(servers ...*node.Server) { k.check(node.Cluster(servers).Start()) }

// leader returns the controller that is the leader, and its DescribeQuorum response. If none of the
// given controllers is the leader, the function waits for an election.
func (k *cluster) leader(of ...*node.Server) (leads *node.Server, says node.Quorum) {
	k.await("a leader", func() bool {
		leads, says = node.Leads(context.Background(), of...)
		return leads != nil
	})
	return leads, says
}

// caughtUp waits until every voter has reached the log end offset that the leader had at the start of
// the call. It returns this offset.
func (k *cluster) caughtUp(of ...*node.Server) (end int64) {
	_, q := k.leader(of...)
	end = q.Voters[q.Leader]
	k.await("all voters to catch up", func() bool {
		_, q := k.leader(of...)
		for _, at := range q.Voters {
			if at < end {
				return false
			}
		}
		return q.HighWatermark >= end
	})
	return end
}

// oneHistory checks that the metadata logs of all nodes are the same up to an offset, and contain the
// topics with the given names. The brokers among the nodes may reach this offset later than the voters.
func (k *cluster) oneHistory(end int64, topics []string, of ...*node.Server) {
	k.soon(func() {
		if err := node.OneHistory(end, topics, of...); err != nil {
			k.lostData("%v", err)
		}
	})
}

// others returns all servers of a list except one.
func others(of []*node.Server, but *node.Server) []*node.Server {
	return slices.DeleteFunc(slices.Clone(of), func(s *node.Server) bool { return s == but })
}

// underTheirs runs a gregor broker beside an Apache broker, under three Apache controllers. The gregor
// broker must register, get partitions, serve clients, follow a change of the leader, and stop
// cleanly.
func underTheirs(t *c) {
	k := t.cluster()
	defer k.end()
	light := k.home.Light()
	ctrls := k.controllers(false, light, light, light)
	ours := k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrls[0]})
	theirs := k.add(light, node.Place{ID: 2, Roles: "broker", Controller: ctrls[0]})
	k.brokerAtWork(ctrls, ours, theirs)

	k.stop(ours)
	k.srv = theirs
	k.soon(func() {
		// A busy machine may cause an election at any time, so each controller may have answered.
		k.wants(ctrls[0].Output()+ctrls[1].Output()+ctrls[2].Output(), `The request from broker 1 to shut down has been granted`)
		k.wants(k.admin("kafka-topics.sh", "--describe", "--topic", "placed"), `Partition: 0\s+Leader: none`, `Partition: 1\s+Leader: 2`)
	})
	k.check(ours.Start())
	k.srv = ours
	k.wantRecords("placed", 200)
}

// underOurs runs an Apache broker beside a gregor broker, under three gregor controllers. One of the
// controllers is killed.
func underOurs(t *c) {
	k := t.cluster()
	defer k.end()
	ctrls := k.controllers(false, k.ours, k.ours, k.ours)
	ours := k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrls[0]})
	theirs := k.add(k.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: ctrls[0]})
	k.brokerAtWork(ctrls, theirs, ours)

	leads, _ := k.leader(ctrls...)
	k.check(leads.Kill())
	rest := others(ctrls, leads)
	k.topic("after-the-kill", 4)
	k.produce("after-the-kill", 4, 50)
	for _, s := range rest {
		k.snapshot(s) // the next leader must have one for `theirs`
	}
	k.stop(theirs)
	k.forget(theirs)
	k.start(leads, theirs)
	k.fromSnapshot(theirs)
	k.srv = theirs
	k.wantRecords("placed", 200)
	k.wantRecords("after-the-kill", 200)
	k.oneHistory(k.caughtUp(ctrls...), nil, rest...)
}

// brokerAtWork checks that the new broker b is a full member of the cluster, even after another
// controller has become the leader. The two brokers b and mate have the ids 1 and 2.
func (k *cluster) brokerAtWork(ctrls []*node.Server, b, mate *node.Server) {
	k.srv = mate
	k.place("placed", "1", "2")
	k.topic("spread", 8)
	k.place("lines", fmt.Sprint(b.ID()))
	k.soon(func() {
		k.wants(k.admin("kafka-topics.sh", "--describe", "--topic", "spread"), `Leader: 1\b`, `Leader: 2\b`)
		k.wants(k.admin("kafka-broker-api-versions.sh"), `id: 1 `, `id: 2 `)
	})
	k.srv = b
	k.produce("placed", 2, 100)
	k.console("lines", 20)
	leads, q := k.leader(ctrls...)
	k.stop(leads)
	_, now := k.leader(others(ctrls, leads)...)
	if now.Epoch <= q.Epoch {
		k.fatalf("the epoch was %d and is %d under another leader", q.Epoch, now.Epoch)
	}
	k.topic("under-the-next", 4)
	k.produce("under-the-next", 4, 50)
	k.wantRecords("under-the-next", 200)
	k.check(leads.Start())
	k.wantRecords("placed", 200)
	k.soon(func() { // a busy machine may cause another election
		next, _ := k.leader(ctrls...)
		k.wants(k.tool("kafka-metadata-quorum.sh", "--bootstrap-controller", next.Controller(), "describe", "--status"), fmt.Sprintf(`^LeaderId: +%d$`, next.ID()),
			`^CurrentVoters: .*"id": 100,.*"id": 101,.*"id": 102,`, `^CurrentObservers: .*"id": 1,.*"id": 2,|^CurrentObservers: .*"id": 2,.*"id": 1,`)
	})
	k.oneHistory(k.caughtUp(ctrls...), nil, append(slices.Clone(ctrls), b, mate)...)
}

// mixedQuorum runs two controllers of one software and one of the other software. Each software leads
// in turn, and one controller of each software loads a snapshot that the other software has written.
//
// The case decides which controller becomes the leader: it stops another controller while some records
// are committed. The stopped controller cannot be elected later, because its log lacks these records.
func mixedQuorum(t *c, major, minor node.Software) {
	k := t.cluster()
	defer k.end()
	ctrls := k.controllers(false, major, major, minor)
	k.srv = k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrls[0]})
	k.topic("first", 60)
	k.makeLeader(ctrls[2], ctrls[0], ctrls[1])
	k.topic("under-the-one", 60)
	k.snapshot(ctrls[2])
	k.loadSnapshot(ctrls[0], ctrls)
	k.makeLeader(ctrls[1], ctrls[2], ctrls[0])
	k.topic("under-the-other", 60)
	k.snapshot(ctrls[1])
	k.loadSnapshot(ctrls[2], ctrls)
	k.oneHistory(k.caughtUp(ctrls...), nil, ctrls...)
	k.soon(func() { // a busy machine may cause another election
		leads, _ := k.leader(ctrls...)
		want := []string{`^1\s.*Observer`}
		for _, s := range ctrls {
			want = append(want, fmt.Sprintf(`^%d\s.*%s`, s.ID(), map[bool]string{true: "Leader", false: "Follower"}[s == leads]))
		}
		k.wants(k.replicas(leads), want...)
		k.asked(leads, others(ctrls, leads)...)
	})
	k.topic("last", 1)
	k.produce("last", 1, 100)
	k.wantRecords("last", 100)
}

// asked sends DescribeQuorum to every controller and to a broker. A follower must return an error,
// because it is not the leader. The broker must forward the request to the leader.
func (k *cluster) asked(leads *node.Server, follow ...*node.Server) {
	ctx, cancel := limited()
	defer cancel()
	for _, s := range follow {
		if _, err := s.DescribeQuorum(ctx); !errors.Is(err, kerr.NotLeaderForPartition) {
			k.fatalf("%s %d does not lead and answers %v", s.Name(), s.ID(), err)
		}
	}
	if q, err := k.srv.DescribeQuorumOfBroker(ctx); err != nil || q.Leader != leads.ID() || len(q.Voters) != 1+len(follow) {
		k.fatalf("the broker answers %+v, %v", q, err)
	}
}

// makeLeader makes sure that the first of three controllers becomes the leader. It stops the second
// controller, commits records, and then runs only the first and the second. The second controller
// cannot be elected, because its log lacks these records.
func (k *cluster) makeLeader(next, away, other *node.Server) {
	k.caughtUp(next, away, other)
	k.stop(away)
	k.leader(next, other)
	k.topic(fmt.Sprintf("unseen-by-%d", away.ID()), 1)
	k.caughtUpBut(away, next, other)
	k.stop(other)
	k.check(away.Start())
	if l, _ := k.leader(next, away); l != next {
		k.fatalf("%d leads, but its log lacks records", l.ID())
	}
	k.check(other.Start())
}

// caughtUpBut does the same as caughtUp, but ignores one voter, which is stopped.
func (k *cluster) caughtUpBut(away *node.Server, of ...*node.Server) {
	_, q := k.leader(of...)
	end := q.Voters[q.Leader]
	k.await("the voters that are there to catch up", func() bool {
		_, q := k.leader(of...)
		delete(q.Voters, away.ID())
		for at := range maps.Values(q.Voters) {
			if at < end {
				return false
			}
		}
		return true
	})
}

// loadSnapshot removes a controller's log, so that the controller must load a snapshot of the leader.
func (k *cluster) loadSnapshot(s *node.Server, all []*node.Server) {
	for _, other := range others(all, s) {
		k.snapshot(other)
	}
	k.stop(s)
	k.forget(s)
	k.check(s.Start())
	k.fromSnapshot(s)
	k.caughtUp(all...)
}

// handOver changes the software of three static voters, one after another, to gregor
// and back, while clients use the cluster.
func handOver(t *c) {
	k := t.cluster()
	defer k.end()
	light := k.home.Light()
	ctrls := k.controllers(true, light, light, light)
	k.srv = k.add(light, node.Place{ID: 1, Roles: "broker", Controller: ctrls[0], Static: true})
	k.topic("kept", 3)
	w := k.work(1)
	for _, next := range []node.Software{k.ours, light} {
		var old []string
		for _, s := range ctrls {
			k.stop(s)
			old = append(old, k.snapshots(s)...)
			s.Become(next)
			k.check(s.Start())
			k.oneHistory(k.caughtUp(ctrls...), nil, ctrls...)
			k.topic(fmt.Sprintf("%s-on-%d", next.Name, s.ID()), 20)
		}
		if next.Name == k.ours.Name {
			k.readWith(ctrls[0], old)
		}
	}
	w.end()
}

// readWith uses Kafka's tools to read a node's log and its newest snapshot. First it waits until the
// node has a snapshot that is not in the list `old`.
func (k *cluster) readWith(s *node.Server, old []string) {
	snap := k.snapshotBut(s, old)
	k.wants(k.tool("kafka-dump-log.sh", "--cluster-metadata-decoder", "--files", snap), `SnapshotHeader`, `SnapshotFooter`,
		`"FEATURE_LEVEL_RECORD".*"metadata.version"`, `"REGISTER_BROKER_RECORD".*"brokerId":1,`, `"TOPIC_RECORD".*"kept"`)
	k.shell(snap)
	first := slices.Min(k.glob(s.MetadataDir() + "/*.log"))
	log := k.tool("kafka-dump-log.sh", "--cluster-metadata-decoder", "--files", first)
	k.wants(log, `LeaderChange`)
	if filepath.Base(first) == "00000000000000000000.log" { // if not, the log begins after a snapshot from the leader
		k.wants(log, `"TOPIC_RECORD".*"kept"`)
	}
	k.wantsNot(log, `isvalid: false`, `Exception`)
}

// glob returns the files that match a pattern. If there are none, the case fails.
func (k *cluster) glob(pattern string) []string {
	files, err := filepath.Glob(pattern)
	k.check(err)
	if len(files) == 0 {
		k.fatalf("no file matches %s", pattern)
	}
	return files
}

// shell reads a copy of a snapshot with kafka-metadata-shell.sh. It needs a copy, because the tool
// locks the folder. The tool sometimes answers before it has loaded the snapshot. In this case,
// shell() runs the tool again.
func (k *cluster) shell(snap string) {
	dir, err := os.MkdirTemp("", "gregor-test-shell-")
	k.check(err)
	defer os.RemoveAll(dir)
	b, err := os.ReadFile(snap)
	k.check(err)
	snap = filepath.Join(dir, filepath.Base(snap))
	k.check(os.WriteFile(snap, b, 0o600))
	k.soon(func() {
		k.wants(k.tool("kafka-metadata-shell.sh", "--snapshot", snap, "ls", "/image/topics/byName"), `^kept$`)
	})
}

// replaceAll replaces three Apache controllers by gregor controllers, and then the gregor controllers
// by Apache controllers. It uses add-controller and remove-controller while clients use the cluster.
func replaceAll(t *c) {
	k := t.cluster()
	defer k.end()
	light := k.home.Light()
	voters := k.controllers(false, light, light, light)
	first := voters[0]
	// An observer that knows no leader sends requests to the bootstrap servers and to no other node. The
	// list of bootstrap servers must include the new voters, because the first voters are removed.
	var come []*node.Server
	known := []string{}
	for _, s := range voters {
		known = append(known, s.Controller())
	}
	for i, sw := range []node.Software{k.ours, k.ours, k.ours, light, light, light} {
		s := k.formatNode(sw, node.Place{ID: 200 + 100*(i/3) + i%3, Roles: "controller", Controller: first, Joins: true}, session)
		come, known = append(come, s), append(known, s.Controller())
	}
	bootstrap := "controller.quorum.bootstrap.servers=" + strings.Join(known, ",")
	var brokers []*node.Server
	for id, sw := range []node.Software{k.ours, light} {
		b := k.formatNode(sw, node.Place{ID: 1 + id, Roles: "broker", Controller: first}, session)
		brokers = append(brokers, b)
		k.check(b.Start(bootstrap))
	}
	k.srv = brokers[0]
	w := k.work(1)
	for _, s := range come {
		k.check(s.Start(bootstrap))
		voters = k.replace(voters, s)
	}
	k.oneHistory(k.caughtUp(voters...), nil, append(voters, brokers...)...)
	w.end()
}

// replace adds a controller to the quorum and removes the voter that joined first.
func (k *cluster) replace(voters []*node.Server, s *node.Server) []*node.Server {
	leads, _ := k.leader(voters...)
	k.wants(k.tool("kafka-metadata-quorum.sh", "--command-config", s.Config(), "--bootstrap-controller", leads.Controller(), "add-controller"),
		fmt.Sprintf(`^Added controller %d `, s.ID()))
	old := voters[0]
	directory := k.find(k.replicas(leads), fmt.Sprintf(`^%d\s+(\S+)\s`, old.ID()))
	k.wants(k.tool("kafka-metadata-quorum.sh", "--bootstrap-server", k.srv.Addr(), "remove-controller",
		"--controller-id", fmt.Sprint(old.ID()), "--controller-directory-id", directory), fmt.Sprintf(`Removed +KRaft controller %d`, old.ID()))
	voters = append(voters[1:], s)
	k.await("the leader to have the new voters", func() bool { _, q := k.leader(voters...); return len(q.Voters) == len(voters) })
	k.stop(old)
	return voters
}

// replicas returns the output of kafka-metadata-quorum.sh describe --replication.
func (k *cluster) replicas(s *node.Server) string {
	return k.tool("kafka-metadata-quorum.sh", "--bootstrap-controller", s.Controller(), "describe", "--replication")
}
