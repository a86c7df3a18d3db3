package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const nodes = 3

// probeTopic has one partition per node. Its producer shows whether work on the other partitions delays it.
const probeTopic = "probe"

type cluster struct {
	servers node.Cluster
	client  *kgo.Client
}

// topicNames returns the names of the topics that have the partitions of the load.
func topicNames() (names []string) {
	for i := range *partitions / topicPartitions {
		names = append(names, fmt.Sprint("scale-", i))
	}
	return names
}

// start starts the nodes and creates the topics.
func (c *cluster) start(sw node.Software) (err error) {
	sw.Ready = stepTimeout
	if _, err := c.servers.Format(node.Combined(nodes), map[string]string{"min.insync.replicas": "2"}, sw); err != nil {
		return err
	}
	if err := c.servers.Start(); err != nil {
		return err
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(c.servers.Addrs()...)); err != nil {
		return err
	}
	err = c.createTopic(probeTopic, nodes)
	for _, name := range topicNames() {
		err = errors.Join(err, c.createTopic(name, topicPartitions))
	}
	return err
}

func (c *cluster) createTopic(name string, partitions int32) error {
	_, err := kadm.NewClient(c.client).CreateTopic(context.Background(), partitions, nodes, nil, name)
	if errors.Is(err, kerr.TopicAlreadyExists) { // a request is repeated if the controller changes
		return nil
	}
	return err
}

// awaitCompleteISRs waits until every node reports that all partitions have a leader and all replicas in sync.
func (c *cluster) awaitCompleteISRs(l *load) error {
	return until(l, 250*time.Millisecond, func() error {
		for _, s := range c.servers {
			if err := c.checkISRs(s.ID()); err != nil {
				return fmt.Errorf("node %d: %w", s.ID(), err)
			}
		}
		return nil
	})
}

func (c *cluster) checkISRs(id int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.Broker(id))
	if err != nil {
		return err
	}
	complete := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if !t.IsInternal && p.Leader >= 0 && len(p.ISR) == nodes {
				complete++
			}
		}
	}
	if want := *partitions + nodes; complete != want {
		return fmt.Errorf("%d of %d partitions have a complete ISR", complete, want)
	}
	return nil
}

// close ends the nodes. It removes their folders unless `keep` is set.
func (c *cluster) close(keep bool) {
	if c.client != nil {
		c.client.Close()
	}
	if keep {
		fmt.Println(c.servers.Keep())
	}
	c.servers.Close()
}
