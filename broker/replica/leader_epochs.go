package replica

import (
	"cmp"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// LeaderEpochs returns the leader-epoch history of a partition that this broker leads in the epoch `current`. The caller
// must not change the result.
func (p *Partition) LeaderEpochs(current ids.LeaderEpoch) ([]epochs.Entry, error) {
	if err := cmp.Or(p.May(readOfPast(current), current), p.refusal()); err != nil {
		return nil, err
	}
	log, err := p.integrity.unlessInDoubt(p.opened())
	if err != nil {
		return nil, err
	}
	history := log.EpochHistory()
	return history, p.May(readOfPast(current), current) // a follower may have truncated the log meanwhile
}
