// Package streamsapp runs Kafka Streams applications with group.protocol=streams for tests and
// benchmarks. One JVM can run several instances, which have names. The client is Apache Kafka's,
// unchanged.
//
// An application with the id APP has one of these topologies:
//
//	stateless              reads APP-in
//	store                  puts the records of APP-in into the RocksDB store "values"
//	store-and-empty-store  the same, with a second store whose changelog stays empty
//	orders                 joins APP-orders (order, customer) with APP-payments (order, anything) and the table
//	                       APP-customers (customer, region), and writes each new count of a region to APP-out
//	orders-and-stateless   both, as a later version of "orders"
//
// JVM.Tell sends these commands:
//
//	start NAME TOPOLOGY KEY=VALUE...  properties of Kafka Streams, and two others: test.throttled=true lets standby
//	                                  and warm-up tasks load 100 records a second, and test.on.failure is the
//	                                  result of the handler for uncaught exceptions
//	unthrottle NAME
//	throw NAME                        each further record of APP-in causes an exception
//	query NAME REGION                 causes the event "answer"
//	heartbeats NAME                   causes the event "heartbeats"
//	close NAME                        causes the event "closed"
//
// An instance reports these events:
//
//	state STATE
//	joining                           it has sent its first heartbeat
//	processed TASK OFFSET             of APP-in, at most once in 10 ms per task
//	following STORE PARTITION         a standby or warm-up task begins to read a changelog
//	restored STORE PARTITION RECORDS  an active task has read a changelog to its end
//	answer active=HOST standbys=HOSTS count=N
//	heartbeats N                      the number of responses so far
//	failed EXCEPTION
//	closed
package streamsapp

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

//go:embed Instances.java
var source []byte

// Program is Instances.java, compiled for one release of Apache Kafka.
type Program struct {
	home    apache.Home
	classes string
}

// Compile compiles the program into a folder below the cache folder.
func Compile(cache string, home apache.Home) (Program, error) {
	p := Program{home, filepath.Join(cache, "streamsapp", filepath.Base(string(home)))}
	if err := os.MkdirAll(p.classes, 0o755); err != nil {
		return p, err
	}
	path := filepath.Join(p.classes, "Instances.java")
	if err := os.WriteFile(path, source, 0o644); err != nil {
		return p, err
	}
	return p, home.Javac(path, p.classes, "-proc:none", "-J-XX:TieredStopAtLevel=1")
}

// JVM is a running Program. The caller must call Kill.
type JVM struct {
	*clients.Members
	pid    int
	mu     sync.Mutex // guards the fields below
	events []Event
	output strings.Builder
}

// Event is something that an instance has reported.
type Event struct {
	At             time.Time
	Instance, Kind string
	Details        []string
}

// Start starts a JVM without instances. Its temporary files go to dir, because a killed JVM leaves
// RocksDB's library behind.
func (p Program) Start(dir string, options ...string) (*JVM, error) {
	cmd := exec.Command("java", slices.Concat(options, []string{"-Djava.io.tmpdir=" + dir,
		"-Dlog4j2.configurationFile=" + filepath.Join(string(p.home), "config", "tools-log4j2.xml"),
		"-cp", p.classes + string(os.PathListSeparator) + p.home.Classpath(), "Instances"})...)
	j := &JVM{}
	var err error
	if j.Members, err = clients.StartMembers(cmd, j.addLine); err != nil {
		return nil, err
	}
	j.pid = cmd.Process.Pid
	return j, nil
}

// PID returns the id of the process.
func (j *JVM) PID() int { return j.pid }

func (j *JVM) addLine(line string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if words := strings.Fields(line); len(words) >= 4 && words[0] == "event" {
		ms, _ := strconv.ParseInt(words[1], 10, 64)
		j.events = append(j.events, Event{time.UnixMilli(ms), words[2], words[3], words[4:]})
		if words[3] == "processed" {
			return
		}
	}
	j.output.WriteString(line + "\n")
}

// Events returns an instance's events of one kind whose details begin with the given words, oldest first.
func (j *JVM) Events(instance, kind string, details ...string) (found []Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.events {
		if e.Instance == instance && e.Kind == kind && slices.Equal(e.Details[:min(len(details), len(e.Details))], details) {
			found = append(found, e)
		}
	}
	return found
}

// Output returns the client's warnings, and all events but "processed".
func (j *JVM) Output() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.output.String()
}
