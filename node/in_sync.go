package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// InSync is the one definition of "safe to stop the next node": that is safe when InSync returns nil on all nodes.
// /insyncz, gregor cluster wait, the chart and gregortest all use it. A node is in sync if
//   - it is ready and has the whole metadata log,
//   - the other nodes have connected to it,
//   - each of its replicas is in the ISR,
//   - as a controller, it has joined the quorum, and so have the other controllers of a new cluster,
//   - as a voter, it can connect to each other voter that runs, and
//   - as a controller, it knows of no node id that two processes use.
//
// The test between voters stops before the login, so it does not find a wrong password.
//
// The other nodes must connect because DNS caches may still return the old address of a restarted node. The node's own
// connections work meanwhile, so it joins the ISRs although nobody can reach it. For the same reason, it regains its
// preferred partitions only after they have connected.
func (n *Node) InSync(ctx context.Context) error { return n.inSync(ctx, true) }

// inSyncForAnybody is InSync for /insyncz, which needs no credentials. A node that protects its data names no topic.
func (n *Node) inSyncForAnybody(ctx context.Context) error {
	return n.inSync(ctx, !n.cfg.HidesNames(n.presentConfig()))
}

func (n *Node) inSync(ctx context.Context, mayNameTopics bool) error {
	if err := n.Ready(ctx); err != nil {
		return withCause(err, n.links.Reports.Failure())
	}
	if err := n.hasAllMetadata(ctx); err != nil {
		return withCause(err, n.controller.QuorumFailure())
	}
	var err error
	if n.broker == nil {
		err = n.greetedByAll(ctx)
	} else {
		err = n.broker.InSync(n.controller.Image(), mayNameTopics)
	}
	if err != nil || !n.cfg.Controller {
		return err
	}
	return n.membership.check(ctx)
}

// withCause adds to the reason of a failed check why the node's requests to the controllers fail.
func withCause(reason error, s failure.Series) error {
	if !s.IsCurrent() || strings.Contains(reason.Error(), s.Err.Error()) {
		return reason
	}
	return fmt.Errorf("%w: %w", reason, s.Err)
}

// callBackPause is the shortest time between two requests for a call back. Each one costs two logins.
const callBackPause = 500 * time.Millisecond

var errNoCallBack = errors.New("the active controller has not connected to this controller yet")

// membership checks that a controller can take its part in the next election.
type membership struct {
	n       *Node
	running context.Context // ends with the node
	voters  *voterLinks

	mu       sync.Mutex    // guards the fields below
	callBack error         // the result of the last call back; it remains nil after the first success
	answered chan struct{} // is closed when the current request has a result; nil if the next request may begin
}

func (m *membership) links() linkTester { return linkTester{m.n.cfg, m.n.controller, m.n.dialer} }

func (m *membership) check(ctx context.Context) error {
	n := m.n
	if found := n.controller.Duplicates(); len(found) > 0 {
		return fmt.Errorf("%v. %s", found[0], extensions.DuplicateFix)
	}
	joinsByItself := n.cfg.Values.Bool(prop.ControllerQuorumAutoJoinEnable) && n.controller.KRaftVersion() > 0
	switch isVoter := n.controller.IsVoter(); {
	case !isVoter && joinsByItself:
		return withCause(errors.New("this controller has not joined the quorum yet"), n.controller.QuorumFailure())
	case !isVoter:
		return nil
	}
	if err := m.othersHaveJoined(); err != nil {
		return err
	}
	if err := m.reachedByLeader(ctx); err != nil {
		return err
	}
	return m.voters.check(ctx)
}

// othersHaveJoined finds controllers that have never started. Only the files of gregor init are known to name each
// controller exactly once. A removed voter stays registered, so an outdated file does not block a quorum of three.
func (m *membership) othersHaveJoined() error {
	n := m.n
	if n.cfg.Values.String(prop.GregorFormatClusterID) == "" {
		return nil
	}
	named, voters := n.cfg.ControllerAddresses(), n.controller.QuorumMetrics().Voters
	registered := slices.Collect(maps.Values(m.links().controllerAddresses(nil)))
	if voters >= len(named) || (voters >= 3 && len(registered) >= len(named)) {
		return nil
	}
	missing := "the others"
	unknown := slices.DeleteFunc(slices.Clone(named), func(address string) bool { return slices.Contains(registered, address) })
	if len(unknown) > 0 {
		missing = strings.Join(unknown, " and ")
	}
	return fmt.Errorf("only %d of %d controllers have joined the quorum: start %s and read the log there, "+
		"or correct controller.quorum.bootstrap.servers", voters, len(named), missing)
}

// reachedByLeader returns nil if the leader has once connected to this process. A follower uses only its own
// connections, so a wrong advertised address or certificate would otherwise show at the next election.
func (m *membership) reachedByLeader(ctx context.Context) error {
	if m.n.leadsQuorum.Load() || m.lastCallBack() == nil {
		return nil
	}
	select {
	case <-m.beginCallBack():
	case <-time.After(probeTime): // the request goes on, because it may need longer on a long link
	case <-ctx.Done():
	}
	return m.lastCallBack()
}

func (m *membership) lastCallBack() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.callBack
}

func (m *membership) beginCallBack() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.answered == nil {
		m.answered = make(chan struct{})
		go m.runCallBack()
	}
	return m.answered
}

func (m *membership) runCallBack() {
	err := m.askForCallBack()
	m.mu.Lock()
	m.callBack = err
	close(m.answered)
	m.mu.Unlock()
	if err != nil && sleep.For(m.running, callBackPause) {
		m.mu.Lock()
		m.answered = nil
		m.mu.Unlock()
	}
}

// askForCallBack also returns nil if the leader is Apache Kafka, which does not call back.
func (m *membership) askForCallBack() error {
	n := m.n
	img, leader := n.controller.Image(), n.controller.LeaderAddress()
	own := img.Cluster.Controller(n.cfg.ID)
	isRegistered := own != nil && slices.Equal(own.Endpoints, endpoints(n.cfg.ControllerAdvertised))
	if leader == "" || (!isRegistered && img.Features.MetadataVersion().SupportsControllerRegistration()) {
		return withCause(errNoCallBack, n.links.Reports.Failure())
	}
	to := m.links().newConnection(n.cfg.ControllerNames[0], leader, 2*linkTestTime)
	answer, _, err := extensions.GetStatus.Send(m.running, to, extensions.StatusRequest{CallBack: &n.cfg.ID})
	switch {
	case err != nil:
		return fmt.Errorf("this controller cannot open another connection to the active one: %w", failure.WithFix(err))
	case len(answer.Statuses) > 0 && answer.Statuses[0].Unanswered != "":
		return fmt.Errorf("%s; check this controller's advertised.listeners, its certificate and the firewalls", answer.Statuses[0].Unanswered)
	}
	return nil
}
