// Command bench measures gregor and Apache Kafka in turn on this machine. A complete run writes
// docs/reference/benchmarks.md from page.md, its charts, RESULTS.md from report.md, and the figures of README.md.
//
//	go run ./tests/bench                       make a complete run
//	go run ./tests/bench -resume               continue an interrupted run, and repeat what has failed
//	go run ./tests/bench -render               write the pages from published.json, without measuring
//	go run ./tests/bench -only produce,codecs  print a table of these measurements, and write nothing
//	go run ./tests/bench -only fan-out -servers gregor -rounds 1 -profile DIR
//	                                           measure without Java, and save the profiles of the measured part
//	go run ./tests/bench -only old -update     measure only old records, and replace their rows in the pages
//	go run ./tests/bench -partitions 100000    measure only the restart of a node with 100,000 partitions
//
// Absolute figures differ between machines and between hours, so only figures of one run are compared. In each
// round Apache Kafka and gregor do the same work in turn. Some measurements also have a floor: a process that does only
// the work that no broker can avoid. catalog.go has all measurements and their goals, and causes.txt the causes of
// missed goals.
//
// If a measurement fails, its row says why, and the exit code is 1. The other measurements are still made.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

var (
	only   = flag.String("only", "", "comma-separated names of measurements, or beginnings of names; the page is then written only with -update")
	which  = flag.String("servers", "apache,gregor,unsynced", "servers to measure; unsynced is gregor with gregor.fsync.enable=false; the page needs the first two")
	rounds = flag.Int("rounds", pageRounds, "rounds, of which the median counts; the page is written with at least 3 only")
	mib    = flag.Int64("bytes", 1024, "MiB of payload that a throughput run moves at most")
	binary = flag.String("binary", "", "gregor's binary (default bin/gregor)")
	kbench = flag.String("kbench", "", "kbench's binary (default: build it)")
	resume = flag.Bool("resume", false, "continue the run whose results are in .cache")
	render = flag.Bool("render", false, "write the pages from published.json, and measure nothing")
	update = flag.Bool("update", false, "replace the rows of the measurements of -only in the pages")

	earlierBinary = flag.String("earlier", "", "a release of gregor that did not sync, for the goals that compare with it")
	keepKafka     = flag.Bool("keep-kafka", false, "with -update, keep Kafka's published figures if they are from such a machine")
)

// pageRounds is the least number of rounds that gives a median and a spread.
const pageRounds = 3

// interrupted has a signal after Ctrl-C.
var interrupted = make(chan os.Signal, 1)

func main() {
	flag.Parse()
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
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
	software             []node.Software // Apache Kafka, then gregor and its variants
	run                  int             // a number that makes the names of new topics unique
	current              string          // the name of the measurement
	profiled             int             // runs of kbench that could save profiles
	shared               sharedServers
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
	saved := filepath.Join(root, ".cache", "bench.json")
	if *render {
		return publish(root, nil)
	}
	stages, err := selected(*only)
	if err != nil {
		return err
	}
	if err := b.prepare(); err != nil {
		return err
	}
	isComparable := strings.HasPrefix(*which, kafka+","+gregor) && *rounds >= pageRounds && *filledTopics == defaultFilledTopics && *profileDir == ""
	if *update && !isComparable {
		return errors.New("-update needs both servers and three rounds: leave out -servers, -rounds, -topics and -profile")
	}
	forPage := isComparable && (*only == "" || *update)
	if !forPage {
		saved = ""
	}
	rs, err := b.openResults(saved)
	if err != nil {
		return err
	}
	if *keepKafka {
		published, err := loadPublished(root)
		if err != nil {
			return err
		}
		published.keepKafka(rs, stages)
	}
	defer b.shared.removeFolders() // after the results are out: this takes long
	if err := b.measureAll(stages, rs); err != nil {
		return err
	}
	fmt.Print("\n", table(rs, measurements()))
	if forPage {
		err = publish(root, rs)
	}
	if failed := rs.failures(); len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("failed: %s", strings.Join(failed, ", ")))
	}
	return err
}

func (b *bench) buildKbench() error {
	if *kbench != "" {
		b.kbench = *kbench
		return nil
	}
	b.kbench = filepath.Join(b.root, ".cache", "kbench")
	build := exec.Command("go", "build", "-o", b.kbench, "./tests/bench/kbench")
	build.Dir = b.root
	if o, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("go build kbench: %w\n%s", err, o)
	}
	return nil
}

// prepare builds kbench, and finds the servers that -servers names.
func (b *bench) prepare() (err error) {
	if err := b.buildKbench(); err != nil {
		return err
	}
	for name := range strings.SplitSeq(*which, ",") {
		sw := node.Gregor(b.gregor)
		switch {
		case name == kafka:
			b.home, err = apache.FetchRelease(filepath.Join(b.root, ".cache"), apache.Followed)
			sw = b.home.Software("1G")
		case name == unsynced:
			sw = withoutFsync(sw)
		case name != gregor:
			err = fmt.Errorf("-servers: %q is none of apache, gregor and unsynced", name)
		case *profileDir != "":
			sw, err = withHTTP(sw), os.MkdirAll(*profileDir, 0o755)
		}
		if err != nil {
			return err
		}
		b.software = append(b.software, sw)
	}
	if *earlierBinary != "" {
		sw := node.Gregor(*earlierBinary)
		sw.Name = earlier
		b.software = append(b.software, sw)
	}
	return nil
}

func withoutFsync(sw node.Software) node.Software {
	server := sw.Server
	sw.Name = unsynced
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		return server(config, append([]string{"gregor.fsync.enable=false"}, overrides...)...)
	}
	return sw
}
