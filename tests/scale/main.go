// Command scale checks that a cluster with many partitions survives restarts and kills of its nodes.
//
//	go run ./tests/scale                     15,000 partitions
//	go run ./tests/scale -partitions 2000    a short run
//
// Three nodes with default timeouts are broker and controller, and each has a replica of every partition. franz-go,
// librdkafka and Kafka's Java client each send small records to all partitions in turn, and read all partitions. The nodes
// are restarted one by one, and then killed one by one. After each fault every ISR must become complete. Every consumer
// must read every record once and in order. The program prints how long the steps took, but judges no times.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

var (
	binary     = flag.String("binary", "", "gregor's binary (default bin/gregor)")
	partitions = flag.Int("partitions", 15_000, "number of partitions, a multiple of 1,000")
	rate       = flag.Int("rate", 500, "records that each producer sends per second")
)

const (
	topicPartitions = 1000
	// stepTimeout ends a run in which something never happens.
	stepTimeout = 10 * time.Minute
)

func main() {
	flag.Parse()
	node.CloseOnInterrupt()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	if *partitions <= 0 || *partitions%topicPartitions != 0 || *rate < ticksPerSecond {
		return fmt.Errorf("-partitions must be a multiple of %d, and -rate at least %d", topicPartitions, ticksPerSecond)
	}
	root, err := node.Root()
	if err != nil {
		return err
	}
	if *binary == "" {
		*binary = filepath.Join(root, "bin", "gregor")
	}
	programs, err := installPrograms(filepath.Join(root, ".cache"))
	if err != nil {
		return err
	}
	c := &cluster{}
	defer func() { c.close(err != nil) }()
	if err := c.start(node.Gregor(*binary)); err != nil {
		return err
	}
	l := newLoad(c.servers.Addrs())
	defer l.close()
	if err := l.start(programs); err != nil {
		return err
	}
	if err := step(l, "first record in every partition", func() error { return l.awaitMore(*partitions) }); err != nil {
		return err
	}
	for _, f := range []fault{{"clean stop", stopCleanly}, {"kill -9", (*node.Server).Kill}} {
		for _, s := range c.servers {
			if err := strike(c, l, s, f); err != nil {
				return err
			}
		}
	}
	sent, err := l.finish()
	if err != nil {
		return err
	}
	if err := c.awaitCompleteISRs(l); err != nil {
		return err
	}
	fmt.Printf("%d records in %d partitions; each of %d consumers has read them once\n", sent, *partitions, len(l.clients))
	return nil
}

// fault is a way to end a node's process.
type fault struct {
	name string
	end  func(*node.Server) error
}

func stopCleanly(s *node.Server) error {
	code, err := s.Term(stepTimeout)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}

// strike ends a node, lets the clients go on without it, starts it, and waits until it is in sync.
func strike(c *cluster, l *load, s *node.Server, f fault) error {
	name := fmt.Sprintf("node %d: ", s.ID())
	if err := step(l, name+f.name, func() error { return f.end(s) }); err != nil {
		return err
	}
	if err := step(l, name+"clients go on without it", func() error { return l.awaitMore(2 * *rate) }); err != nil {
		return err
	}
	return step(l, name+"start and return to all ISRs", func() error {
		if err := s.Start(); err != nil {
			return err
		}
		return c.awaitCompleteISRs(l)
	})
}

// step runs f, and prints how long it took and how long the probe had to wait meanwhile.
func step(l *load, name string, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Printf("%-42s %6.1f s   slowest acknowledgement %5.2f s\n", name, time.Since(began).Seconds(), time.Duration(l.slowest.Swap(0)).Seconds())
	return nil
}

// until repeats a check until it returns nil, a client fails, or stepTimeout has passed.
func until(l *load, period time.Duration, check func() error) error {
	began := time.Now()
	for told := began; ; time.Sleep(period) {
		err := check()
		if failure := l.err(); err == nil || failure != nil {
			return failure
		}
		if time.Since(began) > stepTimeout {
			return fmt.Errorf("not done after %v: %w", stepTimeout, err)
		}
		if time.Since(told) > time.Minute/2 {
			fmt.Println("  waiting:", err)
			told = time.Now()
		}
	}
}
