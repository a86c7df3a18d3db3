package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

const (
	// calmTime separates two faults, so that a finding has one cause.
	calmTime = time.Second
	// retryTime is the longest wait for the retry of a failed write.
	retryTime = 15 * time.Second
	// trapTime is the time for which a fault delays the rest of its round. Consumers commit every 5 s by default.
	trapTime = 6 * time.Second
	// lagTime is the time for which a leader goes on without its followers before it is killed.
	lagTime = 500 * time.Millisecond
	// downTime is the least time for which a killed node stays down, and troubleTime the length of a cut or a slow link.
	downTime, troubleTime = time.Second, 3 * time.Second
	slowLatency           = 400 * time.Millisecond
	// outageTime, in seconds, exceeds the usual timeouts of requests (30), sessions (45) and transactions (60).
	outageTime = 65
	outageKind = "outage"
)

// fault is a kind of fault. At most one node is affected at a time, so the cluster keeps its guarantees.
type fault struct {
	kind string
	text string // with the node, and then the client id
	// The fault waits for a request with one of the traits in `strikes`. It begins with the clients that it `harms` most.
	strikes, harms traits
	// before runs before that request reaches its node, and then `after` runs and repairs the node. Each may be nil.
	before func(r *Run, e *exchange) error
	after  func(ctx context.Context, r *Run, e *exchange) error
	// isSevere marks a fault that even a good library cannot hide from its application.
	isSevere bool
}

// decisive is the number of faults at the start of the table that reveal unsafe producers. They come first, for short runs.
const decisive = 3

var faults = []fault{
	{kind: "lost-write-answer", text: "the answer of node %d to a write of %s is lost",
		strikes: awaitsAck, harms: lacksIdempotence, before: loseAnswer},
	{kind: "killed-leader", text: "node %d, a leader for %s, is killed while its followers lag",
		strikes: writes | fetches, harms: lacksAcks, before: isolate, after: killLeader},
	// The broker does not see this refusal, so it could not keep the order for an idempotent producer that it does not know yet.
	{kind: "refused-write", text: "node %d refuses one write of %s, as during a leader change",
		strikes: lacksIdempotence, before: func(_ *Run, e *exchange) error {
			e.refuse()
			return nil
		}},
	{kind: "lost-commit-answer", text: "the answer of node %d to a commit of %s is lost", strikes: commits, before: loseAnswer},
	{kind: "killed-coordinator", text: "node %d, the coordinator of %s, is killed", strikes: commits | joins, after: kill},
	{kind: "rolling-restart", text: "all nodes restart in turn, beginning with node %d, which serves %s", strikes: writes | fetches, after: roll},
	{kind: "cut", text: "node %d, which serves %s, is cut off from the network", strikes: writes | fetches, before: isolate, after: cut},
	{kind: "slow-broker", text: "node %d, which serves %s, becomes slow", strikes: writes | fetches, after: slow},
}

var groupFaults = []fault{
	{kind: "rebalance", text: "node %d rebalances the group of %s, because another member joins and leaves",
		strikes: sharesPartitions, harms: sharesPartitions, after: rebalance, isSevere: true},
	{kind: "refused-commit", text: "node %d refuses a commit of %s, because the group has rebalanced without it",
		strikes: commitsAsMember, harms: commitsAsMember, before: evictSender, isSevere: true},
}

var outageFault = fault{kind: outageKind, text: "node %d and all others are unreachable for 65 s, first for %s",
	strikes: writes | fetches, harms: writes, before: dropRequests, after: outage, isSevere: true}

var crashFault = fault{kind: judge.KilledProgram, text: "the command is killed and restarted while node %d serves %s",
	strikes: writes | fetches, harms: commits, after: crash, isSevere: true}

func (r *Run) beginFault(f fault, text string, start judge.Seconds) {
	r.Say("fault %d: %s", r.traffic.beginFault(f, text, start), text)
}

// hit is a fault that has struck a request.
type hit struct {
	fault   fault
	request *exchange
	err     error // of fault.before
}

// awaitHit strikes the next wanted request with the first of the faults that applies to it. It returns nil without one.
func (r *Run) awaitHit(ctx context.Context, longest time.Duration, isWanted func(*exchange) bool, among ...fault) (h *hit) {
	r.relay.await(ctx, longest, trap{isWanted, func(e *exchange) {
		// A request that a fault harms need not have a trait that the fault otherwise strikes.
		f := among[max(0, slices.IndexFunc(among, func(f fault) bool { return e.traits&f.strikes != 0 }))]
		r.beginFault(f, fmt.Sprintf(f.text, e.connection.node, e.client.ID), e.sent)
		h = &hit{fault: f, request: e}
		if f.before != nil {
			h.err = f.before(r, e)
		}
	}})
	return h
}

