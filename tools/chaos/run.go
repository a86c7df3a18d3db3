// Package chaos tests an application against a failing cluster. The cluster runs in this process, on a network in memory. A relay
// connects the application to it, and so sees every request and answer. A node has no code for any of this.
//
//	run       starts the cluster, and ends with a report
//	relay     forwards the application's connections; exchange is one request with its answer
//	traffic   records the clients and their requests; traffic_* have the writes, reads, groups and commits
//	plan      which faults a run has, and the order that a seed gives them
//	faults    causes one fault; faults_groups forces rebalances
//	restarts  what the end and the next start of the program mean for a run
//	feed      writes example records for an application that only consumes
//	registry  serves the schema registry
//	receipts  reads which records the application has processed
//	catchup   follows the groups after the faults
//	require   keeps a run from passing that has tested too little
//	logs      reads what the brokers have stored
//	judge     a pure package that compares the traffic with the logs
package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

const (
	nodes = 3
	// recoveryTime limits each wait for the cluster.
	recoveryTime = time.Minute
	// ReturnTime is the time that a client gets to come back after the last fault.
	ReturnTime = judge.ReturnTime * time.Second
)

// Options describe a run.
type Options struct {
	Seed uint64
	// Address is that of node 1. The other nodes have the next ports.
	Address    string
	Properties map[string]string // of all nodes
	// Listen opens an address for the application, as net.Listen does.
	Listen func(network, address string) (net.Listener, error)
	// Event gets each line of the timeline. Several goroutines call it.
	Event func(at judge.Seconds, text string)
	// Duration limits the faults, except as planOf says; 0 means no limit.
	Duration time.Duration
	// Feeds are example records by topic.
	Feeds map[string][]*kgo.Record
	// ReceiptsPath names a file that the application may create.
	ReceiptsPath string
	// Allowed are the kinds of findings that count only as notes.
	Allowed []string
	// Required names the checks without which the run is inconclusive.
	Required []string
	// Restart kills the program, and starts it again after PrepareRestart. If it is nil, no fault does that.
	Restart func(context.Context)
}

// Run is a cluster under test. Its caller uses Inject, AwaitClients, Finish and Close, in this order.
type Run struct {
	Options
	// RegistryURL is the address of the schema registry.
	RegistryURL string

	cluster  *gregortest.Cluster
	client   *kgo.Client // bypasses the relay
	relay    *relay
	traffic  *traffic
	registry *http.Server
	receipts receiptFile
	attempts map[string]attempts // by kind of fault; only Inject uses it
	// hasJudgedClients is set once AwaitClients has reached a verdict.
	hasJudgedClients bool
}

// Start starts the cluster. With its default properties, the cluster loses no write with acks=all during any of the faults.
func Start(ctx context.Context, o Options) (_ *Run, err error) {
	properties := map[string]string{
		prop.MinInsyncReplicas.Name():      "2",
		prop.NumPartitions.Name():          "3",
		prop.GregorFailureTimeoutMs.Name(): "2000",
	}
	maps.Copy(properties, o.Properties)
	r := &Run{Options: o, traffic: newTraffic(o), attempts: map[string]attempts{}}
	cluster := gregortest.ClusterOptions{Nodes: nodes, Properties: properties, InMemoryNetwork: true, Listen: o.Address,
		SchemaRegistry: true}
	for name := range o.Feeds {
		cluster.Topics = append(cluster.Topics, gregortest.Topic{Name: name})
	}
	r.cluster, err = gregortest.StartCluster(ctx, cluster)
	if err != nil {
		return nil, err
	}
	r.relay = newRelay(r)
	r.client, err = kgo.NewClient(kgo.SeedBrokers(r.Addrs()...), kgo.Dialer(r.cluster.Dial),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(feedPartitioner)))
	for node := 1; node <= nodes && err == nil; node++ {
		err = r.relay.open(node)
	}
	if err == nil {
		err = r.serveRegistry()
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	for name, examples := range o.Feeds {
		r.relay.running.Go(func() { r.feed(r.relay.ctx, name, examples) })
	}
	return r, nil
}

