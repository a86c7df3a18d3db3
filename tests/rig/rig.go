// Package rig starts whole clusters for tests, inside the test's process and on the network in memory.
//
//	func TestFailover(t *testing.T) {
//		rig.Run(t, func(t *testing.T) {
//			c := rig.Start(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "orders"}}})
//			c.Kill(1)
//			c.Until("broker 1 is fenced", func() bool { return c.Logged("Fencing a broker") > 0 })
//		})
//	}
//
// With -tags synctests, Run uses virtual time. Without the tag the same tests run in real time, because the clock of a
// bubble stands still while a goroutine waits for an ordinary lock of franz-go or of a node.
//
// # Ways to start nodes
//
//   - [Start] lays out a cluster by itself, and returns a [Rig] with clients and faults. Use it unless the test is about
//     server.properties or the process.
//   - [StartNode], [StartAt] and [StartThree] format nodes that each have a server.properties. [Quorum] adds a load of topic
//     creations to such nodes, and [Ward] adds requests to single brokers.
//   - [Init] returns a secured [Production] cluster with the files of gregor init.
//   - [StartBroker] and [Launch] run the command line, for tests of its output and exit code.
//
// Inside Run, nodes with a server.properties are simulated. Elsewhere they are child processes. A program without a
// testing.T uses node.Cluster.
//
// [Await], [Until] and [Within] wait for a condition, and [AwaitSparsely] for one that is expensive to check.
// [StartRelay] puts a relay in front of a port.
//
// # Packages below this one
//
// Servers:
//
//   - node formats, starts and stops gregor or Apache Kafka: one Server or a Cluster, with network namespaces and small disks.
//   - apache downloads Apache Kafka and runs its tools.
//   - certs makes certificates and access tokens, and kdc is a Kerberos server.
//
// Network:
//
//   - loopback connects to real and simulated nodes. Its Relay delays, holds or loses bytes.
//   - faultproxy parses Kafka's protocol, and gives error codes to a client under test.
//
// Clients:
//
//   - load contains producers and transactions that record a history, which tests/history checks.
//   - careless contains applications with the usual mistakes, such as a producer for each request.
//   - clients installs other client libraries, and contains the scenarios that also run against Apache Kafka.
//   - growth contains the table of requests and sizes with which a test and the benchmark compare costs.
//   - streamsapp runs Kafka Streams applications, and streamsmember imitates one member of a streams group.
//
// Running tests:
//
//   - testseed gives a random test its seed. slow keeps a test out of `make test`, and racetest out of `make race`.
//   - recorded compares the code with golden files and with generated pages.
//   - gotest runs `go test` for the Makefile, stress repeats tests, and fuzz runs the fuzz targets.
package rig

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/inprocess"
)

// These types describe a cluster. The root package documents their fields.
type (
	Options = cluster.Options
	Topic   = cluster.Topic
	User    = cluster.User
	ACL     = cluster.ACL
	Disk    = cluster.Disk
)

// clusterLimit is the time from the start of a cluster until all waits for it fail.
const clusterLimit = 3 * time.Minute

// Run runs a test in parallel with others, and in virtual time if the build allows it. The test must not call t.Run,
// use a socket, or read zstd with franz-go. Such a test calls Start or Simulate without Run.
func Run(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	RunAlone(t, test)
}

// RunAlone is Run for a test that counts the allocations of the process. No other test runs meanwhile.
func RunAlone(t *testing.T, test func(*testing.T)) {
	if !bubble.ClockPassesLocks {
		Simulate(t)
		test(t)
		return
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // goroutines of closed clients may still wait for a timer
		Simulate(t)
		test(t)
	})
}

// AwaitIdle waits until all other goroutines of a test of Run or RunAlone are blocked. In real time it returns at once.
func AwaitIdle() {
	if bubble.ClockPassesLocks {
		synctest.Wait()
	}
}

// Rig is a running cluster with a client. A method without an error result ends the test if it fails.
type Rig struct {
	*cluster.Cluster
	T      testing.TB
	Ctx    context.Context // ends with the test, or at the time limit
	Client *kgo.Client
	Admin  *kadm.Client
	Logs   *observer.ObservedLogs // of all nodes

	// ClientOptions apply to each new client.
	ClientOptions []kgo.Opt
}

// Start starts a cluster that ends with the test. Its data is in memory unless o.Dir is set. A failed test prints the logs of the nodes.
func Start(t testing.TB, o Options, clientOptions ...kgo.Opt) *Rig {
	t.Helper()
	o.InMemoryNetwork = true
	return start(t, o, clientOptions)
}

// StartOnSockets is like Start, for a cluster to which other processes connect.
func StartOnSockets(t testing.TB, o Options) *Rig { t.Helper(); return start(t, o, nil) }

func start(t testing.TB, o Options, clientOptions []kgo.Opt) *Rig {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	core, logs := observer.New(zap.InfoLevel)
	r := &Rig{T: t, Ctx: ctx, Logs: logs, ClientOptions: clientOptions}
	t.Cleanup(func() {
		if cancel(); t.Failed() {
			t.Log("the logs of the nodes:\n" + r.LogText())
		}
	})
	o.InMemory, o.Log, o.Version = o.Dir == "", inprocess.Output{Core: core, Level: zap.InfoLevel}, inprocess.Version()
	var err error
	r.Cluster, err = cluster.Start(ctx, o)
	r.Must(err)
	t.Cleanup(func() {
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	r.Client = r.NewClient()
	r.Admin = kadm.NewClient(r.Client)
	return r
}

// WithDefaults returns the properties together with defaults, which are keys and values in turn.
func WithDefaults(properties map[string]string, defaults ...string) map[string]string {
	all := map[string]string{}
	for i := 0; i < len(defaults); i += 2 {
		all[defaults[i]] = defaults[i+1]
	}
	maps.Copy(all, properties)
	return all
}

// Must ends the test if err is not nil.
func (r *Rig) Must(err error) {
	r.T.Helper()
	Must(r.T, err)
}

// Kill crashes nodes.
func (r *Rig) Kill(ids ...int) { r.T.Helper(); r.Must(r.Cluster.Kill(ids)) }

// PowerOff crashes nodes, which lose what they have not synced.
func (r *Rig) PowerOff(ids ...int) { r.T.Helper(); r.Must(r.Cluster.PowerOff(ids)) }

// Stop shuts nodes down cleanly.
func (r *Rig) Stop(ids ...int) { r.T.Helper(); r.Must(r.Cluster.Stop(ids)) }

// Restart starts nodes again. It first stops those that run.
func (r *Rig) Restart(ids ...int) { r.T.Helper(); r.Must(r.Cluster.Restart(ids)) }

// LeaderOf waits until a partition has a leader, and returns it.
func (r *Rig) LeaderOf(topic string, partition int32) (id int) {
	r.T.Helper()
	r.Await(func() (err error) {
		id, err = r.Leader(topic, int(partition))
		return err
	})
	return id
}

// Logged returns the number of log messages that contain a text.
func (r *Rig) Logged(text string) int { return r.Logs.FilterMessageSnippet(text).Len() }

// LogText returns the logs with one line for each entry: its time, level and message, and then its fields as key=value.
func (r *Rig) LogText() string {
	var text strings.Builder
	for _, entry := range r.Logs.All() {
		fmt.Fprint(&text, entry.Time.Format("04:05.000 "), entry.Level.CapitalString(), " ", entry.Message)
		values := entry.ContextMap()
		for _, field := range entry.Context {
			fmt.Fprintf(&text, " %s=%v", field.Key, values[field.Key])
		}
		text.WriteByte('\n')
	}
	return text.String()
}
