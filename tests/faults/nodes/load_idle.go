package nodes

import (
	"context"
	"slices"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startIdle writes to a topic only before the first fault. The position of an idle replica does not show that its disk has
// failed, and it must still leave the ISR: otherwise the next record would wait for it.
func startIdle(r *run) (func() error, error) {
	s, err := r.newStream("idle", r.size[brokers]*r.size[logDirs]*2)
	if err != nil {
		return nil, err
	}
	p := s.newProducer("", load.Idempotent)
	p.connect()
	defer p.cl.Close()
	for partition := range int32(len(s.parts)) {
		p.send(partition, func(_ history.Send, err error) { r.unexpected("the producer of "+s.topic, err) })
	}
	if err := r.retry("the records of "+s.topic, p.cl.Flush); err != nil {
		return nil, err
	}
	honest := r.watch(&progress{name: "the removal of offline replicas from idle ISRs", controller: true})
	r.write(func(ctx context.Context) {
		r.every(ctx, r.timeout/4, func(ctx context.Context) {
			if begun := r.now(); s.onlyOnlineInSync(ctx) {
				honest.mark(begun)
			}
		})
	})
	return nil, nil
}

// onlyOnlineInSync reports whether most brokers say that no ISR of the topic has an offline replica. One broker is not
// enough, because a sick one has old metadata.
func (s *stream) onlyOnlineInSync(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := s.r.size[brokers]
	answers := make(chan bool, n)
	for id := 1; id <= n; id++ {
		go func() {
			topics, err := s.r.metadata(ctx, id, s.topic)
			ok := err == nil
			for _, t := range topics {
				for _, p := range t.Partitions {
					ok = ok && !slices.ContainsFunc(p.ISR, func(id int32) bool { return slices.Contains(p.OfflineReplicas, id) })
				}
			}
			answers <- ok
		}()
	}
	agree := 0
	for range n {
		if <-answers {
			if agree++; agree > n/2 {
				return true
			}
		}
	}
	return false
}
