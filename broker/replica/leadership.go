package replica

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// These errors mean that this broker leads the partition according to its metadata, but may have a successor.
var (
	errCutOff = fmt.Errorf("%w: this broker has lost contact with the controller and with the other replicas",
		ErrNotLeader)
	errSteppingDown = fmt.Errorf("%w: this broker is impaired, and another leader may have been elected", ErrNotLeader)
)

// May returns an error unless this broker may do an operation as the leader of the given epoch. With NoEpoch, the epochs
// are not compared. Package authority has the rules.
func (p *Partition) May(op authority.Operation, epoch ids.LeaderEpoch) error {
	if authority.CutOff.Allows(op) { // then every state does, and the clock need not be read
		return p.checkRole(epoch)
	}
	// The state is read first. Apply changes the role before it publishes a view that ends an offer or renews the lease.
	state := p.state()
	if op.NeedsLeader() {
		if err := p.checkRole(epoch); err != nil {
			return err
		}
	}
	return p.checkState(state, op)
}

// checkRole returns an error unless the metadata names this broker as the leader of the epoch. A failed log directory is
// reported first, as in Kafka.
func (p *Partition) checkRole(epoch ids.LeaderEpoch) error {
	if p.offline.Load() {
		return ErrOffline
	}
	if p.outdated() {
		return ErrNotLeader
	}
	return p.role.Load().checkLeader(epoch)
}

func (p *Partition) checkState(state authority.State, op authority.Operation) error {
	switch {
	case state.Allows(op):
		return nil
	case state == authority.SteppingDown:
		return errSteppingDown
	}
	if m := p.m; !m.heartbeats.warned.Swap(true) {
		contact := m.Contact().State
		m.log.Warn("This broker has lost contact with the controller and with too many followers, "+
			"so it rejects requests for partitions that may have a new leader",
			zap.Stringer("first_partition", p.TP()), zap.Bool("metadata_stands_still", contact == authority.Behind || contact == authority.Stuck))
	}
	return errCutOff
}

func (p *Partition) state() authority.State {
	m := p.m
	view, now := m.heartbeats.view.Load(), m.opts.Monotonic()
	if view.AllLeased(now) {
		return authority.Leased
	}
	settings := p.topic.settings()
	facts := authority.Partition{Topic: p.TopicID(), MinISR: settings.MinISR, Unclean: settings.Unclean}
	facts.ISRMayGrow = p.proposing.Load() // before the image, which ends a proposal
	facts.Registration = m.Image().Topics.Partition(p.TP())
	m.fetches.mu.RLock()
	defer m.fetches.mu.RUnlock()
	return view.StateOf(facts, m.fetches.followers, now)
}

// refuseWaitingClients makes the producers that wait at a leader that is cut off look for its successor. As after an election,
// their records may still be committed. Markers go on waiting, because each repetition would be appended here again.
func (p *Partition) refuseWaitingClients() {
	var refused completedAppends
	p.mu.Lock()
	p.unacked = slices.DeleteFunc(p.unacked, func(u unacked) bool {
		if u.origin != partlog.Client {
			return false
		}
		u.result.Err, u.result.Leader = errCutOff, ids.LeaderAndEpoch{Leader: p.core.role.leader, Epoch: p.core.role.epoch}
		refused = append(refused, u)
		return true
	})
	p.mu.Unlock()
	refused.complete()
}
