package replica

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// ListOffset returns the offset for a timestamp, or for one of the special timestamps such as Latest.
// The bool is false if no readable record matches. If the isolation is LogEnd, uncommitted records are
// readable too.
func (m *Manager) ListOffset(tp ids.TopicPartition, ts int64, iso Isolation, current ids.LeaderEpoch) (partlog.TimestampOffset, bool, error) {
	p, err := m.Get(tp)
	if err != nil {
		return partlog.TimestampOffset{}, false, err
	}
	return p.ListOffset(ts, iso, current)
}

// ListOffset does the same as Manager.ListOffset, for this partition.
func (p *Partition) ListOffset(ts int64, iso Isolation, current ids.LeaderEpoch) (res partlog.TimestampOffset, found bool, err error) {
	r := p.role.Load()
	if err := p.checkLeaderFor(iso, current); err != nil {
		return res, false, err
	}
	log, err := p.opened()
	if err != nil {
		return res, false, err
	}
	// The high watermark of a new leader may be too low. It is reliable only when it has reached the start
	// offset of the leader epoch (KIP-207). This must be checked before the limit is read, because the high
	// watermark may rise in between.
	unsure := iso != LogEnd && p.HighWatermark() < ids.Offset(p.epochStart.Load())
	visible := p.readLimit(iso, log)
	none := partlog.TimestampOffset{Timestamp: unknownTimestamp, Offset: ids.NoOffset, LeaderEpoch: ids.NoEpoch}
	switch ts {
	case Latest:
		if unsure {
			return none, false, ErrOffsetNotAvailable
		}
		return partlog.TimestampOffset{Timestamp: unknownTimestamp, Offset: visible, LeaderEpoch: r.epoch}, true, nil
	case Earliest, EarliestLocal:
		return earliest(log), true, nil
	case LatestTiered, EarliestPending: // no records are in tiered storage
		return none, true, nil
	case MaxTimestamp:
		res, found, err = log.MaxTimestampOffset()
	default:
		res, found, err = log.OffsetForTimestamp(ts)
	}
	if err != nil {
		return none, false, p.handleLogError(err)
	}
	if !found || res.Offset >= visible {
		if found && unsure {
			err = ErrOffsetNotAvailable
		}
		return none, false, err
	}
	return res, true, nil
}

func earliest(log *partlog.Log) partlog.TimestampOffset {
	start := log.StartOffset()
	epoch, ok := log.EpochForOffset(start)
	if !ok {
		epoch = ids.NoEpoch
	}
	return partlog.TimestampOffset{Timestamp: unknownTimestamp, Offset: start, LeaderEpoch: epoch}
}

// Offsets returns the log start offset, the high watermark and the log end offset of a
// partition.
func (m *Manager) Offsets(tp ids.TopicPartition) (start, hw, end ids.Offset, err error) {
	p, err := m.Get(tp)
	if err != nil {
		return 0, 0, 0, err
	}
	log, err := p.opened()
	if err != nil {
		return 0, 0, 0, err
	}
	return log.StartOffset(), p.HighWatermark(), log.EndOffset(), nil
}

// Producers returns the state of the idempotent producers of this replica. The replica may be a leader
// or a follower.
func (p *Partition) Producers() ([]partlog.ProducerState, error) {
	if p.offline.Load() {
		return nil, ErrOffline
	}
	log, err := p.opened()
	if err != nil {
		return nil, err
	}
	return log.ActiveProducers()
}