// Addrs returns the addresses of the brokers.
func (r *Run) Addrs() []string { return r.cluster.Addrs() }

// Say adds a line to the timeline.
func (r *Run) Say(format string, args ...any) { r.Event(r.traffic.now(), fmt.Sprintf(format, args...)) }

// AwaitClients gives an application that still runs the ReturnTime to recover from the last fault, and then judges the clients
// that have not. It must be called before the application is stopped, because a signal also interrupts a correct program.
// If the context ends first, the run can pass only if the application has exited by itself.
func (r *Run) AwaitClients(ctx context.Context) {
	const poll = time.Second
	var groups *catchUp
	for waited := time.Duration(0); sleep.For(ctx, poll); waited += poll {
		if groups == nil {
			groups = r.beginCatchUp(ctx)
		}
		areBehind, areAbsent := groups.poll(ctx), r.traffic.hasAbsentClients()
		if ctx.Err() != nil { // the ends of the logs may be missing
			return
		}
		isMissed := areAbsent || r.traffic.checkStillWorking() != nil
		if areBehind || (isMissed && waited < r.traffic.returnTime()) {
			if waited == 0 {
				r.Say("waiting for the clients to recover and catch up; a stuck one gets at least %v", ReturnTime)
			}
			continue
		}
		hasFindings := areAbsent && r.traffic.judgeAbsentClients(false, r.isOngoing)
		if !hasFindings {
			r.traffic.fail(r.traffic.checkStillWorking())
		}
		r.hasJudgedClients = true
		return
	}
}

// HasConnections reports whether the application is connected to some node.
func (r *Run) HasConnections() bool { return r.relay.connected.Load() > 0 }

// Ending says how the application has ended.
type Ending struct {
	// IsOwn means that the application has chosen when to exit, so it could have finished its work.
	IsOwn bool
	// WasAskedToExit means that the application still ran after AwaitClients. IsOwn is then set if it has handled the signal.
	WasAskedToExit bool
	// Status is the exit status of an application that has failed by itself, and otherwise 0.
	Status int
	// Unfinished says why the run must not pass, or is nil.
	Unfinished error
}

// Finish disconnects the application, and compares its traffic with the logs.
func (r *Run) Finish(ctx context.Context, end Ending) judge.Report {
	r.relay.close()
	r.traffic.fail(end.Unfinished)
	hasExitedByItself := end.IsOwn && !end.WasAskedToExit
	if !r.hasJudgedClients && !hasExitedByItself { // an absent client is no finding either, because it did not get its time
		r.traffic.fail(errors.New("the run was interrupted before it had checked that all clients have recovered"))
	} else if end.IsOwn {
		r.traffic.judgeAbsentClients(true, r.isOngoing)
	}
	r.checkReaders()
	r.traffic.fail(r.abortTransactions(ctx))
	r.checkTopics(ctx, r.traffic.topicsWith((*topic).hasRecords), true)
	r.traffic.fail(r.traffic.checkRequired(r.Required))
	return r.traffic.conclude(end.Status, r.Allowed)
}

// checkReaders records why the consumers have got no verdict.
func (r *Run) checkReaders() {
	t := r.traffic
	for _, name := range t.topicsWith(func(t *topic) bool { return t.isFed && t.Reader == nil }) {
		t.fail(fmt.Errorf("the application fetched no record of %s; check that it starts in time and reads it", name))
	}
	switch {
	case r.hasJudgedClients:
	case len(r.Feeds) > 0:
		t.fail(errors.New("the command exited while records were fed; check whether an error has ended its consumer"))
	case len(t.topicsWith(func(t *topic) bool { return t.Reader != nil })) > 0:
		t.omit("whether the consumers reach the ends of their topics: the run ended first")
	}
}

// Close ends the cluster, and deletes its data.
func (r *Run) Close() error {
	r.relay.close()
	if r.registry != nil {
		r.registry.Close()
	}
	if r.client != nil {
		r.client.Close()
	}
	return r.cluster.Close()
}
