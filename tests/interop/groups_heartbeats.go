package main

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// heldHeartbeats tests held heartbeats: gregor delays the response to a heartbeat until it has
// something new to tell the member, the client sends another request, or the interval ends. With each
// client, a held heartbeat must not delay a commit, a leave, a change of the subscription or the
// acknowledgement of a revocation. A rebalance must reach members with held heartbeats before their
// interval ends.
//
// Apache Kafka does not hold heartbeats. Some clients send no other request until their heartbeat is
// answered (docs/internals/decisions/0005). gregor must not hold the heartbeats of these clients, and the case
// checks this.
func (s *suite) heldHeartbeats() {
	if *against != "gregor" {
		return
	}
	for _, k := range groupKinds {
		switch k.name {
		case "java/classic-cooperative", "java/consumer", "librdkafka/classic", "librdkafka/consumer", "franz-go/classic", "franz-go/consumer", "kafkajs/classic":
			if k.client != "java" || s.home != "" {
				s.run("groups/held/"+k.name, func(t *c) { t.held(k) })
				if heldKinds[k.name] && k.consumer {
					s.run("groups/held-for-long/"+k.name, func(t *c) { t.heldForLong(k) })
				}
			}
		}
	}
}

// idleConsumers checks that a Java consumer without records uses little CPU. Its threads spin while a
// heartbeat is unanswered after its interval. The check counts the turns of the client's network loop,
// because a busy machine gives little CPU time even to a thread that spins.
func (s *suite) idleConsumers() {
	const maxSelects = 300 // per second
	kinds := []string{"classic", "consumer", "share"}
	if s.home == "" {
		s.skip("groups/idle/", "Apache Kafka could not be fetched", len(kinds))
		return
	}
	for _, kind := range kinds {
		s.run("groups/idle/"+kind, func(t *c) {
			name := fmt.Sprint("idle-", kind, "-", time.Now().UnixNano()) // a second attempt needs a new group
			t.shareTopic(name, name, 1)
			p := t.java("IdleConsumer", "IdleConsumer", t.srv.Addr(), name, name, kind)
			defer p.kill()
			if !p.ended(waitLimit) {
				t.fatalf("the consumer got no record")
			}
			fmt.Printf("    an idle member (%s): %s\n", kind, t.find(p.out.String(), `^(.* selects a second)$`))
			selects, err := strconv.Atoi(t.find(p.out.String(), `(\d+) selects`))
			t.check(err)
			if selects > maxSelects {
				t.fatalf("want at most %d selects a second", maxSelects)
			}
		})
	}
}

// A held heartbeat could delay another request by a whole heartbeat interval, which is 3 or 5 s. To
// detect such a delay, no request of a classic member may take longer than maxDelay. heldForLong
// measures the members of KIP-848.
const (
	maxDelay = 2 * time.Second
	interval = 5 * time.Second // between the heartbeats of KIP-848
	slack    = 2 * time.Second // additional time for operations that need several steps
)

func (t *c) held(k groupKind) {
	t.install(k.client)
	ctx, cancel := limited()
	defer cancel()
	topic := "held-" + strings.ReplaceAll(k.name, "/", "-")
	g := t.crew(ctx, topic)
	defer g.kill()
	t.topic(topic, groupPartitions)
	t.topic(topic+"-2", 3)
	t.fillAll(topic, 10)
	start := func(m string) { g.start(k.client, m, topic, k.consumer, k.config...) }
	prompt := func(what string, limit time.Duration, f func()) {
		if !heldKinds[k.name] || k.consumer {
			limit = waitLimit
		}
		g.prompt(what, limit, f)
	}
	start("a")
	start("b")
	g.awaitOwners(groupPartitions, 2)
	g.hasRead(topic, 10*groupPartitions)

	for _, m := range []string{"a", "b"} {
		g.quiet(k)
		prompt("commit", maxDelay, func() { g.tell(m, "commit", g.offsetOfFirst(k)...) })
	}
	g.quiet(k)
	// The member c joins. The members a and b revoke partitions and acknowledge the revocation. Then c
	// gets these partitions. A classic member sends its first heartbeat only after one interval.
	prompt("one more joins", maxDelay+interval+slack, func() {
		start("c")
		g.awaitOwners(groupPartitions, 3)
	})
	g.quiet(k)
	// Java sends a new subscription with its next heartbeat. franz-go and librdkafka send the subscription
	// at once. kafkajs leaves the group and joins again.
	prompt("subscribe", maxDelay+interval+slack, func() {
		for _, m := range []string{"a", "b", "c"} {
			g.tell(m, "subscribe", topic+","+topic+"-2")
		}
		g.await("the second topic is owned", func(l *clients.Ledger) bool { p, _ := l.Owned(); return p == groupPartitions+3 })
	})
	g.quiet(k)
	prompt("leave", maxDelay, func() { g.tell("b", "stop") })
	g.stopAll()
	t.check(g.ledger.Judge())
}

