// Command processes runs six nodes under load, injects faults, and checks that no acknowledged record is lost, moved or
// duplicated, and that no transaction is torn.
//
//	go run ./tests/faults/processes                            test gregor with 5 minutes of faults
//	go run ./tests/faults/processes -duration 30m -seed 7      test for longer; the same seed gives the same order of faults
//	go run ./tests/faults/processes -run 'kill|freeze'         use only the faults whose names match; -skip leaves some out
//	go run ./tests/faults/processes -combined                  test three nodes that are broker and controller
//	go run ./tests/faults/processes -against apache            test Apache Kafka instead of gregor, to check this program itself
//	go run ./tests/faults/processes -against both              test nodes that change between gregor and Apache Kafka
//
// Three nodes are brokers, and three are controllers. All listeners need TLS and a login, and ACLs apply. The topics have
// three replicas and min.insync.replicas=2. One topic is compacted, and the first records of another are deleted all the
// time. Clients also add partitions, and change settings and permissions.
//
// librdkafka, Kafka's Java client and franz-go each have idempotent and transactional producers. Those of librdkafka and
// Java have default settings, except for compression. They send offsets in some transactions, abort others while writes
// are open, and go on after abortable errors. A fatal error is a violation. Two limits of librdkafka are only counted: a call
// that hangs, and the abort of a transaction whose first request was lost.
// They reach the brokers through relays, which lose answers and delay requests.
//
// After each fault all replicas must return to the ISR, and every producer must go on. While one node at a time is killed
// or stopped, acknowledgements may pause only for a limited time. At the end the log files of every replica are read, and
// tests/history compares them with what the clients saw. A run also fails if a producer did too little.
//
// A failed run keeps the folders of the nodes, the logs of the clients, and the file history.txt.
//
// Cuts of the network need root. A run of 30 minutes fails unless librdkafka ends at least 5,000 transactions.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

var (
	against  = flag.String("against", "gregor", "gregor, apache to test the harness, or both for a mixed cluster")
	binary   = flag.String("binary", "", "gregor's binary (default bin/gregor)")
	combined = flag.Bool("combined", false, "run three nodes that are broker and controller")
	debug    = flag.String("debug", "", "what librdkafka logs, such as eos,protocol")
	duration = flag.Duration("duration", 5*time.Minute, "no fault is repeated after this time")
	only     = flag.String("run", "", "use the faults whose name matches this regular expression")
	skipped  = flag.String("skip", "^$", "leave out the faults whose name matches this regular expression")
	seed     = flag.Uint64("seed", uint64(time.Now().UnixNano()), "chooses the order of the faults and the nodes that they strike")
	rate     = flag.Int("rate", 30, "records that each idempotent producer sends per second")
)

func main() {
	flag.Parse()
	node.CloseOnInterrupt()
	violations, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "faults-processes:", err)
		os.Exit(2)
	}
	if violations > 0 {
		os.Exit(1)
	}
}

// skip prints that a part of the test cannot run on this machine. Under CI, that is an error.
func skip(what string, why error) error {
	if os.Getenv("CI") != "" {
		return fmt.Errorf("%s: %w", what, why)
	}
	fmt.Printf("skipped: %s: %v\n", what, why)
	return nil
}

// install returns the programs of the nodes, and the commands of the clients by library.
func install() ([]node.Software, map[string][]string, error) {
	root, err := node.Root()
	if err != nil {
		return nil, nil, err
	}
	cache := filepath.Join(root, ".cache")
	home, err := apache.Fetch(cache)
	if err != nil && *against == "gregor" {
		err = skip("the producers of Java", err)
	}
	if err != nil {
		return nil, nil, err
	}
	gregor := node.Gregor(cmp.Or(*binary, filepath.Join(root, "bin", "gregor")))
	software := map[string][]node.Software{
		"gregor": {gregor},
		"apache": {home.Light()},
		"both":   {home.Light(), gregor},
	}[*against]
	if software == nil {
		return nil, nil, fmt.Errorf("-against %s: use gregor, apache or both", *against)
	}
	commands, err := installPrograms(cache, home)
	return software, commands, err
}

func run() (violations int, err error) {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return 0, err
	}
	excluded, err := regexp.Compile(*skipped)
	if err != nil {
		return 0, err
	}
	software, commands, err := install()
	if err != nil {
		return 0, err
	}
	nodes := brokers + controllers
	if *combined {
		nodes = brokers
	}
	fmt.Printf("seed %d, %d nodes of %s\n", *seed, nodes, *against)
	c, err := newCluster(software, nodes)
	defer func() {
		c.failed = violations > 0 || err != nil
		c.close()
	}()
	if err != nil {
		return 0, err
	}
	chosen, err := c.chooseFaults(selected, excluded)
	if err != nil {
		return 0, err
	}
	l, err := c.startLoad(commands)
	defer l.killPrograms()
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := c.strikeUntil(begin.Add(*duration), chosen, l); err != nil {
		l.violate("%v", err)
	}
	found, err := c.judge(l, time.Since(begin))
	for _, v := range found {
		fmt.Println("VIOLATION:", v)
	}
	fmt.Println(len(found), "violations")
	return len(found), err
}
