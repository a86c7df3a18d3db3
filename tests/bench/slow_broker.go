package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A producer writes 2,000 records/s of 1,000 bytes to six partitions. After timeBeforeFault, the node that is the active
// controller becomes slow. Each figure covers the records that were sent within slowWindow.
const timeBeforeFault, recoveryTime, slowWindow = 25 * time.Second, 20 * time.Second, 10 * time.Second

func ofSlowBroker() []measurement {
	rows := func(fault string) []row {
		return []row{
			shows("excess_ms", "20 s after "+fault+": p99 of acks=all − 2 × quiet p99", "ms", atMost(5)),
			shows("quiet_ms", "… quiet p99", "ms"),
			shows("early_ms", "… p99 of the first 10 s", "ms"),
			shows("late_ms", "… p99 after 20 s", "ms"),
		}
	}
	return []measurement{
		{name: "slow-link", run: slowLink, kafka: oneRound, rows: rows("a node's link falls to 200 kbit/s")},
		{name: "slow-disk", run: slowDisk, kafka: oneRound, rows: rows("a node's disk falls to 50 writes/s")},
		{name: "slow-process", run: onNewCluster(nil, slowProcess), kafka: oneRound, rows: rows("a node begins to pause")},
		{name: "slow-process-leave-isr", run: onNewCluster(map[string]string{"gregor.slow.broker.action": "leave-isr"}, slowProcess), kafka: noRound, rows: rows("a node begins to pause, with leave-isr")},
	}
}

// slowProcess lets a node run for 100 ms of every 500.
func slowProcess(c *cluster) (figures, error) {
	return c.besideSlowNode(func(ctx context.Context, s *node.Server) error {
		return s.Throttle(ctx, 400*time.Millisecond, 100*time.Millisecond)
	})
}

// slowDisk lets Apache Kafka flush each batch, because the page cache would hide the disk at this rate.
func slowDisk(b *bench, sw node.Software) (figures, error) {
	sw, err := sw.Limited(node.Limits{WritesPerSecond: 1_000_000})
	if err != nil {
		return nil, err
	}
	limitWrites := func(_ context.Context, s *node.Server) error {
		return s.ChangeLimits(node.Limits{WritesPerSecond: 50})
	}
	measure := func(c *cluster) (figures, error) { return c.besideSlowNode(limitWrites) }
	settings := map[string]string{}
	if sw.Name == kafka {
		settings["log.flush.interval.messages"] = "1"
	}
	return onNewCluster(settings, measure)(b, sw)
}

func slowLink(b *bench, sw node.Software) (figures, error) {
	if missing := node.MissingForNetwork(); missing != "" {
		return nil, errors.New(missing)
	}
	network, err := node.NewNetwork(3)
	if err != nil {
		network.Close() // some of its parts may exist
		return nil, err
	}
	defer network.Close()
	c := &cluster{bench: b, network: network}
	defer c.close()
	if err := c.start(sw); err != nil {
		return nil, err
	}
	return c.besideSlowNode(func(_ context.Context, s *node.Server) error {
		return network.Limit(slices.Index(c.nodes, s), "200kbit")
	})
}

func (c *cluster) besideSlowNode(slow func(context.Context, *node.Server) error) (figures, error) {
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	victim, err := settled(context.Background(), c.nodes)
	if err != nil {
		return nil, err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.nodes.Addrs()...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeBeforeFault+recoveryTime+slowWindow+time.Second)
	defer cancel()
	struck, failed := time.Now().Add(timeBeforeFault), make(chan error, 1)
	time.AfterFunc(timeBeforeFault, func() { failed <- slow(ctx, victim) })
	var writes pacedWrites
	writes.produce(ctx, producer)
	quiet, early, late := writes.p99(struck.Add(-slowWindow-time.Second)), writes.p99(struck), writes.p99(struck.Add(recoveryTime))
	return figures{"excess_ms": late - 2*quiet, "quiet_ms": quiet, "early_ms": early, "late_ms": late}, <-failed
}

// pacedWrites contains the times at which each record was sent and acknowledged.
type pacedWrites struct {
	sent         []time.Time
	acknowledged sync.Map // by the index in sent
}

func (w *pacedWrites) produce(ctx context.Context, producer *kgo.Client) {
	for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
		for range 10 {
			i := len(w.sent)
			w.sent = append(w.sent, time.Now())
			producer.TryProduce(ctx, kgo.SliceRecord(make([]byte, 1000)), func(_ *kgo.Record, err error) {
				if err == nil {
					w.acknowledged.Store(i, time.Now())
				}
			})
		}
	}
}

// p99 returns the figure, in ms, for the window that begins at a time. An unacknowledged record has waited until now.
func (w *pacedWrites) p99(from time.Time) float64 {
	var waits []time.Duration
	for i, sent := range w.sent {
		if sent.After(from) && sent.Sub(from) < slowWindow {
			end, _ := w.acknowledged.LoadOrStore(i, time.Now())
			waits = append(waits, end.(time.Time).Sub(sent))
		}
	}
	if len(waits) == 0 {
		return math.NaN()
	}
	slices.Sort(waits)
	return waits[len(waits)*99/100].Seconds() * 1000
}
