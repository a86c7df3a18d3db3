package replica

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// MarkerFence keeps a late copy of a marker from ending the producer's next transaction. Before transaction version 2, the
// markers of all transactions of a producer are equal.
//
// A coordinator completes a transaction only when its latest attempt has succeeded. If that was in a later leader epoch, an
// older attempt names the wrong epoch. Otherwise this process has appended it, and remembers its number.
type MarkerFence struct {
	ids.MarkerAttempt
	ProducerID       int64
	CoordinatorEpoch int32
}

// appendedMarkers has the latest marker of each producer that this leader has appended.
type appendedMarkers struct {
	latest  map[int64]markerOrder
	pruneAt int // the size of the map at which expired producers are removed
}

type markerOrder struct {
	coordinatorEpoch int32
	attempt          int64
}

// checkMarkerLocked refuses a late or repeated marker with ErrNotLeader. A coordinator that still needs it makes a new attempt.
func (p *Partition) checkMarkerLocked(f *MarkerFence) error {
	if f.Topic != p.topic.id || f.LeaderEpoch != p.core.role.epoch {
		return fmt.Errorf("%w: the marker is for epoch %d of topic %v", ErrNotLeader, f.LeaderEpoch, f.Topic)
	}
	if p.markers == nil {
		return nil
	}
	if last, ok := p.markers.latest[f.ProducerID]; ok && cmp.Or(cmp.Compare(f.CoordinatorEpoch, last.coordinatorEpoch), cmp.Compare(f.Number, last.attempt)) <= 0 {
		return fmt.Errorf("%w: the marker of producer %d is late or repeated", ErrNotLeader, f.ProducerID)
	}
	return nil
}

// noteMarkerLocked remembers an appended marker for as long as the log knows its producer.
func (p *Partition) noteMarkerLocked(log *partlog.Log, f *MarkerFence) {
	if p.markers == nil {
		p.markers = &appendedMarkers{latest: map[int64]markerOrder{}, pruneAt: 1024}
	}
	m := p.markers
	m.latest[f.ProducerID] = markerOrder{f.CoordinatorEpoch, f.Number}
	if len(m.latest) >= m.pruneAt {
		maps.DeleteFunc(m.latest, func(id int64, _ markerOrder) bool {
			g, err := log.TransactionGuard(id, 0)
			return err == nil && g.Unknown
		})
		m.pruneAt = max(m.pruneAt, 2*len(m.latest))
	}
}

// ElectedWithin reports whether this broker leads the partition, and may have taken it over from another one in the last ms.
func (p *Partition) ElectedWithin(ms int64) bool {
	r := p.role.Load()
	return r.leads && r.epoch > 0 && p.m.opts.Monotonic()-r.ledSince <= ms
}
