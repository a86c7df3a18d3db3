package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/node"
)

// manyTopics is the beginning of the names of the 1,500 topics that fill has created.
const manyTopics = "many"

// fill creates 15,000 partitions with three replicas, and writes a record to each.
func (c *cluster) fill() error {
	if _, err := c.kb("topics", "-t", manyTopics, "-n", "1500", "-partitions", "10"); err != nil {
		return err
	}
	if _, err := c.kb("touch", "-t", manyTopics); err != nil {
		return err
	}
	return c.rest()
}

// rest waits until all partitions have three replicas in sync and their preferred leader, and the disk has their files.
func (c *cluster) rest() error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	for ; ; time.Sleep(time.Second) {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.cl)
		if ctx.Err() != nil {
			return fmt.Errorf("not all partitions are in sync under their preferred leader: %w", errors.Join(err, ctx.Err()))
		}
		if err != nil {
			continue
		}
		inSync, preferred := true, true
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				inSync, preferred = inSync && len(p.ISR) == len(p.Replicas), preferred && p.Leader == p.Replicas[0]
			}
		}
		if inSync && preferred {
			return exec.Command("sync").Run()
		}
		if inSync {
			_, _ = kadm.NewClient(c.cl).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil) // the next pass shows the result
		}
	}
}

// idleWithManyPartitions measures the CPU time of nodes whose only work is 100 records/s to 6 of their partitions.
func idleWithManyPartitions(c *cluster) (figures, error) {
	if err := c.fill(); err != nil {
		return nil, err
	}
	args := []string{"-t", manyTopics, "-n", "6", "-rate", "100", "-size", "200"}
	if _, err := c.kb("steady", append(args, "-d", "5s")...); err != nil { // the work that the first writes have left ends meanwhile
		return nil, err
	}
	return c.kb("steady", append(args, "-d", "10s")...)
}

// killWithManyPartitions kills a node that is not the active controller, and then the active controller.
func killWithManyPartitions(c *cluster) (figures, error) {
	if err := c.fill(); err != nil {
		return nil, err
	}
	gone, broker, err := c.killLeader(false)
	if err != nil || c.name() == "apache" { // Apache Kafka needs minutes to recover 15,000 logs
		return figures{"broker_ms": broker}, err
	}
	if err := gone.Start(); err != nil {
		return nil, err
	}
	if err := c.rest(); err != nil {
		return nil, err
	}
	_, controller, err := c.killLeader(true)
	return figures{"broker_ms": broker, "controller_ms": controller}, err
}

// killLeader kills a node while producers write to 30 partitions that it leads, and returns their longest pause in ms.
// The parameter active says whether this node is the active controller.
func (c *cluster) killLeader(active bool) (gone *node.Server, pause float64, err error) {
	leads, err := settled(context.Background(), c.nodes)
	if err != nil {
		return nil, 0, err
	}
	gone = c.nodes[slices.IndexFunc(c.nodes, func(s *node.Server) bool { return (s == leads) == active })]
	rest := &cluster{bench: c.bench, nodes: slices.DeleteFunc(slices.Clone(c.nodes), func(s *node.Server) bool { return s == gone })}
	ready, killed := filepath.Join(gone.Dir(), "ready"), make(chan error, 1)
	go func() {
		err := awaitGap(ready)
		if err == nil {
			time.Sleep(500 * time.Millisecond)
			err = errors.Join(gone.Kill(), os.Remove(ready))
		}
		killed <- err
	}()
	f, err := rest.kb("steady", "-t", manyTopics, "-leader", fmt.Sprint(gone.ID()), "-n", "30", "-rate", "600", "-size", "200", "-d", "2m", "-ready", ready)
	if err != nil {
		return nil, 0, err
	}
	fmt.Printf("%-8s node %d killed, active controller: %v, %v\n", c.name(), gone.ID(), active, f)
	return gone, f["longest_pause_ms"], <-killed
}
