package fetchsession

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// Clients before Fetch version 13 send the names of their topics. Each topic has one partition.
func TestCacheCountsTheMemoryOfPartitions(t *testing.T) {
	for _, size := range []int{100, 1000} {
		first, _ := newClient(t, 1000)
		lists := make([]wait.List, size)
		heap := allocations.Live(t)
		for range 20_000 / size {
			var req Request
			for i := range size {
				name := fmt.Sprintf("production.eu-central.customer-database.public.table-%04d", i)
				req.Partitions = append(req.Partitions, Partition{Key: Key{Name: name}, HighWatermark: ids.NoOffset})
			}
			cl := &client{t: t, c: first.c}
			cl.fetch(req, nothing)
			cl.fetch(Request{}, nothing)
			for i, e := range first.c.sessions[cl.id].order {
				lists[i].Watch(e.watched)
			}
		}
		heap.WantCounted(t, func() int {
			_, partitions := first.c.Len()
			return partitions * partitionBytes
		})
		if lists[0].Len() == 0 {
			t.Error("no session watches a partition")
		}
	}
}
