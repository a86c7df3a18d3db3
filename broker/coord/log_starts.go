package coord

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// logStartTimeout bounds the wait for a leader, because the answer to an OffsetFetch also has the offsets of healthy partitions.
	logStartTimeout = 3 * time.Second
	// logStartPause is the delay before a leader is asked again. It may not yet know a partition that was just created.
	logStartPause = 100 * time.Millisecond
	// silentLeaderPause is how long logStarts leaves out a leader after a timeout.
	silentLeaderPause = 30 * time.Second
)

// logStarts asks each leader once for the first offsets of its partitions. A monitor may poll thousands of groups one
// after the other, so a leader that hangs must delay only one of these requests.
func (g *Groups) logStarts(partitions []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
	defer cancel()
	ask := func(ctx context.Context, leader ids.NodeID, led []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
		if until, found := g.silentUntil.Load(leader); found && time.Now().Before(until.(time.Time)) {
			return nil
		}
		// The timer does not depend on the return of the call, which a local disk can block.
		timer := time.AfterFunc(logStartTimeout-logStartPause, func() { g.silentUntil.Store(leader, time.Now().Add(silentLeaderPause)) })
		defer timer.Stop()
		return g.ends.listOffsets(ctx, leader, led, replica.Earliest)
	}
	return askLeaders(ctx, g.ends, partitions, func(tp ids.TopicPartition) ids.TopicPartition { return tp }, ask)
}

// awaitLogStarts returns the first offsets of the partitions whose leaders answer within logStartTimeout.
func (g *Groups) awaitLogStarts(partitions []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
	defer cancel()
	found := map[ids.TopicPartition]ids.Offset{}
	isFound := func(tp ids.TopicPartition) bool {
		_, ok := found[tp]
		return ok
	}
	for left := slices.Clone(partitions); ctx.Err() == nil; time.Sleep(logStartPause) {
		maps.Copy(found, g.LogStarts(ctx, left))
		if left = slices.DeleteFunc(left, isFound); len(left) == 0 {
			break
		}
	}
	return found
}
