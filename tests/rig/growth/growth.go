// Package growth has the table with which tests find requests that get more expensive when a broker holds more.
//
// Its rows are Requests: those that applications, followers and lag monitors send all day. Its columns are Sizes that
// these requests do not name. At Factor times the size, a request may cost Limit times as much, unless its row gives a
// reason. TestRequestsCostWhatTheyAskFor compares counts. A scan in memory shows in no count, so the measurement
// `growth` of tests/bench compares CPU time.
package growth

import (
	"context"
	"fmt"
	"net"
)

// The rule of the table.
const (
	Factor = 100
	Limit  = 2
)

// Properties returns the settings of the two brokers, whose ids must be 1 and 2.
func Properties() map[string]string {
	return map[string]string{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true",
		// All groups share one shard, and all transactions another.
		"offsets.topic.num.partitions":         "1",
		"transaction.state.log.num.partitions": "1",
		// Members send no heartbeats while other requests are measured.
		"group.consumer.session.timeout.ms": "1800000", "group.consumer.max.session.timeout.ms": "1800000",
		"group.share.session.timeout.ms": "1800000", "group.share.max.session.timeout.ms": "1800000",
	}
}

// Cluster is a new cluster with Properties.
type Cluster struct {
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Address string // of broker 1
}

// Cell has the costs of a request, before and after a size has grown.
type Cell[Cost any] struct {
	Request      string
	Small, Large Cost
}

// Meter calls send several times, and returns the cost of one call.
type Meter[Cost any] func(send func() error) (Cost, error)

// Measure fills a cluster, and returns the cells of a column. It leaves out the requests that have a reason to grow.
func Measure[Cost any](ctx context.Context, c Cluster, size Size, meter Meter[Cost]) ([]Cell[Cost], error) {
	w := &workload{ctx: ctx, cluster: c}
	defer w.close()
	if err := w.prepare(); err != nil {
		return nil, fmt.Errorf("before the first request: %w", err)
	}
	var cells []Cell[Cost]
	var senders []func(*workload) error
	for _, r := range requests {
		if r.growsWith[size.Name] == "" {
			cells, senders = append(cells, Cell[Cost]{Request: r.name}), append(senders, r.send)
		}
	}
	have := 0
	for _, n := range []int{size.Small, size.Small * Factor} {
		if err := size.add(w, n-have); err != nil {
			return nil, fmt.Errorf("growing to %d %s: %w", n, size.Name, err)
		}
		have = n
		if err := w.settle(); err != nil {
			return nil, fmt.Errorf("after growing to %d %s: %w", n, size.Name, err)
		}
		for i := range cells {
			send := func() error { return senders[i](w) }
			err := retry(ctx, send) // may load a log or fill a cache
			cost := &cells[i].Large
			if n == size.Small {
				cost = &cells[i].Small
			}
			if err == nil {
				*cost, err = meter(send)
			}
			if err != nil {
				return nil, fmt.Errorf("%s with %d %s: %w", cells[i].Request, n, size.Name, err)
			}
		}
	}
	return cells, nil
}
