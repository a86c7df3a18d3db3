package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func payload() string { return fmt.Sprint(*mib << 20) }

// produce writes with franz-go. The payload is divided by the first parameter.
func produce(divisor int64, args ...string) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		return b.onTopic(s, "produce", append(args, "-bytes", fmt.Sprint(*mib<<20/divisor))...)
	}
}

// transferFloor is the floor of produce and of consume.
func transferFloor(b *bench) (figures, error) {
	touchMemoryForPayload(1)
	return b.exec("floor", "-bytes", payload())
}

// consume reads a topic that is in the page cache and on the disk.
func consume(b *bench, s *node.Server) (figures, error) {
	topic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	if _, err := b.kb(s, "produce", "-t", topic, "-bytes", payload()); err != nil {
		return nil, err
	}
	if err := exec.Command("sync").Run(); err != nil {
		return nil, err
	}
	f, err := b.kb(s, "fetch", "-t", topic, "-n", "3")
	if err != nil {
		return nil, err
	}
	franz, err := b.kb(s, "consume", "-t", topic, "-bytes", payload(), "-partition-bytes", "1048576")
	if err != nil {
		return nil, err
	}
	f["franz_cpu"] = franz["cpu_s_per_gib"]
	python, err := b.consumeWithPython(s, topic, *mib<<20)
	f["librdkafka_cpu"] = python["cpu_s_per_gib"]
	return f, err
}

// consumeWithPython reads with librdkafka.
func (b *bench) consumeWithPython(s *node.Server, topic string, bytes int64) (figures, error) {
	python, err := clients.PythonInterpreter(filepath.Join(b.root, ".cache"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	script := filepath.Join(b.root, "tests", "bench", "consume.py")
	return serverCPUOf(exec.CommandContext(ctx, python, script, s.Addr(), topic, fmt.Sprint(bytes)), s, bytes)
}

// serverCPUOf runs a consumer. The rate includes its start.
func serverCPUOf(consumer *exec.Cmd, s *node.Server, bytes int64) (figures, error) {
	began, before := time.Now(), cpuSeconds(s.PID())
	if out, err := consumer.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%v: %w: %s", consumer, err, out)
	}
	return figures{"cpu_s_per_gib": (cpuSeconds(s.PID()) - before) * (1 << 30) / float64(bytes), "MBps": float64(bytes) / 1e6 / time.Since(began).Seconds()}, nil
}

func consumeWithMinBytes(b *bench, s *node.Server) (figures, error) {
	size := fmt.Sprint(*mib << 20 / 4)
	topic, err := b.newTopic(s, "-partitions", "1")
	if err != nil {
		return nil, err
	}
	if _, err := b.kb(s, "produce", "-t", topic, "-bytes", size); err != nil {
		return nil, err
	}
	return b.kb(s, "consume", "-t", topic, "-bytes", size, "-fetch-min-bytes", "1048576", "-partition-bytes", "1048576")
}

// smallBatchFlags describes many producers of small batches.
func smallBatchFlags() []string {
	return []string{"-partitions", "2000", "-clients", "50", "-batch", "4096", "-size", "190", "-per-request", "16", "-warm", "0s", "-d", "4s", "-bytes", payload()}
}

// smallBatches uses one topic in all rounds, because Apache Kafka needs long to create and to delete it.
func smallBatches(mode string) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		args := append(smallBatchFlags(), "-t", "small")
		if _, err := os.Stat(s.LogDir() + "/small-0"); err != nil {
			if _, err := b.kb(s, "create", args...); err != nil {
				return nil, err
			}
		}
		if mode == "batches" { // flood ends its warm-up by itself, when each client has written to each partition
			args = append(args, "-rate", "0", "-n", "0", "-warm", "4s")
		}
		return b.kb(s, mode, args...)
	}
}

// floodFloor returns the floor for the flags of kbench's mode flood.
func floodFloor(replicas int64, flags []string) func(*bench) (figures, error) {
	return func(b *bench) (figures, error) {
		touchMemoryForPayload(replicas)
		return b.exec("flood-floor", slices.Concat(flags, []string{"-rf", fmt.Sprint(replicas)})...)
	}
}

// codecFlags describes batches of 64 KiB before compression, which is about a Java producer's batch.size afterwards.
func codecFlags(codec string) []string {
	return []string{"-compression", codec, "-size", "200", "-batch", "65536", "-clients", "4", "-per-request", "6", "-warm", "200ms", "-d", "1500ms", "-bytes", payload()}
}

func compressed(codec string) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) { return b.onTopic(s, "flood", codecFlags(codec)...) }
}

func endToEnd(b *bench, s *node.Server) (figures, error) {
	topic, err := b.newTopic(s, "-partitions", "1")
	if err != nil {
		return nil, err
	}
	return b.endToEndIn(s, topic)
}

func (b *bench) endToEndIn(s *node.Server, topic string) (figures, error) {
	f, err := b.kb(s, "e2e", "-t", topic, "-rate", "2000", "-d", "5s")
	return checkQueue(f, 0), err
}

// checkQueue marks the figures of a fixed rate as overloaded if most records have waited in a queue.
func checkQueue(f figures, roundTrip time.Duration) figures {
	if f != nil {
		f[overloaded] = max(0, f["ack_p50_ms"]-float64(20+2*roundTrip.Milliseconds()))
	}
	return f
}

const fanOutRate = 4 // records per second

func fanOutFlags() []string {
	return []string{"-n", "2000", "-rate", fmt.Sprint(fanOutRate), "-size", "200", "-warm", "1s", "-d", "8s"}
}

func fanOutFloor(b *bench) (figures, error) { return b.exec("fan-out-floor", fanOutFlags()...) }

func fanOut(b *bench, s *node.Server) (figures, error) {
	topic, err := b.newTopic(s, "-partitions", "1")
	if err != nil {
		return nil, err
	}
	f, err := b.kb(s, "fan-out", append(fanOutFlags(), "-t", topic)...)
	if err == nil { // a server that is late delivers several records at once, or acknowledges a record after the next is sent
		f[overloaded] = max(0, f["records_per_delivery"]-1.25, f["ack_p50_ms"]-1000/fanOutRate)
	}
	return f, err
}

func createTopics(b *bench, s *node.Server) (figures, error) {
	return b.kb(s, "topics", "-t", "new", "-n", "500", "-partitions", "10")
}

func idleConnections(b *bench, s *node.Server) (figures, error) {
	return b.kb(s, "idle", "-n", "10000", "-d", "1s")
}

// start measures a new node: the time to format its folder, the time from exec to the first answer, and its memory
// some seconds later.
func start(b *bench, sw node.Software) (figures, error) {
	begin := time.Now()
	s, err := node.New(sw, nil)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	formatted := time.Now()
	if err := s.Start(); err != nil {
		return nil, err
	}
	f := figures{"format_ms": formatted.Sub(begin).Seconds() * 1e3, "ready_ms": time.Since(formatted).Seconds() * 1e3}
	time.Sleep(2 * time.Second)
	f["idle_mib"], f["program_mb"] = rss(s.PID()), folderMB(b.gregor)
	if sw.Name == kafka {
		f["program_mb"] = folderMB(b.home.Libs())
	}
	return f, nil
}
