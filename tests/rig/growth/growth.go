// Package growth has the table with which tests find requests that get more expensive when a broker holds more.
//
// Its rows are Requests: those that applications, followers and lag monitors send all day. Its columns are Sizes that
// these requests do not name. At Factor times the size, a request may cost Limit times as much, unless its row gives a
// reason. TestRequestsCostWhatTheyAskFor compares counts. A scan in memory shows in no count, so the measurement
// `growth` of tests/bench compares CPU time.
package growth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"
)

// The rule of the table.
const (
	Factor = 100
	Limit  = 2
)

// sessionSlots is the large number of fetch sessions, which fills the cache. A scan of the default number takes less
// time than a request's system calls.
const sessionSlots = 10_000

// Properties returns the settings of the two brokers, whose ids must be 1 and 2.
func Properties() map[string]string {
	return map[string]string{
		"authorizer.class.name":                     "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found":            "true",
		"max.incremental.fetch.session.cache.slots": fmt.Sprint(sessionSlots),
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

// Cell has the costs of a request at the small and at the large size.
type Cell[Cost any] struct {
	Request      string
	Small, Large Cost
	Limit        int // for Large ÷ Small
}

// Meter calls each function several times, and returns the cost of one call. Each function sends a request.
type Meter[Cost any] func(small, large func() error) (ofSmall, ofLarge Cost, err error)

// Measure fills two clusters, and returns the cells of a column. It leaves out requests that may grow without limit.
// With two clusters, a Meter can alternate between the sizes while the speed of the machine drifts.
func Measure[Cost any](ctx context.Context, small, large Cluster, size Size, meter Meter[Cost]) ([]Cell[Cost], error) {
	few, many := &workload{ctx: ctx, cluster: small}, &workload{ctx: ctx, cluster: large}
	defer few.close()
	defer many.close()
	var filling errgroup.Group
	filling.Go(func() error { return few.grow(size, size.Small) })
	filling.Go(func() error { return many.grow(size, size.Small*Factor) })
	if err := filling.Wait(); err != nil {
		return nil, err
	}
	var cells []Cell[Cost]
	for _, r := range requests {
		exception := r.growsWith[size.Name]
		if exception.reason != "" && exception.limit == 0 {
			continue
		}
		toSmall, toLarge := func() error { return r.send(few) }, func() error { return r.send(many) }
		cell := Cell[Cost]{Request: r.name, Limit: cmp.Or(exception.limit, Limit)}
		err := errors.Join(retry(ctx, toSmall), retry(ctx, toLarge)) // the first request may fill a cache
		if err == nil {
			cell.Small, cell.Large, err = meter(toSmall, toLarge)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

func (w *workload) grow(size Size, n int) error {
	err := w.prepare()
	if err == nil {
		err = size.add(w, n)
	}
	if err == nil {
		err = w.settle()
	}
	if err != nil {
		return fmt.Errorf("adding %d %s: %w", n, size.Name, err)
	}
	return nil
}
