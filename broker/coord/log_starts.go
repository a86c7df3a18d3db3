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
)

// logStarts returns the first offsets of the partitions whose leaders answer within logStartTimeout.
func (g *Groups) logStarts(partitions []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
	defer cancel()
	found := map[ids.TopicPartition]ids.Offset{}
	isFound := func(tp ids.TopicPartition) bool {
		_, ok := found[tp]
		return ok
	}
	for left := slices.Clone(partitions); ctx.Err() == nil; time.Sleep(logStartPause) {
		maps.Copy(found, g.listOffsets(ctx, left, replica.Earliest))
		if left = slices.DeleteFunc(left, isFound); len(left) == 0 {
			break
		}
	}
	return found
}
