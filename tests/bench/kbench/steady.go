package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

const (
	// steadyBackoff is the pause after a failed request. It does not grow, so that a pause of acknowledgements is the server's.
	steadyBackoff = 25 * time.Millisecond
	// afterMove is the time for which a producer goes on after its partition has a new leader.
	afterMove = 2 * time.Second
)

// steady is a mode of kbench: -n producers send -rate records/s in total, with acks=all. Each has one partition, and
// waits for each acknowledgement. The partitions are spread over the topics of -t. The producers run for the time -d.
//
// With -leader, all partitions are led by this node, which the caller kills when the file -ready exists. The producers
// then run until each has written to a new leader. They ask the first broker of -b for it.
func steady(ctx context.Context, o options) error {
	var all []led
	err := retry(ctx, func() (err error) {
		all, err = o.leaders()
		return err
	})
	if o.leader >= 0 {
		all = slices.DeleteFunc(all, func(p led) bool { return int(p.leader) != o.leader })
	}
	if err != nil || len(all) < o.n {
		return errors.Join(err, fmt.Errorf("%d partitions are too few for %d producers", len(all), o.n))
	}
	producers := make([]*steadyProducer, o.n)
	for i := range producers {
		p := &steadyProducer{led: all[i*(len(all)-1)/max(1, o.n-1)], record: batchOf(nil, values(o.size)[0])}
		if p.metadata, err = dialWire(o.firstBroker(), ""); err != nil {
			return err
		}
		if err := retry(ctx, p.send); err != nil {
			return err
		}
		producers[i] = p
	}
	every := time.Second * time.Duration(o.n) / time.Duration(o.rate)
	u, err := o.measure(func() error {
		if o.ready != "" {
			if err := os.WriteFile(o.ready, nil, 0o600); err != nil {
				return err
			}
		}
		return together(o.n, func(i int) error {
			time.Sleep(every * time.Duration(i) / time.Duration(o.n))
			return producers[i].run(ctx, o, every)
		})
	})
	if err != nil {
		return err
	}
	var pauses latencies
	acked := 0
	for _, p := range producers {
		pauses.add(p.longest)
		acked += p.acked
	}
	_, q := pauses.quantiles()
	fmt.Printf("mode=steady rate=%.0f median_pause_ms=%.0f longest_pause_ms=%.0f cpu_pct=%.2f rss_mib=%.0f\n",
		float64(acked)/u.took.Seconds(), q[0], ms(slices.Max(pauses.l)), 100*u.cpu/u.took.Seconds(), rss(o.pid))
	return nil
}

type steadyProducer struct {
	led
	metadata, conn *wire
	record         []byte
	acked          int
	longest        time.Duration // between two acknowledgements
}

func (p *steadyProducer) run(ctx context.Context, o options, every time.Duration) (err error) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	last, moved := time.Now(), false
	for end := last.Add(o.duration); time.Now().Before(end) && ctx.Err() == nil; {
		if err = p.send(); err != nil {
			time.Sleep(steadyBackoff)
			continue
		}
		now := time.Now()
		p.acked, p.longest, last = p.acked+1, max(p.longest, now.Sub(last)), now
		if o.leader >= 0 && int(p.leader) != o.leader && !moved {
			moved, end = true, now.Add(afterMove)
		}
		<-tick.C
	}
	if o.leader >= 0 && !moved {
		err = errors.Join(err, fmt.Errorf("%s-%d has no new leader after %v", p.topic, p.partition, o.duration))
	}
	return errors.Join(err, ctx.Err())
}

// send writes one record. After a failure, the next call first looks up the leader.
func (p *steadyProducer) send() error {
	if p.conn == nil {
		all, err := p.metadata.leaders(p.topic)
		if err != nil {
			return err
		}
		p.led = all[p.partition]
		if p.conn, err = dialWire(p.addr, ""); err != nil {
			return err
		}
	}
	r, err := p.conn.do(produceTo([]led{p.led}, func(int) []byte { return p.record }))
	if err == nil {
		err = produceError(r)
	}
	if err != nil {
		err, p.conn = errors.Join(err, p.conn.conn.Close()), nil
	}
	return err
}
