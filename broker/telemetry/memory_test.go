package telemetry

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// javaMetrics returns a message with the metrics of a consumer for each of its partitions.
func javaMetrics(count int) (data []byte) {
	for i := range count {
		var point []byte
		for _, a := range [][2]string{{"topic", "production.customer-database.orders"}, {"partition", fmt.Sprint(i)}, {"node_id", "node-1"}} {
			point = appendBytes(point, 7, appendBytes(appendBytes(nil, 1, []byte(a[0])), 2, appendBytes(nil, 1, []byte(a[1]))))
		}
		metric := appendBytes(nil, 1, []byte("org.apache.kafka.consumer.fetch.manager.records.lag.max"))
		metric = appendBytes(metric, 5, appendBytes(nil, 1, point))
		data = appendBytes(data, 1, appendBytes(nil, 2, appendBytes(nil, 2, metric)))
	}
	return data
}

func TestClientsCountTheMemoryOfMetrics(t *testing.T) {
	heap, c := allocations.Live(t), &clients{byID: map[[16]byte]*instance{}}
	for i := range byte(50) {
		series, err := parse(javaMetrics(300), maxSeriesPerClient)
		if err != nil {
			t.Fatal(err)
		}
		c.get([16]byte{i}, Client{}, 0)
		c.keep([16]byte{i}, series)
	}
	heap.WantCounted(t, func() int { return c.bytes })
}

func TestForwarderCountsTheMemoryOfMessages(t *testing.T) {
	for _, metrics := range []int{3, 10, 40, 300} {
		f := &Forwarder{queue: make(chan []byte, maxQueued)}
		heap := allocations.Live(t)
		for range 100 {
			f.add(Client{"client_id": "c"}, javaMetrics(metrics))
		}
		heap.WantCounted(t, func() int { return int(f.bytes.Load()) })
	}
}
