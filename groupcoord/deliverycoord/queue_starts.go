package deliverycoord

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// QueueStarts answers the call ListQueueStarts. It leaves out the partitions that are loading, or whose disk hangs.
func (s *Service) QueueStarts(isQueue func(group string) bool) extensions.QueueStarts {
	all := extensions.QueueStarts{}
	for _, p := range s.rt.Partitions() {
		var states []deliverystate.Summary
		s.rt.Look(p, func(sh *shard) {
			states = sh.store.Summaries()
			all[p] = nil
		})
		for _, x := range states {
			if isQueue(x.Group) {
				all[p] = append(all[p], s.queueStart(&x.Backlog))
			}
		}
	}
	return all
}

func (s *Service) queueStart(b *deliverystate.Backlog) extensions.QueueStart {
	start := extensions.QueueStart{Group: b.Group, TopicID: b.TopicID, Partition: b.Partition, Offset: b.Ranges[0].From}
	if b.Epochs.Latest().Leader != s.o.LeaderEpoch(b.Key) {
		for _, e := range b.Epochs {
			start.Epochs = append(start.Epochs, ids.OffsetAndEpoch{Offset: e.Start, Epoch: e.Leader})
		}
	}
	return start
}
