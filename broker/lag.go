package broker

import (
	"context"
	"time"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// endsTimeout limits each wait of a request for metrics for the leaders of partitions.
const endsTimeout = 2 * time.Second

// LogEnds returns the high watermarks of partitions, as far as their leaders answer in time. It uses the connections
// of the group coordinator.
func (b *Broker) LogEnds(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), endsTimeout)
	defer cancel()
	return b.groups.HighWatermarks(ctx, list)
}

// LogStarts is like LogEnds, for the first offsets.
func (b *Broker) LogStarts(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), endsTimeout)
	defer cancel()
	return b.groups.LogStarts(ctx, list)
}

// ShareBacklogs returns what the lag of share groups is computed from, with one result for each backlog.
func (b *Broker) ShareBacklogs(list []deliverystate.Backlog) []groupcoord.LogEnd {
	return b.groups.LogEnds(list, endsTimeout)
}

// RecordAges returns the age, in ms, of the first record at or after each position, as far as the leaders answer in time.
// The age is 0 if there is no such record, or if its timestamp is in the future.
func (b *Broker) RecordAges(list []extensions.Position) map[extensions.Position]int64 {
	ctx, cancel := context.WithTimeout(context.Background(), endsTimeout)
	defer cancel()
	ages := b.groups.RecordTimes(ctx, list)
	now := b.nowMs()
	for at, timestamp := range ages {
		ages[at] = max(0, now-timestamp)
	}
	return ages
}
