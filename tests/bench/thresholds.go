package main

import (
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// threshold is a row of docs/internals/thresholds.md, with a load on each side of it.
type threshold struct {
	name, what    string
	below, beyond int
	figure        string // the CPU time of a byte or a request
	load          func(b *bench, s *node.Server, n int) (figures, error)
}

func thresholds() []threshold {
	const perByte = "cpu_s_per_gib"
	all := []threshold{
		{"read_buffer", "requests of 4 KiB", 3900, 4300, perByte, produceBatchesOf("none", 100)},
		{"request_pools", "requests of 8 MiB", 8.2e6, 8.6e6, perByte, produceBatchesOf("none", 1000)},
		{"topics", "256 topics of a connection", 250, 270, perByte, produceToTopics},
		{"shared_read", "4 KiB for many consumers", 3900, 4200, "delivery_us", deliverRecordsOf},
		{"copy", "16 KiB of a partition in a response", 16_000, 17_000, perByte, fetchPiecesOf},
		{"sendfile", "1 MiB of a partition in a response", 1.03e6, 1.07e6, perByte, fetchPiecesOf},
		{"watch", "16 partitions in a fetch session", 16, 17, "fetch_us", pollPartitions},
		{"sessions", "1,000 fetch sessions", 950, 1100, "fetch_us", pollWithConsumers},
	}
	for _, codec := range []string{"gzip", "snappy", "lz4", "zstd"} {
		all = append(all, threshold{codec, "4 MiB after " + codec, 4.1e6, 4.3e6, perByte, produceBatchesOf(codec, 200)})
	}
	return all
}

func ofThresholds() measurement {
	m := measurement{name: "thresholds", run: onNode(crossThresholds), kafka: noRound, byName: true}
	for _, t := range thresholds() {
		m.rows = append(m.rows, shows(t.name, t.what+": CPU just beyond ÷ just below", "×", atMost(1.5)))
	}
	return m
}

// crossThresholds compares the cheapest of some turns, because other work only adds CPU time.
func crossThresholds(b *bench, s *node.Server) (figures, error) {
	const turns = 2
	ratios := figures{}
	for _, t := range thresholds() {
		least := map[int]float64{t.below: math.Inf(1), t.beyond: math.Inf(1)}
		for range turns {
			for _, n := range []int{t.below, t.beyond} {
				f, err := t.load(b, s, n)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", t.what, err)
				}
				least[n] = min(least[n], f[t.figure])
			}
		}
		ratios[t.name] = least[t.beyond] / least[t.below]
		if err := tidy(s); err != nil {
			return nil, err
		}
	}
	return ratios, nil
}

func produceBatchesOf(codec string, recordBytes int) func(*bench, *node.Server, int) (figures, error) {
	return func(b *bench, s *node.Server, batchBytes int) (figures, error) {
		return largeBatches(codec, recordBytes, batchBytes)(b, s)
	}
}

func produceToTopics(b *bench, s *node.Server, n int) (figures, error) {
	b.run++
	prefix := fmt.Sprint(roundTopics, b.run)
	if _, err := b.kb(s, "topics", "-t", prefix, "-n", fmt.Sprint(n), "-partitions", "1"); err != nil {
		return nil, err
	}
	return b.kb(s, "flood", "-t", prefix, "-size", "100", "-batch", "1000", "-per-request", "16",
		"-warm", "0s", "-d", "1s")
}

func deliverRecordsOf(b *bench, s *node.Server, size int) (figures, error) {
	return b.onTopic(s, "fan-out", "-n", "200", "-rate", "20", "-size", fmt.Sprint(size), "-warm", "200ms", "-d", "1s")
}

func fetchPiecesOf(b *bench, s *node.Server, size int) (figures, error) {
	topic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	_, err = b.kb(s, "flood", "-t", topic, "-size", "100", "-batch", "1000", "-per-request", "6",
		"-warm", "0s", "-bytes", "30000000")
	if err != nil {
		return nil, err
	}
	return b.kb(s, "fetch", "-t", topic, "-n", "10", "-partition-bytes", fmt.Sprint(size))
}

func pollPartitions(b *bench, s *node.Server, n int) (figures, error) {
	topic, err := b.newTopic(s, "-partitions", fmt.Sprint(n))
	if err != nil {
		return nil, err
	}
	return b.kb(s, "sessions", "-t", topic, "-n", "500", "-per-request", fmt.Sprint(n), "-warm", "1s", "-d", "1s")
}

func pollWithConsumers(b *bench, s *node.Server, n int) (figures, error) {
	return b.onTopic(s, "sessions", "-n", fmt.Sprint(n), "-warm", "1s", "-d", "1s")
}
