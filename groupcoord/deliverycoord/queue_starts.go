package deliverycoord

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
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
				start := extensions.QueueStart{Group: x.Group, TopicID: x.TopicID, Partition: x.Partition, Offset: x.Ranges[0].From}
				all[p] = append(all[p], start)
			}
		}
	}
	return all
}
