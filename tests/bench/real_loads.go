package main

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/tests/node"
)

var codecs = []string{"gzip", "snappy", "lz4", "zstd"}

// smallBatches measures many producers of small batches. The floor appends the same batches to as many files.
func smallBatches(b *bench, s *node.Server) (figures, error) {
	shape := []string{"-partitions", "2000", "-clients", "50", "-batch", "4096", "-size", "190", "-per-request", "16", "-warm", "0s", "-d", "5s", "-bytes", payload()}
	topic, err := b.newTopic(s, shape...)
	if err != nil {
		return nil, err
	}
	f, err := b.kb(s, "flood", append(shape, "-t", topic)...)
	if err = errors.Join(err, deleteTopic(s, topic)); err != nil || s.Name() == "apache" {
		return f, err
	}
	return f, b.floodFloor(f, 1, shape)
}

func payload() string { return fmt.Sprint(*mib << 20) }

// floodFloor adds the figures of the floor of flood.
func (b *bench) floodFloor(to figures, replicas int64, shape []string) error {
	touchMemoryForPayload(replicas)
	f, err := b.exec("flood-floor", append(shape, "-rf", fmt.Sprint(replicas))...)
	fmt.Printf("%-8s flood %v\n", "floor", f)
	to["floor_cpu_s_per_gib"], to["floor_MBps"] = f["cpu_s_per_gib"], f["MBps"]
	return err
}

// compressed measures batches of 64 KiB before compression, which is about a Java producer's batch.size afterwards.
func compressed(codec string) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		return b.onTopic(s, "flood", "-compression", codec, "-size", "200", "-batch", "65536", "-clients", "4", "-per-request", "6",
			"-warm", "1s", "-d", "2s", "-bytes", payload())
	}
}

func fanOut(b *bench, s *node.Server) (figures, error) {
	topic, err := b.newTopic(s, "-partitions", "1")
	if err != nil {
		return nil, err
	}
	return b.kb(s, "fan-out", "-t", topic, "-n", "2000", "-rate", "5", "-size", "200", "-warm", "2s", "-d", "10s")
}

// replicatedProduce measures large batches. The floor is three processes.
func replicatedProduce(c *cluster) (figures, error) {
	shape := []string{"-batch", "1000000", "-per-request", "2", "-warm", "3s", "-d", "10s", "-bytes", payload()}
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	f, err := c.kb("flood", append(shape, "-t", topic)...)
	if err != nil || c.name() == "apache" {
		return f, err
	}
	return f, c.floodFloor(f, 3, shape)
}

// replicatedFlush measures a topic whose replicas sync each batch before it counts as written.
func replicatedFlush(c *cluster) (figures, error) {
	topic, err := c.topic("-partitions", "24", "-config", "flush.messages=1")
	if err != nil {
		return nil, err
	}
	return c.kb("flood", "-t", topic, "-clients", "20", "-batch", "4096", "-size", "190", "-per-request", "8", "-warm", "1s", "-d", "5s", "-bytes", payload())
}

func realLoadMeasurements() []measurement {
	all := []measurement{{"small-batches", false, smallBatches}}
	for _, codec := range codecs {
		all = append(all, measurement{"codecs-" + codec, false, compressed(codec)})
	}
	return append(all, measurement{"fan-out", false, fanOut}, measurement{"replicated-flush", false, onCluster(replicatedFlush)},
		measurement{"idle-15k", true, onCluster(idleWithManyPartitions)}, measurement{"kill-15k", true, onCluster(killWithManyPartitions)})
}

func realLoadRows() []row {
	atMost := func(limit float64) func(_, g, _ float64) bool {
		return func(_, g, _ float64) bool { return g <= limit }
	}
	ofKafka := func(part float64) func(k, g, _ float64) bool {
		return func(k, g, _ float64) bool { return g <= k*part }
	}
	return []row{
		{"small-batches", "cpu_s_per_gib", "4 KiB batches, 2,000 partitions, 50 clients: CPU", "s/GiB", 2, "floor_cpu_s_per_gib", "≤ 1.3 × floor", func(_, g, fl float64) bool { return g <= 1.3*fl }},
		{"small-batches", "cpu_s_per_gib", "… against Kafka", "s/GiB", 2, "", "≤ 1/6 of Kafka", ofKafka(1. / 6)},
		{"small-batches", "MBps", "… rate", "MB/s", 0, "floor_MBps", "", nil},
		{"codecs-gzip", "cpu_s_per_gib", "200-byte records of JSON, gzip: CPU", "s/GiB", 2, "", "≤ 0.6 of Kafka", ofKafka(.6)},
		{"codecs-snappy", "cpu_s_per_gib", "… snappy", "s/GiB", 2, "", "≤ 1/4 of Kafka", ofKafka(.25)},
		{"codecs-lz4", "cpu_s_per_gib", "… lz4", "s/GiB", 2, "", "≤ 1/4 of Kafka", ofKafka(.25)},
		{"codecs-zstd", "cpu_s_per_gib", "… zstd", "s/GiB", 2, "", "≤ 1/4 of Kafka", ofKafka(.25)},
		{"fan-out", "delivery_us", "2,000 consumers at the end of a partition: CPU of a delivery", "µs", 1, "", "≤ 25", atMost(25)},
		{"fan-out", "ack_p99_ms", "… the producer's acknowledgement, p99", "ms", 2, "", "≤ 10", atMost(10)},
		{"replicated-flush", "MBps", "flush.messages=1, 20 clients, 4 KiB batches, 24 partitions", "MB/s", 1, "", "≥ 15 × Kafka", func(k, g, _ float64) bool { return g >= 15*k }},
		{"idle-15k", "cpu_pct", "15,000 partitions and 100 rec/s: all three nodes, of one core", "%", 1, "", "≤ 5", atMost(5)},
		{"kill-15k", "broker_ms", "15,000 partitions, kill -9 of a broker: longest pause of acknowledgements", "ms", 0, "", "≤ 500", atMost(500)},
		{"kill-15k", "controller_ms", "… of the active controller and broker in one", "ms", 0, "", "≤ 500", atMost(500)},
	}
}
