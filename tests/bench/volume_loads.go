package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// ofVolumes returns the measurements in which each node has a simulated cloud volume.
func ofVolumes() []stage {
	// Apache Kafka is left out of the two loads: it does not wait for the volume.
	all := []measurement{
		{name: "volume-production", subject: volumes, run: onSecuredCluster(ownVolumes, productionOnVolumes), kafka: noRound, rows: []row{
			shows("ack_p99_ms", "the load of production on cloud volumes: acknowledged, p99", "ms", atMost(20)),
			shows("ack_p50_ms", "… p50", "ms"),
			shows("written_per_byte", "… bytes that the devices write per byte of records", "×", atMost(2.1)),
			shows("writes_per_s", "… writes of each device", "per second"),
		}},
		{name: "volume-large", subject: volumes, run: largeBatchesOnVolumes, kafka: noRound, rows: []row{
			shows("MBps", "large batches on cloud volumes, three replicas: rate", "MB/s"),
			shows("written_per_byte", "… bytes that the devices write per byte of records", "×", atMost(1.1)),
		}},
		{name: "power-cut", subject: volumes, run: powerCut, kafka: oneRound, rows: []row{
			shows("ready_s", "start after a power cut, 1,000 partitions on a cloud volume: ready", "s", atMost(1).times(earlier).plus(1)),
			shows("served_s", "… the last record of every partition is read", "s", atMost(1).times(earlier).plus(1)),
			shows("lost_pct", "… acknowledged records that are lost", "%", atMost(0)),
		}},
	}
	return []stage{{measurements: all[:1]}, {measurements: all[1:]}} // the cluster of the first must not run beside the others
}

// productionOnVolumes measures for three intervals of the journal's checkpoints.
func productionOnVolumes(c *cluster) (figures, error) {
	return c.countWrites(productionTopic, func() (figures, error) { return c.productionLoad(time.Minute) })
}

// largeBatchesOnVolumes has a new cluster, so that no write of an earlier load counts.
func largeBatchesOnVolumes(b *bench, sw node.Software) (figures, error) {
	c := &cluster{bench: b, links: links{disks: ownVolumes}}
	defer c.close()
	if err := c.start(sw); err != nil {
		return nil, err
	}
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	return c.countWrites(topic, func() (figures, error) {
		return c.kb("flood", append(largeBatchFlags(), "-t", topic, "-bytes", fmt.Sprint(*mib<<20/2))...) // the volumes are in memory
	})
}

// countWrites adds to the figures of a load what the devices have written for it, including its warm-up.
func (c *cluster) countWrites(topic string, load func() (figures, error)) (figures, error) {
	before, err := c.volumeUse(topic)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	f, err := load()
	if err != nil {
		return nil, err
	}
	after, err := c.volumeUse(topic)
	f["written_per_byte"] = (after.written - before.written) / (after.stored - before.stored)
	f["writes_per_s"] = (after.writes - before.writes) / float64(len(c.volumes)) / time.Since(began).Seconds()
	return f, err
}

func (c *cluster) volumeUse(topic string) (u volumeUse, err error) {
	for _, v := range c.volumes {
		err = errors.Join(err, u.add(v, topic))
	}
	return u, err
}

// powerCut cuts the power of a lone node right after a flood of small batches, and measures its next start.
func powerCut(b *bench, sw node.Software) (figures, error) {
	sw.Ready = clusterLimit
	s, err := node.New(sw, nil)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	v, err := b.moveToVolume(s)
	if err != nil {
		return nil, err
	}
	defer v.close()
	defer func() { _ = s.Kill() }() // it fails if the node does not run
	if err := s.Start(); err != nil {
		return nil, err
	}
	// After the sync, each partition has a record to read even if the server loses the flood.
	if err := errors.Join(prepareWideTopic(s, b.against(s)), v.sync()); err != nil {
		return nil, err
	}
	if _, err := b.kb(s, "flood", append(wideFlags(), "-clients", "20", "-bytes", fmt.Sprint(*mib<<20/4))...); err != nil {
		return nil, err
	}
	acknowledged, err := countRecords(s, wideTopic)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(s.Kill(), v.cutPower()); err != nil {
		return nil, err
	}
	f, err := restart(s, wideTopic)
	if err != nil {
		return nil, err
	}
	kept, err := countRecords(s, wideTopic)
	f["lost_pct"] = 100 * (acknowledged - kept) / acknowledged
	return f, err
}

// countRecords returns the sum of a topic's end offsets.
func countRecords(s *node.Server, topic string) (records float64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr()))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	ends.Each(func(end kadm.ListedOffset) { records += float64(end.Offset) })
	return records, errors.Join(err, ends.Error())
}
