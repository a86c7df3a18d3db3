package nodes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// isolate cuts a node off from the other nodes. Clients still reach it, and must not get old answers from it.
func isolate(r *run, s step) error {
	r.sick = s.node
	return inOrder(func() error { return r.cluster.Isolate(s.node) }, r.getsPast(s), r.cluster.Heal)
}

// vanish is the end of a machine: nothing answers, and no connection is closed or refused.
func vanish(r *run, s step) error {
	r.sick = s.node
	cut := func() error { return errors.Join(r.cluster.Isolate(s.node), r.cluster.Cut(s.node, faultnet.Clients)) }
	return inOrder(cut, r.goesOn(everything), r.cluster.Heal)
}

// cutLink cuts the link between two nodes. One of them may be the active controller, which then fences the other.
// Transactions and share groups may wait, because a coordinator at one end cannot reach a leader at the other.
func cutLink(r *run, s step) error {
	r.sick, r.alsoSick = s.node, s.other
	return inOrder(func() error { return r.cluster.Cut(s.node, s.other) }, r.outlastSession, r.goesOn(withoutController), r.cluster.Heal)
}

// cutOneWay is like cutLink, but one node still gets what the other sends.
func cutOneWay(r *run, s step) error {
	r.sick, r.alsoSick = s.node, s.other
	return inOrder(func() error { return r.cluster.CutOneWay(s.node, s.other) }, r.outlastSession, r.goesOn(withoutController), r.cluster.Heal)
}

// firewall lets no other node connect to a node, whose own heartbeats and fetches go on.
func firewall(r *run, s step) error {
	r.sick = s.node
	return inOrder(func() error { return r.cluster.Firewall(s.node) }, r.outlastSession, r.getsPast(s), r.cluster.Heal)
}

// stutter is a machine that runs only for moments.
func stutter(r *run, s step) (err error) {
	r.sick = s.node
	stall := time.Duration(logUniform(s.rnd, 700, 8000)) * time.Millisecond
	for range 3 + s.rnd.IntN(8) {
		err = errors.Join(err, r.pauseNode(s.node, stall, time.Duration(logUniform(s.rnd, 50, 1000))*time.Millisecond))
	}
	return err
}

// pauseNode holds all traffic of a node for a time, and then lets the node run for a time.
func (r *run) pauseNode(node int, stands, runs time.Duration) error {
	err := errors.Join(r.cluster.Isolate(node), r.cluster.Cut(node, faultnet.Clients))
	time.Sleep(stands)
	err = errors.Join(err, r.cluster.Heal())
	time.Sleep(runs)
	return err
}

// freeze is a machine that stands still for longer than its session. TCP waits longer before each retransmission, so what was
// sent meanwhile arrives only after the node leads its partitions again. In a long step it happens three times.
func freeze(r *run, s step) error {
	r.sick = s.node
	once := func() error { return r.freezeOnce(s) }
	if s.long {
		return inOrder(once, r.goesOn(withoutStore), once, r.goesOn(withoutStore), once)
	}
	return once()
}

func (r *run) freezeOnce(s step) error {
	frozen := r.session() + time.Duration(s.rnd.Int64N(int64(2*r.session())))
	err := errors.Join(r.stall(s.rnd, s.node, frozen+4*r.session()), r.cluster.Isolate(s.node), r.cluster.Cut(s.node, faultnet.Clients))
	time.Sleep(frozen)
	return errors.Join(err, inOrder(r.cluster.Heal, r.inSync, r.electPreferredLeaders, r.outlastStalls))
}

// lateBytes stalls the open connections of a node, as a proxy or a firewall may. The senders give up, and use new connections.
func lateBytes(r *run, s step) error {
	r.sick = s.node
	d := time.Duration(logUniform(s.rnd, 500, 100_000)) * time.Millisecond
	return errors.Join(r.stall(s.rnd, s.node, d), r.outlastStalls())
}

// stall stalls all open connections of a node for d or up to a session longer.
func (r *run) stall(rnd *rand.Rand, node int, d time.Duration) (err error) {
	for _, peer := range append(r.cluster.IDs(), faultnet.Clients) {
		if peer != node {
			err = errors.Join(err, r.cluster.StallConnections(node, peer, d+time.Duration(rnd.Int64N(int64(min(d, r.session()))))))
		}
	}
	r.stallsEnd = time.Now().Add(max(d+min(d, r.session()), time.Until(r.stallsEnd)))
	return err
}

func (r *run) outlastStalls() error {
	time.Sleep(time.Until(r.stallsEnd))
	return nil
}

// electPreferredLeaders does what the controller does every five minutes.
func (r *run) electPreferredLeaders() error {
	return r.retry("the election of the preferred leaders", func(ctx context.Context) error {
		_, err := r.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
		return err
	})
}

// cutClients leaves a broker the leader of its partitions, because the cluster cannot know that clients do not reach it.
func cutClients(r *run, s step) error {
	r.sick = s.broker
	return inOrder(func() error { return r.cluster.Cut(s.broker, faultnet.Clients) }, r.linger, r.goesOn(otherBrokers), r.cluster.Heal)
}

// badCertificate gives a broker a certificate that nobody accepts, and then renews it. Open connections remain, so the
// broker may keep partitions that new clients cannot reach.
func badCertificate(r *run, s step) error {
	r.sick = s.broker
	kinds := []cluster.Certificate{cluster.ExpiredCertificate, cluster.UntrustedCertificate, cluster.WrongHostCertificate}
	set := func(kind cluster.Certificate) func() error {
		return func() error { return r.cluster.SetCertificate(s.broker, kind) }
	}
	return inOrder(set(kinds[s.other%len(kinds)]), r.linger, r.goesOn(otherBrokers), set(cluster.ValidCertificate))
}

// loseReplies lets the brokers carry out requests whose replies reach the clients only after these have given up.
func (r *run) loseReplies() (err error) {
	for _, id := range r.brokers() {
		err = errors.Join(err, r.cluster.CutOneWay(id, faultnet.Clients))
	}
	time.Sleep(r.timeout * 2 / 3)
	for _, id := range r.brokers() {
		err = errors.Join(err, r.cluster.StallConnections(id, faultnet.Clients, 3*r.timeout))
	}
	return errors.Join(err, r.cluster.Heal())
}

// delayMetadata lets the brokers that a step does not strike learn of it up to a second later than the struck node.
func (r *run) delayMetadata(s step) error {
	active, err := r.activeController()
	if err != nil {
		return err
	}
	time.Sleep(busyTime / 4)
	rnd := random(r.seed, fmt.Sprint("late metadata", r.now()))
	for _, id := range r.brokers() {
		if id != s.node && id != active {
			err = errors.Join(err, r.cluster.StallConnections(active, id, time.Duration(logUniform(rnd, 200, 1000))*time.Millisecond))
		}
	}
	return err
}
