package main

import (
	"fmt"
	"os"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// By default gregor syncs each record before it acknowledges it, and Apache Kafka does not. This file has the goals
// and the loads that show what that costs.

// syncedCPU returns the goals for the CPU time of a load that gregor syncs.
func syncedCPU(more ...goal) []goal {
	return append([]goal{atMost(.7).times(kafka), atMost(1.3).times(earlier)}, more...)
}

// syncedRate returns the goals for the rate of such a load. A server that syncs cannot be faster than the disk.
func syncedRate() []goal {
	return []goal{atLeast(1).times(kafka).or(atLeast(.85).times(disk)), atLeast(.7).times(earlier)}
}

// afterSyncs is the goal for a latency that includes some syncs in sequence.
func afterSyncs(n int) goal { return atMost(1).times(earlier).plusSyncs(n) }

// diskRate returns the rate of payload that the disk can take if it stores all replicas.
func diskRate(replicas int) func(*bench) (figures, error) {
	return func(b *bench) (figures, error) {
		return b.exec("disk-rate", "-rf", fmt.Sprint(replicas), "-bytes", fmt.Sprint(*mib<<20/int64(replicas)))
	}
}

// oneSync returns the time of a sync, under the names of the figures that include one.
func oneSync(b *bench) (figures, error) {
	f, err := b.exec("disk-sync", "-n", "1000")
	return figures{"p50_ms": f["p50_ms"], "ack_p50_ms": f["p50_ms"], "ack_p99_ms": f["p99_ms"]}, err
}

// wideTopic serves all rounds of a stage, because Apache Kafka needs long to create and to delete it.
const wideTopic, widePartitions = "wide", "1000"

// wideFlags describes the producers of small-batches on wideTopic.
func wideFlags() []string {
	return append(smallBatchFlags(), "-t", wideTopic, "-partitions", widePartitions)
}

// kbenchRunner runs a mode of kbench against some servers.
type kbenchRunner func(mode string, args ...string) (figures, error)

func (b *bench) against(s *node.Server) kbenchRunner {
	return func(mode string, args ...string) (figures, error) { return b.kb(s, mode, args...) }
}

// prepareWideTopic creates the topic with a record in each partition, unless the node has it.
func prepareWideTopic(s *node.Server, kb kbenchRunner) error {
	if _, err := os.Stat(s.LogDir() + "/" + wideTopic + "-0"); err == nil {
		return nil
	}
	if _, err := kb("create", wideFlags()...); err != nil {
		return err
	}
	_, err := kb("touch", "-t", wideTopic)
	return err
}

func wideBatches(b *bench, s *node.Server) (figures, error) {
	if err := prepareWideTopic(s, b.against(s)); err != nil {
		return nil, err
	}
	return b.kb(s, "flood", wideFlags()...)
}

func wideEndToEnd(b *bench, s *node.Server) (figures, error) {
	if err := prepareWideTopic(s, b.against(s)); err != nil {
		return nil, err
	}
	return b.endToEndIn(s, wideTopic)
}

func replicatedWideBatches(c *cluster) (figures, error) {
	if err := prepareWideTopic(c.nodes[0], c.kb); err != nil {
		return nil, err
	}
	if err := c.await(wideTopic, c.nodes); err != nil {
		return nil, err
	}
	return c.kb("flood", wideFlags()...)
}

// samePromise lets Apache Kafka sync each batch too. gregor keeps its defaults.
func samePromise(c *cluster) (figures, error) {
	flags := []string{"-partitions", "24", "-clients", "20", "-batch", "4096", "-size", "190", "-per-request", "8", "-warm", "0s", "-d", "3s", "-bytes", payload()}
	if c.name() == kafka {
		flags = append(flags, "-config", "flush.messages=1")
	}
	topic, err := c.topic(flags...)
	if err != nil {
		return nil, err
	}
	return c.kb("flood", append(flags, "-t", topic)...)
}
