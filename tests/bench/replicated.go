package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// largeBatchFlags describes one producer of batches of 1 MB.
func largeBatchFlags() []string {
	return []string{"-batch", "1000000", "-per-request", "2", "-warm", "500ms", "-d", "5s", "-bytes", payload()}
}

func replicatedProduce(c *cluster) (figures, error) {
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	return c.kb("flood", append(largeBatchFlags(), "-t", topic)...)
}

// produce writes to a new topic.
func (c *cluster) produce(bytes int64) error {
	topic, err := c.topic()
	if err == nil {
		_, err = c.kb("produce", "-t", topic, "-bytes", fmt.Sprint(bytes))
	}
	return err
}

func replicatedLatency(rate int) func(*cluster) (figures, error) {
	return func(c *cluster) (figures, error) {
		topic, err := c.topic()
		if err != nil {
			return nil, err
		}
		// franz-go waits for the first answer of each partition before it sends more, so the warm-up must reach all of them.
		d := max(5*time.Second, 500*c.roundTrip)
		f, err := c.kb("e2e", "-t", topic, "-rate", fmt.Sprint(rate), "-d", d.String())
		return checkQueue(f, c.roundTrip), err
	}
}

func replicatedTopics(c *cluster) (figures, error) {
	c.run++
	return c.kb("topics", "-t", fmt.Sprint(roundTopics, c.run), "-n", "500", "-partitions", "10")
}

// killedNodes kills a node that is not the active controller, and then the active controller. It
// returns the longest time for which a partition acknowledged nothing.
func killedNodes(c *cluster) (figures, error) {
	broker, err := c.outage(false, (*node.Server).Kill)
	if err != nil {
		return nil, err
	}
	active, err := c.outage(true, (*node.Server).Kill)
	return figures{"broker_ms": broker["longest_gap_ms"], "controller_ms": active["longest_gap_ms"]}, err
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
