package main

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// networks tests a quorum of three controllers whose leader fails while topics are created through two
// brokers. In each case the leader fails in a different way: it is killed or paused, its disk is full,
// or the packets between it and the other controllers are lost in one direction. For this, each
// controller has its own network namespace and its own disk.
//
// Another controller must become the leader, and the failed controller must return. In the end all
// voters must have the same metadata log, which contains every acknowledged topic.
func (s *suite) networks() {
	cases := []struct {
		name   string
		strike func(k *isolated, leads *node.Server)
	}{
		{"netns/leader-killed", (*isolated).killed},
		{"netns/leader-paused", (*isolated).paused},
		{"netns/leader-is-not-heard", (*isolated).notHeard},
		{"netns/leader-does-not-hear", (*isolated).doesNotHear},
		{"netns/disk-of-the-leader-is-full", (*isolated).diskFull},
	}
	missing := sync.OnceValue(func() string {
		_ = clients.AptInstall("iproute2", "nftables") // if this fails, the next line returns the reason
		return node.MissingForNetwork()
	})
	for _, x := range cases {
		if s.filter.selects(x.name) && missing() != "" {
			s.skip(x.name, missing(), 1)
			continue
		}
		s.run(x.name, func(t *c) { t.isolate(x.strike) })
	}
}

// isolated is a cluster of three controllers and two brokers. Each controller has its own network
// namespace. The brokers have no network namespaces of their own.
type isolated struct {
	*cluster
	network *node.Network
	ctrls   []*node.Server
	topics  []*node.Creations
}

// isolate starts the cluster and calls the function `strike`, which makes the leader fail. Then it
// checks the result.
func (t *c) isolate(strike func(*isolated, *node.Server)) {
	network, err := node.NewNetwork(3)
	t.check(err)
	defer network.Close()
	k := &isolated{cluster: t.cluster(), network: network}
	defer k.end()
	var places []node.Place
	var software []node.Software
	for i := range 3 {
		places = append(places, node.Place{ID: 100 + i, Roles: "controller", Host: network.Host(i)})
		software = append(software, network.Inside(i, k.ours))
	}
	k.ctrls, err = k.servers.Format(places, nil, software...)
	k.check(err)
	for _, s := range k.ctrls {
		k.check(s.OwnDisk(32))
	}
	k.start(k.ctrls...)
	for id := 1; id <= 2; id++ {
		b := k.add(k.ours, node.Place{ID: id, Roles: "broker", Controller: k.ctrls[0]})
		k.srv = b
		c, err := node.Create(b, fmt.Sprintf("through-%d", id), 20*time.Millisecond)
		k.check(err)
		k.topics = append(k.topics, c)
	}
	k.awaitCreations()
	leads, _ := k.leader(k.ctrls...)
	strike(k, leads)
	k.awaitCreations()
	k.judge()
}

// awaitCreations waits until topics are created through each broker.
func (k *isolated) awaitCreations() {
	for _, c := range k.topics {
		k.check(c.More(10))
	}
}

// awaitOtherLeader waits until one of the other controllers is the leader and topics are created
// again. The case fails if the controllers elect one leader after another.
func (k *isolated) awaitOtherLeader(struck *node.Server) {
	k.soon(func() { // a busy machine may cause several elections, but not always
		_, before := k.leader(others(k.ctrls, struck)...)
		k.awaitCreations()
		if _, now := k.leader(others(k.ctrls, struck)...); now.Epoch > before.Epoch+1 {
			k.fatalf("no leader lasts: epoch %d after %d", now.Epoch, before.Epoch)
		}
	})
}

// judge compares the metadata logs of all voters after they have caught up.
func (k *isolated) judge() {
	var names []string
	for _, c := range k.topics {
		n, err := c.Stop()
		k.check(err)
		names = append(names, n...)
	}
	end := k.caughtUp(k.ctrls...)
	k.oneHistory(end, names, k.ctrls...)
	k.log = append(k.log, fmt.Sprintf("%d topics in one history of %d records", len(names), end))
}

func (k *isolated) killed(leads *node.Server) {
	k.check(leads.Kill())
	k.awaitOtherLeader(leads)
	k.check(leads.Start())
}

// paused suspends the leader for 30 s. When it continues, it still acts as the leader, and the other
// controllers must refuse its requests.
func (k *isolated) paused(leads *node.Server) {
	k.check(leads.Pause())
	over := time.After(30 * time.Second)
	k.awaitOtherLeader(leads)
	for waiting := true; waiting; {
		select {
		case <-over:
			waiting = false
		default:
			k.awaitCreations()
		}
	}
	k.check(leads.Resume())
}

// notHeard drops the packets from the leader to the other controllers. Packets to brokers still
// arrive.
func (k *isolated) notHeard(leads *node.Server) {
	pass := k.drop([]*node.Server{leads}, others(k.ctrls, leads))
	k.awaitOtherLeader(leads)
	pass()
}

// doesNotHear drops the packets from the other controllers to the leader.
func (k *isolated) doesNotHear(leads *node.Server) {
	pass := k.drop(others(k.ctrls, leads), []*node.Server{leads})
	k.awaitOtherLeader(leads)
	pass()
}

// drop drops the packets from some nodes to others until the returned function is called.
func (k *isolated) drop(from, to []*node.Server) (pass func()) {
	each := func(f func(from, to int) error) {
		for _, a := range from {
			for _, b := range to {
				k.check(f(a.ID()-100, b.ID()-100))
			}
		}
	}
	each(k.network.Drop)
	return func() { each(k.network.Pass) }
}

// diskFull fills the disk of the leader. The leader must not acknowledge records that it cannot store.
// When the disk has free space again, the leader is restarted.
func (k *isolated) diskFull(leads *node.Server) {
	k.check(leads.FillDisk())
	k.awaitOtherLeader(leads)
	k.check(leads.FreeDisk())
	if leads.Alive() {
		if _, err := leads.Term(waitLimit); err != nil {
			k.fatalf("%v", err)
		}
	} else if err := leads.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		k.fatalf("%v", err)
	}
	k.check(leads.Start())
}
