package tier

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote"
)

// restoreTransactions tells a replica that has lost its producer snapshots which transactions are open at its local start. It must
// precede copies and local retention, which would make an incomplete transaction index the only one.
func (m *Manager) restoreTransactions(s *situation) error {
	state, err := m.remoteProducers(s)
	if remote.IsDamage(err) {
		state, err = partlog.RemoteProducers{Lost: true}, m.store.check(s.ctx, false)
	}
	if s.ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	if err := s.state.SetRemoteTransactions(s.replica, state); err != nil {
		return fmt.Errorf("%w: %w", errLocal, err)
	}
	m.Changed(s.replica)
	return nil
}

func (m *Manager) remoteProducers(s *situation) (r partlog.RemoteProducers, err error) {
	// Across a gap or damage, a transaction may seem open although it was committed. Consumers stop before its records anyway.
	pieces := s.view.Before(s.LocalStart)
	first := len(pieces)
	for from := s.LocalStart; from > s.LogStart && first > 0 && pieces[first-1].To == from; from = pieces[first].From {
		first--
	}
	if pieces = pieces[first:]; len(pieces) == 0 {
		return partlog.RemoteProducers{Lost: true}, nil
	}
	// The whole snapshot also has the sequence numbers. A segment without a broker has the producer ids of another cluster.
	if last := pieces[len(pieces)-1]; last.Last+1 == s.LocalStart && last.Broker != ids.NoNode {
		if r.Snapshot, _, err = m.o.Storage.StateAfter(s.ctx, last.Segment); !remote.IsDamage(err) {
			return r, err
		}
	}
	open, err := m.o.Storage.OpenTransactions(s.ctx, pieces)
	return partlog.RemoteProducers{Snapshot: producers.EncodeInfo(open)}, err
}
