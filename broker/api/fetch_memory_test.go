package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

func TestWaitingFetchesCountTheirMemory(t *testing.T) {
	const partitions, fetches = 1000, 10
	n := newDataNode(t)
	n.topic("idle", partitions)
	offsets := map[int32]int64{}
	for p := range int32(partitions) {
		offsets[p] = 0
	}
	req := fetchRequest(12, "idle", offsets)
	req.MaxWaitMillis = 0
	do[*kmsg.FetchResponse](t, n.dial(), req) // opens the logs
	req.MaxWaitMillis = 600_000
	heap := allocations.Live(t)
	for i := range fetches {
		c := n.dial()
		go func() { _, _ = c.Do(t.Context(), req) }()
		n.awaitParkedFetches("idle", partitions-1, i+1)
	}
	heap.WantCounted(t, func() int { return fetches * partitions * waitingPartitionBytes })
}
