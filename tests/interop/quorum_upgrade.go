package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// upgradedVoters upgrades three static voters to kraft.version 1 with kafka-features.sh, and replaces
// one of them. The output must be the same with gregor and with Apache Kafka, except random ids and
// ports.
func upgradedVoters(t *c) {
	ours := t.upgradeVoters(t.ours)
	theirs := t.upgradeVoters(t.home.Light())
	if ours != theirs {
		t.fatalf("Apache Kafka prints\n%s\nand gregor\n%s", theirs, ours)
	}
}

func (t *c) upgradeVoters(sw node.Software) string {
	k := t.cluster()
	defer k.end()
	// A voter sends its directory id three fetch timeouts after it has found the leader. The short fetch
	// timeout shortens this wait.
	settings := maps.Clone(session)
	settings["controller.quorum.fetch.timeout.ms"] = "1000"
	ctrls, err := k.servers.Format(node.Controllers(3, true), settings, sw)
	k.check(err)
	k.start(ctrls...)
	k.srv = k.add(sw, node.Place{ID: 1, Roles: "broker", Controller: ctrls[0], Static: true})
	k.topic("before", 3)
	var said []string
	say := func(out string) { said = append(said, quorumWithoutRandomIDs(out)) }
	upgrade := func(args ...string) (string, error) {
		return k.exec(k.home.Tool("kafka-features.sh", append([]string{"--bootstrap-server", k.srv.Addr(), "upgrade", "--feature", "kraft.version=1"}, args...)...), "")
	}
	say(k.status(ctrls))
	k.await("every voter to tell its directory", func() bool {
		out, err := upgrade("--dry-run")
		if err == nil {
			say(out)
		}
		return err == nil
	})
	k.soon(func() { // after an election, the voters must first tell the new leader their versions
		out, err := upgrade()
		k.check(err)
		say(out)
	})
	say(k.status(ctrls))
	leads, _ := k.leader(ctrls...)
	say(k.members(leads, 4))
	comes := k.add(sw, node.Place{ID: 103, Roles: "controller", Controller: ctrls[0], Joins: true})
	k.caughtUp(ctrls...)
	k.members(leads, 5)
	voters := k.replace([]*node.Server{others(ctrls, leads)[0], leads, others(ctrls, leads)[1]}, comes)
	k.topic("after", 3)
	k.produce("after", 3, 50)
	k.oneHistory(k.caughtUp(voters...), nil, append(slices.Clone(voters), k.srv)...)
	return strings.Join(said, "\n")
}

// status returns the voters and observers that the cluster reports.
func (k *cluster) status(ctrls []*node.Server) string {
	out := k.tool("kafka-metadata-quorum.sh", "--bootstrap-server", k.srv.Addr(), "describe", "--status")
	return k.find(out, `^(CurrentVoters: .*)$`) + "\n" + k.find(out, `^(CurrentObservers: .*)$`)
}

// members waits until the leader lists n nodes. It returns the list without offsets and times. Each
// node must occur once in the list.
func (k *cluster) members(leads *node.Server, n int) string {
	var rows []string
	k.await(fmt.Sprint(n, " members"), func() bool {
		rows = nil
		for _, m := range regexp.MustCompile(`(?m)^(\d+)\s+(\S+)\s.*\s(Leader|Follower|Observer)\s*$`).FindAllStringSubmatch(k.replicas(leads), -1) {
			rows = append(rows, strings.NewReplacer("Leader", "Voter", "Follower", "Voter").Replace(strings.Join(m[1:], " ")))
		}
		return len(rows) >= n
	})
	slices.Sort(rows)
	ids := map[string]bool{}
	for _, r := range rows {
		id, _, _ := strings.Cut(r, " ")
		ids[id] = true
	}
	if len(rows) != n || len(ids) != n {
		k.fatalf("the leader lists\n%s", strings.Join(rows, "\n"))
	}
	return strings.Join(rows, "\n")
}

var (
	noDirectory = strings.Repeat("A", 22)
	drawnID     = regexp.MustCompile(`[A-Za-z0-9_-]{22}`)
	drawnPort   = regexp.MustCompile(`:\d{5}\b`)
)

// quorumWithoutRandomIDs replaces the ports and random ids in a text.
func quorumWithoutRandomIDs(text string) string {
	text = drawnID.ReplaceAllStringFunc(text, func(id string) string {
		if id == noDirectory {
			return "NONE"
		}
		return "DRAWN"
	})
	return drawnPort.ReplaceAllString(text, ":PORT")
}