// longIntervals lets the members of KIP-848 send a heartbeat only every 30 s. Then no delay of a busy
// machine looks like the delay by a held heartbeat.
var longIntervals = map[string]string{
	"group.consumer.heartbeat.interval.ms": "30000", "group.consumer.max.heartbeat.interval.ms": "30000",
	"group.consumer.session.timeout.ms": "600000", "group.consumer.max.session.timeout.ms": "600000",
	"gregor.http.listener": "127.0.0.1:0",
}

// heldForLong measures members with held heartbeats. Their heartbeats are 30 s apart, and a join, a
// commit or a leave may take at most 18 s.
func (t *c) heldForLong(k groupKind) {
	t.install(k.client)
	srv, err := node.Run(t.ours, longIntervals)
	t.check(err)
	defer srv.Close()
	t.srv = srv
	ctx, cancel := limited()
	defer cancel()
	const topic, limit = "held", 18 * time.Second
	g := t.crew(ctx, topic)
	defer g.kill()
	t.topic(topic, groupPartitions)
	t.fillAll(topic, 10)
	start := func(m string) { g.start(k.client, m, topic, k.consumer, k.config...) }
	start("a")
	start("b")
	g.awaitOwners(groupPartitions, 2)
	g.hasRead(topic, 10*groupPartitions)
	g.quiet(k)
	g.prompt("one more joins", limit, func() {
		start("c")
		g.awaitOwners(groupPartitions, 3)
	})
	g.quiet(k)
	g.prompt("commit", limit, func() { g.tell("a", "commit") })
	g.prompt("leave", limit, func() { g.tell("b", "stop") })
	g.stopAll()
	t.check(g.ledger.Judge())
}

// offsetOfFirst returns the argument of the command "commit". kafkajs needs the offset of partition 0,
// other clients need no argument.
func (g *crew) offsetOfFirst(k groupKind) []string {
	if k.client == "kafkajs" {
		return []string{"10"}
	}
	return nil
}

// heldKinds contains the clients whose heartbeats gregor holds.
var heldKinds = map[string]bool{"java/classic-cooperative": true, "java/consumer": true, "librdkafka/classic": true}

var (
	httpPort  = regexp.MustCompile(`HTTP port.*"bound": "([^"]+)"`)
	heldGauge = regexp.MustCompile(`(?m)^gregor_group_held_heartbeats (\d+)$`)
)

// quiet waits until the heartbeats of all members are held. If gregor must not hold the heartbeats of
// this client, quiet waits for two seconds and checks that no heartbeat is held.
func (g *crew) quiet(k groupKind) {
	if !heldKinds[k.name] {
		time.Sleep(2 * time.Second) // no event shows that a heartbeat is not held
		if n := g.heartbeatsHeld(); n > 0 {
			g.fatalf("%d heartbeats of a client that blocks until their answer are held", n)
		}
		return
	}
	end := time.Now().Add(waitLimit)
	for g.heartbeatsHeld() < len(g.of) {
		if time.Now().After(end) {
			g.fatalf("the heartbeats of %d members are not all held: %d are", len(g.of), g.heartbeatsHeld())
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// heartbeatsHeld returns the number of held heartbeats that gregor reports.
func (g *crew) heartbeatsHeld() int {
	starts := httpPort.FindAllStringSubmatch(g.srv.Output(), -1)
	if len(starts) == 0 {
		g.fatalf("no HTTP port in the log")
	}
	resp, err := http.Get("http://" + starts[len(starts)-1][1] + "/metrics") // use the latest port: the node may have restarted
	g.check(err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	g.check(err)
	m := heldGauge.FindSubmatch(page)
	if m == nil {
		g.fatalf("no gregor_group_held_heartbeats")
	}
	n, err := strconv.Atoi(string(m[1]))
	g.check(err)
	return n
}

func (g *crew) prompt(what string, limit time.Duration, f func()) {
	begin := time.Now()
	f()
	took := time.Since(begin)
	g.log = append(g.log, fmt.Sprintf("%s: %v", what, took))
	if took > limit {
		g.fatalf("%s took %v, at most %v was expected", what, took, limit)
	}
}
