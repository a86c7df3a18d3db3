package nodes

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startOrder starts a queue that is ordered by key or by partition. Some of its records have no key.
func startOrder(r *run) (func() error, error) {
	rnd := random(r.seed, "order")
	q, keys := &queue{order: "key", perKey: 1, perTick: 1, delay: 20 * time.Millisecond}, logUniform(rnd, 2, 200)
	if rnd.IntN(4) == 0 {
		q.order = "partition"
	}
	if q.order == "partition" || keys < 10 || rnd.IntN(4) == 0 { // with few keys, single records would be slower than the producer
		q.perKey = 100
	}
	q.timeout = drawJobTimeout(r, "order")
	return q.start(r, "order", func(record *kgo.Record) {
		if k := rnd.IntN(keys + 1); k > 0 {
			record.Key = []byte{byte(k)}
		}
	})
}

// orderedBy returns the same number for the records of a partition that must be processed in order, and 0 for the others.
func (q *queue) orderedBy(record *kgo.Record) uint64 {
	if q.order == "partition" {
		return 1
	}
	return load.Seen(record).Key
}
