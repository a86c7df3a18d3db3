package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// holdAnswer returns a partition whose leader has stored a record, while its relay holds the answer. The relay cannot
// read TLS. But the application got that record after the hold began, and the record has that leader's epoch.
// A producer with acks=0 expects no answer, and only loses its connection.
func (r *appRun) holdAnswer() (held kadm.PartitionDetail) {
	attempt := 0
	r.await("a write whose answer is held", func() bool {
		partitions := r.leaders().Sorted()
		leader := partitions[attempt%appPartitions].Leader
		attempt++
		relay := r.relays[leader-1]
		relay.Hold(loopback.Responses)
		first := int(r.given.Load())
		hasNewRecord := func(p kadm.PartitionDetail) bool {
			held = p
			last := r.written.lastOf(p.Partition)
			return p.Leader == leader && last.LeaderEpoch == p.LeaderEpoch && numberOf(last.Value) >= first
		}
		if rig.Within(3*time.Second, func() bool { return slices.ContainsFunc(partitions, hasNewRecord) }) {
			return true
		}
		relay.Release() // the application waits for the answer to an earlier request
		r.goesOn("a late answer")
		return false
	})
	return held
}

func (r *appRun) loseAnswer() {
	relay := r.relays[r.holdAnswer().Leader-1]
	relay.Disconnect(0)
	relay.Release()
	r.goesOn("a lost answer")
}

// killLeader kills a leader during a write, so that the retry reaches its successor.
func (r *appRun) killLeader() {
	r.awaitReplicas()
	p := r.holdAnswer()
	victim, relay := r.nodes[p.Leader-1], r.relays[p.Leader-1]
	r.check(victim.Kill())
	relay.Disconnect(0)
	relay.Release()
	r.goesOn("the kill of a leader")
	r.awaitNewLeaders(p)
	r.check(victim.Start())
	r.awaitReplicas()
}

// silenceZone freezes the only node of a leader's zone. Its connections stay open, as those of a dead machine do.
func (r *appRun) silenceZone() {
	p := r.leaders()[0]
	victim := r.nodes[p.Leader-1]
	failedBefore := r.failed.count()
	r.check(victim.Pause())
	began := time.Now()
	last := int(r.given.Load()) + 10*appPartitions
	for n := range last {
		r.await(fmt.Sprintf("the application to read record %d beside a silent zone", n), func() bool {
			return r.consumed.contains(n) || r.failed.contains(n)
		})
	}
	fmt.Printf("  a silent zone has delayed records by %.1f s\n", time.Since(began).Seconds())
	if failed := r.failed.count() - failedBefore; failed > 0 {
		r.fatalf("%d writes have failed beside a silent zone", failed)
	}
	r.check(victim.Resume())
	r.awaitNewLeaders(p)
	r.awaitReplicas()
}

func (r *appRun) restartEach() {
	before := r.leaders().Sorted()
	for _, s := range r.nodes {
		code, err := s.Term(waitLimit)
		r.check(err)
		if code != 0 && *against != "apache" { // a JVM exits with the number of the signal
			r.fatalf("node %d has exited with status %d:\n%s", s.ID(), code, clip(s.Output()))
		}
		r.check(s.Start())
		r.awaitReplicas()
		r.goesOn(fmt.Sprint("the restart of node ", s.ID()))
	}
	r.awaitNewLeaders(before...)
}

// awaitNewLeaders proves that a fault has struck: the application's records have a later leader epoch.
func (r *appRun) awaitNewLeaders(before ...kadm.PartitionDetail) {
	for _, p := range before {
		r.await(fmt.Sprint("a record from a new leader of partition ", p.Partition), func() bool {
			return r.committed.lastOf(p.Partition).LeaderEpoch > p.LeaderEpoch
		})
	}
}
