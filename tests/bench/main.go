// Command bench measures gregor and Apache Kafka in turn on this machine, and replaces the rows of
// these measurements in docs/reference/benchmarks.md. The text around the tables is not changed.
//
//	go run ./tests/bench                       make every measurement, in 3 rounds
//	go run ./tests/bench -only produce,consume make only these measurements, and leave the page as it is
//	go run ./tests/bench -only replicated      make only the measurements whose names begin with "replicated"
//	go run ./tests/bench -bytes 256            write 256 MiB per run instead of the default
//	go run ./tests/bench -partitions 100000    measure only the restart of a node with 100,000 partitions
//	go run ./tests/bench -servers gregor       measure only gregor, without Apache Kafka
//
// Absolute figures differ between machines and between hours, so the report compares ratios within one
// round. In each round Apache Kafka and gregor do the same work in turn, with new topics. For some
// measurements there is also a baseline, called the floor: a process that does only the work that no
// broker can avoid.
//
// If a measurement fails, its row in the report says why, and the exit code is 1. The other
// measurements are still made.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tests/apache"
	"github.com/gregorbroker/gregor/tests/node"
)

var (
	only   = flag.String("only", "", "comma-separated beginnings of names of measurements; the page is then not written")
	which  = flag.String("servers", "apache,gregor", "servers to measure; docs/reference/benchmarks.md is written with both only")
	rounds = flag.Int("rounds", 3, "rounds, of which the median counts")
	mib    = flag.Int64("bytes", 1024, "MiB of payload a throughput run moves")
	binary = flag.String("binary", "", "gregor's binary (default bin/gregor)")
	out    = flag.String("out", "", "write the table to this file, and leave docs/reference/benchmarks.md as it is")
)

func main() {
	flag.Parse()
	node.CloseOnInterrupt()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench holds the data that all measurements use.
type bench struct {
	root, kbench, gregor string
	home                 apache.Home
	software             []node.Software // Apache Kafka, then gregor
	run                  int             // a number that makes the names of new topics unique
	current              string          // the name of the measurement
	profiled             int             // runs of kbench that could save profiles
	unused               map[*node.Server]bool
}

func run() error {
	root, err := node.Root()
	if err != nil {
		return err
	}
	b := &bench{root: root, gregor: *binary}
	if b.gregor == "" {
		b.gregor = filepath.Join(root, "bin", "gregor")
	}
	if *manyPartitions > 0 {
		_, err := partitionsRun(node.Gregor(b.gregor), *manyPartitions)
		return err
	}
	if err := b.findSoftware(); err != nil {
		return err
	}
	b.kbench = filepath.Join(root, ".cache", "kbench")
	if o, err := exec.Command("go", "build", "-o", b.kbench, "./tests/bench/kbench").CombinedOutput(); err != nil {
		return fmt.Errorf("go build kbench: %w\n%s", err, o)
	}
	servers, err := b.formatAll()
	defer func() {
		for _, s := range servers {
			s.Close()
		}
	}()
	if err != nil {
		return err
	}
	results := map[string]*result{}
	for round := range *rounds {
		b.round(round, servers, results)
	}
	measured := blocks(b, results)
	fmt.Println(report(measured))
	if err := write(b, measured); err != nil {
		return err
	}
	if failed := failures(results); len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// findSoftware finds the servers that -servers names.
func (b *bench) findSoftware() (err error) {
	if strings.Contains(*which, "apache") {
		if b.home, err = apache.FetchRelease(filepath.Join(b.root, ".cache"), apache.Followed); err != nil {
			return err
		}
		b.software = append(b.software, b.home.Software("1G"))
	}
	if !strings.Contains(*which, "gregor") {
		return nil
	}
	sw := node.Gregor(b.gregor)
	if *profileDir != "" {
		sw, err = withHTTP(sw), os.MkdirAll(*profileDir, 0o755)
	}
	b.software = append(b.software, sw)
	return err
}

// write writes the rows to the file -out, or else into the page. The page gets only comparisons of both servers.
func write(b *bench, measured []block) error {
	if *out != "" {
		return os.WriteFile(*out, []byte(report(measured)), 0o644)
	}
	if len(b.software) < 2 || *only != "" {
		return nil
	}
	path := filepath.Join(b.root, "docs", "reference", "benchmarks.md")
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(updated(string(page), measured)), 0o644)
}

// wanted reports whether -only selects a measurement.
func wanted(name string) bool {
	if *only == "" {
		return true
	}
	for _, n := range strings.Split(*only, ",") {
		if n = strings.TrimSpace(n); name == n || strings.HasPrefix(name, n) && !slices.ContainsFunc(measurements(), func(m measurement) bool { return m.name == n }) {
			return true
		}
	}
	return false
}