// cause does nothing if the application sends no request that the fault can strike. The rounds take the clients in turn.
func (r *Run) cause(ctx context.Context, f fault, round int) error {
	var h *hit
	if harmed := r.traffic.activeClients(f.harms); len(harmed) > 0 {
		id := harmed[round%len(harmed)]
		h = r.awaitHit(ctx, trapTime/2, func(e *exchange) bool { return e.client.ID == id && f.harms.match(e) }, f)
	}
	if h == nil && len(r.traffic.activeClients(f.strikes)) > 0 {
		h = r.awaitHit(ctx, trapTime, f.strikes.match, f)
	}
	return r.complete(ctx, h)
}

// complete carries out the rest of a fault, and waits for the recovery. The hit may be nil.
func (r *Run) complete(ctx context.Context, h *hit) error {
	if h == nil {
		return nil
	}
	f, struck, err := h.fault, h.request, h.err
	if f.after != nil && err == nil {
		err = f.after(ctx, r, struck)
	} else {
		sleep.For(ctx, refusalDelay)
	}
	err = errors.Join(err, r.cluster.Heal(), r.awaitInSync())
	if f.isSevere {
		r.awaitReturn(ctx, struck.sent)
	}
	r.traffic.endFault()
	r.awaitRetries(ctx, struck.sent)
	r.recordStrike(f, struck)
	if err != nil {
		return fmt.Errorf("the cluster did not recover from the fault %s: %w", f.kind, err)
	}
	return nil
}

// awaitRetries returns a calmTime after the clients have retried the writes that have failed since a time. Otherwise the next
// fault would strike the same write again, and use up retries that suffice for any single fault.
func (r *Run) awaitRetries(ctx context.Context, since judge.Seconds) {
	began := time.Now()
	for calmSince := began; time.Since(calmSince) < calmTime && sleep.For(ctx, calmTime/10); {
		if time.Since(began) < retryTime && r.traffic.hasFailedWrite(since) {
			calmSince = time.Now()
		}
	}
}

// await sets a trap, and returns when it has struck or can no longer strike.
func (r *relay) await(ctx context.Context, longest time.Duration, t trap) {
	if ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	done := make(chan struct{})
	r.trap.Store(&trap{t.matches, func(e *exchange) {
		t.strike(e)
		close(done)
		cancel()
	}})
	<-ctx.Done()
	if r.trap.Swap(nil) == nil {
		<-done
	}
}

// awaitInSync also waits after the end of the run, because the logs can be read only from a whole cluster.
func (r *Run) awaitInSync() error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTime)
	defer cancel()
	return r.cluster.WaitInSync(ctx)
}

func loseAnswer(_ *Run, e *exchange) error {
	e.losesAnswer = true
	return nil
}

func isolate(r *Run, e *exchange) error { return r.cluster.Isolate(e.connection.node) }

func killLeader(ctx context.Context, r *Run, e *exchange) error {
	sleep.For(ctx, lagTime)
	return kill(ctx, r, e)
}

// kill ends a cut only when the node's leaderships have moved. Otherwise its last writes would still reach the followers.
func kill(ctx context.Context, r *Run, e *exchange) error {
	node := e.connection.node
	r.relay.shut(node)
	if err := r.cluster.Kill(node); err != nil {
		return err
	}
	sleep.For(ctx, downTime)
	return errors.Join(r.awaitInSync(), r.cluster.Heal(), r.cluster.Restart(node), r.relay.open(node))
}

func roll(ctx context.Context, r *Run, e *exchange) error {
	for i := 0; i < nodes && ctx.Err() == nil; i++ {
		node := (e.connection.node-1+i)%nodes + 1
		r.relay.shut(node)
		if err := errors.Join(r.cluster.Restart(node), r.relay.open(node), r.awaitInSync()); err != nil {
			return err
		}
		sleep.For(ctx, calmTime/2)
	}
	return nil
}

func cut(ctx context.Context, r *Run, e *exchange) error {
	err := r.cluster.Cut(e.connection.node, gregortest.Clients)
	sleep.For(ctx, troubleTime)
	return err
}

func slow(ctx context.Context, r *Run, e *exchange) error {
	node := e.connection.node
	err := r.cluster.SetLink(node, gregortest.Clients, gregortest.Link{Latency: slowLatency})
	sleep.For(ctx, troubleTime)
	return errors.Join(err, r.cluster.SetLink(node, gregortest.Clients, gregortest.Link{}))
}

func dropRequests(r *Run, _ *exchange) error {
	r.relay.isDown.Store(true)
	return nil
}

// outage first lets the answers to earlier requests arrive. Otherwise a correct application, whose library gives up,
// could only choose between a loss and a duplicate.
func outage(ctx context.Context, r *Run, _ *exchange) (err error) {
	for node := 1; node <= nodes; node++ {
		r.relay.shut(node)
	}
	time.Sleep(calmTime)
	r.relay.disconnectAll()
	sleep.For(ctx, outageTime*time.Second-calmTime)
	r.relay.isDown.Store(false)
	for node := 1; node <= nodes; node++ {
		err = errors.Join(err, r.relay.open(node))
	}
	return err
}

func crash(ctx context.Context, r *Run, _ *exchange) error {
	r.Restart(ctx)
	return nil
}
