package main

import (
	"fmt"
	"os/exec"

	"github.com/gregorbroker/gregor/tests/node"
)

// shareMeasurements returns the measurements of share groups.
func shareMeasurements() []measurement {
	consumers := func(n int) func(b *bench, s *node.Server) (figures, error) {
		return func(b *bench, s *node.Server) (figures, error) {
			const size = 256 << 20 // a million records in all partitions
			return b.shareGroup(s, size, "share", "-clients", fmt.Sprint(n), "-bytes", fmt.Sprint(size), "-size", "256")
		}
	}
	return []measurement{
		{"share", false, consumers(1)},
		{"share-4", false, consumers(4)},
		{"share-1000", false, consumers(1000)},
		{"share-ack", false, func(b *bench, s *node.Server) (figures, error) {
			return b.shareGroup(s, 256<<20, "share-ack", "-d", "5s")
		}},
	}
}

// shareGroup runs a mode of kbench with a new group and a new topic. The topic has size bytes.
func (b *bench) shareGroup(s *node.Server, size int, mode string, args ...string) (figures, error) {
	topic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	if _, err := b.kb(s, "produce", "-t", topic, "-bytes", fmt.Sprint(size), "-size", "256"); err != nil {
		return nil, err
	}
	if err := exec.Command("sync").Run(); err != nil { // otherwise the kernel writes the topic during the measurement
		return nil, err
	}
	return b.kb(s, mode, append([]string{"-t", topic, "-group", topic}, args...)...)
}

// shareRows are the rows of the report for the measurements of share groups.
func shareRows() []row {
	twice := func(k, g, _ float64) bool { return g >= 2*k }
	third := func(k, g, _ float64) bool { return g <= k/3 }
	return []row{
		{"share", "krec_s", "share group, 1 consumer", "krec/s", 0, "", "≥ 2 × Kafka", twice},
		{"share", "cpu_us", "… CPU of a record", "µs", 2, "", "≤ 1/3 of Kafka", third},
		{"share-4", "krec_s", "share group, 4 consumers", "krec/s", 0, "", "≥ 2 × Kafka", twice},
		{"share-4", "cpu_us", "… CPU of a record", "µs", 2, "", "≤ 1/3 of Kafka", third},
		{"share-1000", "krec_s", "share group, 1,000 consumers", "krec/s", 0, "", "", nil},
		{"share-ack", "p99_ms", "an acknowledgement is stored, p99", "ms", 2, "", "≤ 2", func(_, g, _ float64) bool { return g <= 2 }},
	}
}
