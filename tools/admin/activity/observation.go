package activity

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// observation is the time before now in which the brokers have missed no use of a topic.
type observation struct {
	length  time.Duration
	hasGap  bool  // it began after the topic's creation
	failure error // a broker of the topic has not answered
}

// observationOf returns the shortest observation among the brokers that have replicas of a topic.
func (all answers) observationOf(id ids.TopicID, t topic.Topic) observation {
	hasReplica := map[ids.NodeID]bool{}
	for _, p := range t.Partitions {
		for _, broker := range p.Replicas {
			hasReplica[ids.NodeID(broker)] = true
		}
	}
	if len(hasReplica) == 0 {
		return observation{hasGap: true}
	}
	brokers := slices.Sorted(maps.Keys(hasReplica))
	out := observation{length: forever}
	for _, broker := range brokers {
		a := all.of(broker)
		switch uses := a.byID[id]; {
		case a.err != nil:
			return observation{failure: fmt.Errorf("broker %d %w", broker, a.err)}
		case uses == nil: // the replica is new
			out.length = 0
		case !slices.Equal(uses.Brokers, brokers): // the broker has not seen a reassignment yet
			out.length, out.hasGap = 0, true
		default:
			out.length = min(out.length, ms(uses.ObservedMs))
			out.hasGap = out.hasGap || !uses.IsWhole
		}
	}
	return out
}
