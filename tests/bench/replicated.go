package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/node"
)

// replicatedMeasurements returns the measurements of three nodes on this machine. Every partition has
// three replicas.
func replicatedMeasurements() []measurement {
	return []measurement{
		{"replicated-produce", false, onCluster(replicatedProduce)},
		{"replicated-latency", false, onCluster(replicatedLatency)},
		{"replicated-topics", true, onCluster(replicatedTopics)},
		{"replicated-kill", true, onCluster(killedNodes)},
		{"replicated-stop", true, onCluster(stoppedNodes)},
		{"replicated-move", false, onCluster(movedPartition)},
	}
}

// produce writes to a new topic.
func (c *cluster) produce(bytes int64) error {
	topic, err := c.topic()
	if err == nil {
		_, err = c.kb("produce", "-t", topic, "-bytes", fmt.Sprint(bytes))
	}
	return err
}

func replicatedLatency(c *cluster) (f figures, err error) {
	for _, duration := range []string{"5s", "10s"} { // the first is a warm-up
		topic, err := c.topic()
		if err != nil {
			return nil, err
		}
		if f, err = c.kb("e2e", "-t", topic, "-rate", "1000", "-d", duration); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func replicatedTopics(c *cluster) (figures, error) {
	c.run++
	return c.kb("topics", "-t", fmt.Sprint("bench-", c.run), "-n", "500", "-partitions", "10")
}

// killedNodes kills a node that is not the active controller, and then the active controller. It
// returns the longest time for which a partition acknowledged nothing.
func killedNodes(c *cluster) (figures, error) {
	out, kills := figures{}, 3
	if c.name() == "apache" {
		kills = 1 // a kill takes longer with Apache Kafka: other nodes take over only after broker.session.timeout.ms
	}
	for range kills {
		for _, active := range []bool{false, true} {
			f, err := c.outage(active, (*node.Server).Kill)
			if err != nil {
				return nil, err
			}
			name := map[bool]string{false: "broker_ms", true: "controller_ms"}[active]
			out[name] = max(out[name], f["longest_gap_ms"])
		}
	}
	return out, nil
}

// stoppedNodes first writes -bytes bytes, which the kernel still has to write to the disk. Then it
// stops nodes cleanly. It returns the longest time for which a record waited for its acknowledgement.
func stoppedNodes(c *cluster) (figures, error) {
	out := figures{}
	for _, active := range []bool{false, true} {
		if err := c.produce(*mib << 20); err != nil {
			return nil, err
		}
		f, err := c.outage(active, func(s *node.Server) error {
			code, err := s.Term(time.Minute)
			if err == nil && code != 0 && code != 143 { // a JVM ends with 128 + SIGTERM
				err = fmt.Errorf("node %d ended with code %d", s.ID(), code)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		out["slowest_ms"] = max(out["slowest_ms"], f["slowest_ack_ms"])
	}
	return out, nil
}

// outage ends a node while records are acknowledged, and starts it again. The parameter active says
// whether this node is the active controller.
func (c *cluster) outage(active bool, end func(*node.Server) error) (figures, error) {
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	leads, err := settled(context.Background(), c.nodes)
	if err != nil {
		return nil, err
	}
	gone := c.nodes[slices.IndexFunc(c.nodes, func(s *node.Server) bool { return (s == leads) == active })]
	rest := slices.DeleteFunc(slices.Clone(c.nodes), func(s *node.Server) bool { return s == gone })
	ready := filepath.Join(gone.Dir(), topic)
	stop := c.background("gap", "-b", c.addresses(), "-t", topic, "-partitions", "6", "-ready", ready)
	if err = awaitGap(ready); err == nil {
		time.Sleep(time.Second)
		err = end(gone)
	}
	if err == nil {
		err = c.await(topic, rest)
	}
	time.Sleep(2 * time.Second) // so that the producer knows the new leaders before the measurement ends
	f, failed := stop()
	fmt.Printf("%-8s node %d ended, active controller: %v, %v\n", c.name(), gone.ID(), active, f)
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	if err := gone.Start(); err != nil {
		return nil, err
	}
	return f, c.await(topic, c.nodes)
}

// awaitGap waits until kbench has created the given file. kbench creates it when every partition has
// acknowledged a record.
func awaitGap(ready string) error {
	for limit := time.Now().Add(clusterLimit); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(ready); err == nil || time.Now().After(limit) {
			return err
		}
	}
}

// replicatedRows are the rows of the report for the measurements of three nodes.
func replicatedRows() []row {
	atMost := func(limit float64) func(_, g, _ float64) bool {
		return func(_, g, _ float64) bool { return g <= limit }
	}
	return []row{
		{"replicated-produce", "cpu_s_per_gib", "three nodes, 3 replicas: produce 1 KiB, acks=all: CPU of all", "s/GiB", 2, "", "≤ 1/5 of Kafka", func(k, g, _ float64) bool { return g <= k/5 }},
		{"replicated-produce", "cpu_s_per_gib", "… against three processes", "s/GiB", 2, "floor_cpu_s_per_gib", "≤ 1.3 × floor", func(_, g, fl float64) bool { return g <= 1.3*fl }},
		{"replicated-produce", "MBps", "… rate with 3 replicas", "MB/s", 0, "", "≥ 3 × Kafka", func(k, g, _ float64) bool { return g >= 3*k }},
		{"replicated-latency", "ack_p50_ms", "3 replicas, 1,000 rec/s: acknowledged, p50", "ms", 2, "", "≤ 1", atMost(1)},
		{"replicated-latency", "ack_p99_ms", "… p99 with 3 replicas", "ms", 2, "", "≤ 10", atMost(10)},
		{"replicated-topics", "ready_s", "3 replicas: 500 topics × 10 partitions with leaders", "s", 2, "", "≤ 0.5", atMost(.5)},
		{"replicated-kill", "broker_ms", "kill -9 of a broker: longest pause of acknowledgements (of 3; Kafka: of 1)", "ms", 0, "", "≤ 500", atMost(500)},
		{"replicated-kill", "controller_ms", "… of the active controller and broker in one", "ms", 0, "", "≤ 1500", atMost(1500)},
		{"replicated-stop", "slowest_ms", "clean stop after much was written: slowest acknowledgement", "ms", 0, "", "≤ 100", atMost(100)},
		{"replicated-move", "ratio", fmt.Sprintf("a partition of %g GB moves at %d MB/s: p99 of acknowledgements ÷ p99 without", float64(*moveMB)/1000, moveMBps), "×", 2, "move_ratio", "≤ 1.1 × floor", func(_, g, fl float64) bool { return g <= 1.1*fl }},
		{"replicated-move", "busy_p99_ms", "… p99 while it moves", "ms", 2, "move_busy_p99_ms", "", nil},
		{"replicated-move", "quiet_p99_ms", "… p99 before and after", "ms", 2, "move_quiet_p99_ms", "", nil},
		{"replicated-move", "beside_copy_p99_ms", "… p99 without a move, while another process copies as much", "ms", 2, "", "", nil},
		{"replicated-move", "move_s", "… the move is complete within", "s", 0, "", "", nil},
	}
}
