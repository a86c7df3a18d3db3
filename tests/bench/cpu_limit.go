package main

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

func ofLimitedProduction() measurement {
	// Three JVMs cannot carry the load within this limit.
	return measurement{name: "production-limited", subject: production, run: limitedProduction, kafka: noRound,
		rows: []row{
			shows("ack_p50_ms", "the same nodes with 300 millicores each, beside compaction: acknowledged, p50", "ms"),
			shows("ack_p99_ms", "… p99", "ms"),
			shows("cpu_pct", "… CPU, of one core", "%"),
			shows("compaction_s", "… the compaction takes", "s"),
		}}
}

// limitedProduction is the measurement production in small containers, while each node compacts the same partition.
func limitedProduction(b *bench, sw node.Software) (figures, error) {
	const topic = "compacted"
	// The clients log in for about 2 s, and warm up for 8 s. An earlier compaction would escape the measurement.
	const untilMeasured = 11 * time.Second
	dir := filepath.Join(b.root, ".cache", "bench-certificates")
	settings, err := securedSettings(dir)
	if err == nil {
		sw, err = sw.Limited(node.Limits{Millicores: 2000}) // for the preparation
	}
	if err != nil {
		return nil, err
	}
	settings["log.cleaner.backoff.ms"] = "200"
	c := &cluster{bench: b, settings: settings, links: links{roundTrip: 2 * time.Millisecond, certificates: dir}}
	defer c.close()
	if err := c.start(sw); err != nil {
		return nil, err
	}
	if err := errors.Join(c.prepareProduction(), c.fillCompacted(topic)); err != nil {
		return nil, err
	}
	for _, s := range c.nodes {
		if err := s.ChangeLimits(node.Limits{Millicores: 300}); err != nil {
			return nil, err
		}
	}
	var compaction figures
	cleaned := make(chan error)
	time.AfterFunc(untilMeasured, func() {
		var err error
		compaction, err = (&lab{b, c.nodes[0], c.cl}).clean(topic)
		cleaned <- err
	})
	f, err := withFranzGo(c)
	if err = errors.Join(err, <-cleaned); err != nil {
		return nil, err
	}
	f["compaction_s"] = compaction["s"]
	return f, nil
}

// fillCompacted creates a partition on all nodes with the records of backlog-compaction, which lab.clean then compacts.
func (c *cluster) fillCompacted(topic string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes.Addrs()...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	l := &lab{c.bench, c.nodes[0], cl}
	replicas := []int32{int32(c.nodes[0].ID()), int32(c.nodes[1].ID()), int32(c.nodes[2].ID())}
	if err := errors.Join(c.place(topic, replicas...), c.await(topic, c.nodes)); err != nil {
		return err
	}
	if err := errors.Join(l.set(topic, lag, frozen), l.set(topic, "cleanup.policy", "compact")); err != nil {
		return err
	}
	return l.writeSealedKeys(ctx, topic)
}
