package backlog

import (
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// LogEpochs returns the leader epochs of a partition that this broker leads in the epoch `current`.
func LogEpochs(p *replica.Partition, current ids.LeaderEpoch) (deliverystate.Epochs, error) {
	entries, err := p.LeaderEpochs(current)
	if err != nil {
		return nil, err
	}
	history := make(deliverystate.Epochs, len(entries))
	for i, e := range entries {
		history[i] = deliverystate.Epoch{Leader: e.Epoch, Start: e.Start}
	}
	return history, nil
}

// followLog truncates a backlog as the next load of its state will. Without that, a queue would have no lag after its
// log has lost records, and an autoscaler would start no worker that loads the state.
func followLog(b *deliverystate.Backlog, p *replica.Partition, current ids.LeaderEpoch) (truncated bool, _ error) {
	if len(b.Epochs) == 0 || b.Epochs.Latest().Leader >= current {
		return false, nil
	}
	history, err := LogEpochs(p, current)
	return b.Reopen(b.Epochs.Divergence(history)), err
}
