package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// heartbeats checks that no request of a member waits behind a heartbeat, and that members of KIP-848 soon learn of a
// rebalance. librdkafka sends one request at a time, as when a consumer shares its settings with a producer.
func (s *suite) heartbeats() {
	if *against != "gregor" {
		return
	}
	for _, k := range groupKinds {
		switch k.name {
		case "java/classic-cooperative", "java/consumer", "librdkafka/classic", "librdkafka/consumer", "franz-go/classic", "franz-go/consumer", "kafkajs/classic":
			if k.client == "librdkafka" {
				k.config = slices.Concat(k.config, []string{"max.in.flight=1"})
			}
			if k.client != "java" || s.home != "" {
				s.run("groups/heartbeats/"+k.name, func(t *c) { t.staysResponsive(k) })
			}
		}
	}
}

// idleConsumers checks that a Java consumer without records uses little CPU, and keeps its connections
// despite a short request timeout. The check counts the turns of the client's network loop, because a
// busy machine gives little CPU time even to a thread that spins.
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
			fmt.Printf("    an idle member (%s): %s\n", kind, t.find(p.out.String(), `^(.* selects a second.*)$`))
			selects, err := strconv.Atoi(t.find(p.out.String(), `(\d+) selects`))
			t.check(err)
			if selects > maxSelects {
				t.fatalf("want at most %d selects a second", maxSelects)
			}
			if closed := t.find(p.out.String(), `(\d+) connections closed`); closed != "0" {
				t.fatalf("the consumer has lost %s connections", closed)
			}
		})
	}
}

const (
	maxDelay        = 2 * time.Second // of one request, or of a rebalance of KIP-848, on a busy machine
	classicInterval = 3 * time.Second // the default heartbeat.interval.ms
)

func (t *c) staysResponsive(k groupKind) {
	t.install(k.client)
	ctx, cancel := limited()
	defer cancel()
	topic := "heartbeats-" + strings.ReplaceAll(k.name, "/", "-")
	g := t.crew(ctx, topic)
	defer g.kill()
	t.topic(topic, groupPartitions)
	t.topic(topic+"-2", 3)
	t.fillAll(topic, 10)
	for _, m := range []string{"a", "b"} {
		g.start(k.client, m, topic, k.consumer, k.config...)
	}
	g.awaitOwners(groupPartitions, 2)
	g.hasRead(topic, 10*groupPartitions)

	// The commits meet several heartbeats. They last until the short intervals after a rebalance have ended.
	span := 2 * classicInterval
	if k.consumer {
		span = 11 * time.Second
	}
	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		g.prompt("commit", maxDelay, func() { g.tell("a", "commit", g.offsetOfFirst(k)...) })
	}
	limit := waitLimit
	if k.consumer {
		limit = maxDelay
	}
	g.prompt("leave", limit, func() {
		g.tell("b", "stop")
		g.awaitOwners(groupPartitions, 1)
	})
	g.tell("a", "subscribe", topic+","+topic+"-2")
	g.await("the second topic is owned", func(l *clients.Ledger) bool { p, _ := l.Owned(); return p == groupPartitions+3 })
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

func (g *crew) prompt(what string, limit time.Duration, f func()) {
	begin := time.Now()
	f()
	took := time.Since(begin)
	if took > limit {
		g.fatalf("%s took %v, at most %v was expected", what, took, limit)
	}
}
