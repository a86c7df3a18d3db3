package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// clusterLimit is the time that a cluster may take to reach a state. Three JVMs start slowly on
// two cores.
const clusterLimit = 3 * time.Minute

// cluster is three nodes that are broker and controller in one.
type cluster struct {
	*bench
	nodes     node.Cluster
	cl        *kgo.Client
	settings  map[string]string // additional properties of the nodes
	filled    bool              // it has, or is getting, the topics of fill
	written   time.Time         // when fill had written to them
	zoned     bool              // each node is in its own rack
	restarted bool              // a node has started since the warm-up

	links
	network *node.Network // nil for loopback
	proxies []*loopback.Relay
	secured []string // the addresses for clients that log in
	volumes []*volume
}

// onNewCluster returns a measurement on a cluster that has done nothing before.
func onNewCluster(settings map[string]string, measure func(*cluster) (figures, error)) func(*bench, node.Software) (figures, error) {
	return func(b *bench, sw node.Software) (figures, error) {
		c := &cluster{bench: b, settings: settings}
		defer c.close()
		if err := c.start(sw); err != nil {
			return nil, err
		}
		return measure(c)
	}
}

func (c *cluster) start(sw node.Software) (err error) {
	sw.Ready = clusterLimit
	settings := map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2",
		"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2"}
	maps.Copy(settings, c.settings)
	places, software := node.Combined(3), []node.Software{sw, sw, sw}
	if c.network != nil {
		for i := range places {
			places[i].Host, software[i] = c.network.Host(i), c.network.Inside(i, sw)
		}
	}
	if _, err := c.nodes.Format(places, settings, software...); err != nil {
		return err
	}
	addListeners := c.delayLinks
	if c.logins {
		addListeners = c.addLoginListener
	}
	for _, s := range c.nodes {
		overrides, err := addListeners(s)
		if err != nil {
			return err
		}
		s.Override(overrides...)
		if c.zoned {
			s.Override("broker.rack=" + zoneOf(s.ID()))
		}
		if c.disks == ownVolumes {
			v, err := c.moveToVolume(s)
			if err != nil {
				return err
			}
			c.volumes = append(c.volumes, v)
		}
	}
	if err := c.nodes.Start(); err != nil {
		return err
	}
	c.cl, err = kgo.NewClient(kgo.SeedBrokers(c.nodes.Addrs()...), kgo.MetadataMinAge(10*time.Millisecond))
	return err
}

func (c *cluster) close() {
	if c.cl != nil {
		c.cl.Close()
	}
	for _, s := range c.nodes {
		_ = s.Kill() // it fails if the node does not run
	}
	for _, v := range c.volumes {
		v.close()
	}
	c.nodes.Close()
	for _, p := range c.proxies {
		p.Close()
	}
}

func (c *cluster) name() string { return c.nodes[0].Name() }

func (c *cluster) addresses() string { return strings.Join(c.nodes.Addrs(), ",") }

// kb runs a mode of kbench with all nodes. kbench adds up the CPU time and the memory of the nodes.
func (c *cluster) kb(mode string, args ...string) (figures, error) {
	var pids []string
	for _, s := range c.nodes {
		pids = append(pids, fmt.Sprint(s.PID()))
	}
	if mode == "produce" || mode == "flood" {
		touchMemoryForPayload(3)
	}
	args = append(c.profileFlags(mode, c.nodes...), args...)
	return c.exec(mode, append([]string{"-b", c.addresses(), "-pid", strings.Join(pids, ","), "-rf", "3"}, args...)...)
}

// topic creates a topic, by default of 6 partitions, with three replicas each. It waits until all replicas are in
// sync.
func (c *cluster) topic(args ...string) (string, error) {
	c.run++
	name := fmt.Sprint(roundTopics, c.run)
	if _, err := c.kb("create", append([]string{"-t", name}, args...)...); err != nil {
		return "", err
	}
	return name, c.await(name, c.nodes)
}

// place creates a topic with one partition on the given nodes. The first node is the leader.
func (c *cluster) place(topic string, on ...int32) error { return c.placePartitions(topic, 1, on) }

// placePartitions is like place, for any number of partitions.
func (c *cluster) placePartitions(topic string, partitions int, on []int32) error {
	return c.placeEach(topic, partitions, func(int32) []int32 { return on })
}

// placeEach is like placePartitions, with other nodes for each partition.
func (c *cluster) placeEach(topic string, partitions int, on func(partition int32) []int32) error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, -1, -1
	for p := range int32(partitions) {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: on(p)})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 30_000, append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.cl)
	if err == nil && resp.Topics[0].ErrorCode != 0 {
		err = fmt.Errorf("create %s: error %d", topic, resp.Topics[0].ErrorCode)
	}
	return err
}

// await waits until the in-sync replicas of every partition are on exactly the given nodes, and one of
// these nodes is the leader.
func (c *cluster) await(topic string, on []*node.Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	var want []int32
	for _, s := range on {
		want = append(want, int32(s.ID()))
	}
	slices.Sort(want)
	for {
		topics, err := kadm.NewClient(c.cl).ListTopics(ctx, topic)
		settled := err == nil && len(topics[topic].Partitions) > 0
		for _, p := range topics[topic].Partitions {
			isr := slices.Sorted(slices.Values(p.ISR))
			settled = settled && slices.Equal(isr, want) && slices.Contains(want, p.Leader)
		}
		if settled {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the replicas of %s are not in sync on %v: %v, %w", topic, want, topics[topic].Partitions, errors.Join(err, ctx.Err()))
		case <-time.After(20 * time.Millisecond):
		}
	}
}
