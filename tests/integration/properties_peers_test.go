package integration

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// twoNodes is a cluster whose second node reaches the first one through relays.
type twoNodes struct {
	t                    *testing.T
	first, second        *broker
	brokers, controllers *relay // forward the connections to the first node's listeners for brokers and for controllers
	spare                string // the log directory of the second node that has no metadata log
}

// The keys with sizes are in the requests that the second node sends to the first one. The keys with
// times say what the second node does when the first one does not answer.
func TestKeysForOtherNodesHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		n := &twoNodes{t: t, brokers: newRelay(t), controllers: newRelay(t)}
		n.startFirst()
		n.startSecond("controller.quorum.auto.join.enable=true", "controller.quorum.fetch.timeout.ms=200", "controller.quorum.retry.backoff.ms=400",
			"controller.quorum.fetch.max.bytes=123456", "controller.quorum.fetch.snapshot.max.bytes=234567", "controller.quorum.request.timeout.ms=3456",
			"replica.fetch.min.bytes=2", "replica.fetch.response.max.bytes=345678", "replica.fetch.max.bytes=45678", "replica.fetch.wait.max.ms=321",
			"num.replica.fetchers=2", "broker.heartbeat.interval.ms=20",
			"replica.socket.timeout.ms=600", "replica.fetch.backoff.ms=10", "request.timeout.ms=1000",
			"add.partitions.to.txn.retry.backoff.ms=50", "add.partitions.to.txn.retry.backoff.max.ms=60000", "log.dir.failure.timeout.ms=500",
			"replica.high.watermark.checkpoint.interval.ms=3600000") // so that the first write to the failed directory is the test's own
		n.controllers.awaitRequests(t, "raft-client-2 Fetch .* MaxBytes:123456 ", "raft-client-2 FetchSnapshot .* MaxBytes:234567 ", "raft-client-2 AddRaftVoter .* TimeoutMillis:3456 ")
		n.create("copied-0", 1, 2)
		n.create("copied-1", 1, 2) // has another fetcher
		n.brokers.awaitRequests(t, "broker-2-fetcher Fetch .* MaxWaitMillis:321 MinBytes:2 MaxBytes:345678 .* PartitionMaxBytes:45678 ")
		n.loseOneFetch()
		n.stopCopying()
		n.loseForwardedRequest()
		n.refuseTransaction()
		n.awaitHeartbeats()
		n.failDirectory()
	})
}

// A follower leaves the ISR if it has not copied a record within replica.lag.time.max.ms. The default is 30 seconds.
func TestSilentFollowerLeavesTheISR(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		n := &twoNodes{t: t, brokers: newRelay(t), controllers: newRelay(t)}
		n.startFirst("replica.lag.time.max.ms=1000")
		n.startSecond("controller.quorum.retry.backoff.ms=400")
		n.create("t", 1, 2)
		n.brokers.awaitRequests(t, "broker-2-fetcher Fetch ")
		n.brokers.intercept.Store(new(interceptor(func(client string, _ kmsg.Request) (kmsg.Response, bool) {
			return nil, client == "broker-2-fetcher"
		})))
		n.first.Client.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
		req, topic := kmsg.NewPtrMetadataRequest(), "t"
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		for end := time.Now().Add(25 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			parts := ask[*kmsg.MetadataResponse](n.first, req).Topics[0].Partitions
			if len(parts) == 1 && len(parts[0].ISR) == 1 {
				return
			} else if time.Now().After(end) {
				t.Fatalf("the follower is still in the ISR: %+v", parts)
			}
		}
	})
}

// startFirst starts the first node. It returns when the metadata log no longer begins at offset 0. The second
// node must therefore fetch a snapshot.
func (n *twoNodes) startFirst(properties ...string) {
	data := n.t.TempDir()
	n.first = startBroker(n.t, append(properties, "log.dirs="+data, "advertised.listeners=PLAINTEXT://"+n.brokers.Addr().String()+",CONTROLLER://"+n.controllers.Addr().String(),
		"transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1",
		"offsets.commit.timeout.ms=300", "share.coordinator.write.timeout.ms=300",
		"metadata.log.segment.ms=50", "metadata.log.max.snapshot.interval.ms=50", "metadata.max.retention.bytes=0")...)
	n.brokers.forwardTo(n.first.Address)
	n.first.producerOf("x", 60_000) // creates the topic __transaction_state on the first node
	n.first.awaitMetadataRetention(data)
}

// startSecond starts the second node, which is not a voter of the quorum. Its first connection to a
// controller is closed.
func (n *twoNodes) startSecond(properties ...string) {
	n.spare = n.t.TempDir()
	file := rig.Configuration(n.t, append(properties, "node.id=2", "controller.quorum.bootstrap.servers="+n.controllers.Addr().String(),
		"log.dirs="+n.t.TempDir()+","+n.spare)...)
	rig.Launch(n.t, "format", "-c", file, "-t", node.ClusterID, "--no-initial-controllers").AwaitExit(0)
	n.controllers.intercept.Store(new(interceptor(func(_ string, req kmsg.Request) (kmsg.Response, bool) {
		return refuseVoter(req)
	})))
	n.second = &broker{&rig.Broker{Program: rig.Launch(n.t, "server", file)}}
	c, err := n.controllers.Accept()
	if err != nil {
		n.t.Fatal(err)
	}
	closed := time.Now()
	c.Close()
	if c, err = n.controllers.Accept(); err != nil {
		n.t.Fatal(err)
	}
	if pause := time.Since(closed); pause < 390*time.Millisecond {
		n.t.Errorf("the node connects again after %v", pause)
	}
	address := rig.BoundControllers.FindStringSubmatch(n.first.Stdout.String())[1]
	forwarding := n.controllers.forwardTo(address)
	go forwarding.Serve(c)
	n.second.AwaitOutput("Kafka Server started")
	n.second.Address = rig.BoundClients.FindStringSubmatch(n.second.Stdout.String())[1]
}

// refuseVoter keeps the second node out of the quorum. As the leader, it would send its heartbeats to itself.
func refuseVoter(req kmsg.Request) (kmsg.Response, bool) {
	if _, ok := req.(*kmsg.AddRaftVoterRequest); !ok {
		return nil, false
	}
	resp := kmsg.NewPtrAddRaftVoterResponse()
	resp.ErrorCode = kerr.RequestTimedOut.Code
	return resp, true
}

// create creates a topic with one partition on the given nodes.
func (n *twoNodes) create(topic string, replicas ...int32) {
	n.t.Helper()
	resp := ask[*kmsg.CreateTopicsResponse](n.first, rig.CreateRequest(topic, replicas...))
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		n.t.Fatalf("%s: %v", topic, err)
	}
}

// awaitHeartbeats waits until the second node has sent many heartbeats. With the default interval, this takes two
// minutes.
func (n *twoNodes) awaitHeartbeats() {
	n.t.Helper()
	if !rig.Within(30*time.Second, func() bool { return strings.Count(n.controllers.seen.String(), " BrokerHeartbeat ") >= 60 }) {
		n.t.Fatal("the broker sends too few heartbeats")
	}
}

// loseOneFetch: a follower logs a failed fetch when its delay has reached replica.fetch.backoff.ms. With the
// default, this is only after several failures.
func (n *twoNodes) loseOneFetch() {
	var lost atomic.Bool
	n.brokers.intercept.Store(new(interceptor(func(client string, req kmsg.Request) (kmsg.Response, bool) {
		_, fetch := req.(*kmsg.FetchRequest)
		return nil, fetch && client == "broker-2-fetcher" && lost.CompareAndSwap(false, true)
	})))
	n.second.AwaitLine("Cannot fetch from a leader; retrying")
}

// loseForwardedRequest: a client gets an error if the controller does not answer within request.timeout.ms.
func (n *twoNodes) loseForwardedRequest() {
	n.controllers.intercept.Store(new(interceptor(func(_ string, req kmsg.Request) (kmsg.Response, bool) {
		if resp, refused := refuseVoter(req); refused {
			return resp, true
		}
		_, forwarded := req.(*kmsg.EnvelopeRequest)
		return nil, forwarded
	})))
	resp := n.askSecond(rig.CreateRequest("lost", 2)).(*kmsg.CreateTopicsResponse)
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != kerr.RequestTimedOut {
		n.t.Errorf("a request that the controller does not answer: %v", err)
	}
}

// askSecond sends a request to the second node. The test fails if the response takes longer than 25 seconds.
func (n *twoNodes) askSecond(req kmsg.Request) kmsg.Response {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 25*time.Second)
	defer cancel()
	resp, err := n.second.client("x").Do(ctx, req)
	if err != nil {
		n.t.Fatal(err)
	}
	return resp
}

// produce sends a request to the second node. It sends the request again while this node does not know the
// topic or does not lead it yet, or if request.timeout.ms has ended on a busy machine.
func (n *twoNodes) produce(req *kmsg.ProduceRequest) error {
	n.t.Helper()
	for {
		p := n.askSecond(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		late := p.ErrorMessage != nil && strings.Contains(*p.ErrorMessage, kerr.CoordinatorNotAvailable.Message)
		if err := kerr.ErrorForCode(p.ErrorCode); err != kerr.UnknownTopicOrPartition && err != kerr.NotLeaderForPartition && !late {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// refuseTransaction: while the previous transaction of a producer is not complete, a broker asks its
// coordinator again, after pauses that double up to the configured value. Here the coordinator refuses eight
// times, which takes 163 ms.
func (n *twoNodes) refuseTransaction() {
	n.create("led", 2)
	p := n.first.producerOf("x", 60_000)
	var refused atomic.Int32
	n.brokers.intercept.Store(new(interceptor(func(client string, req kmsg.Request) (kmsg.Response, bool) {
		add, ok := req.(*kmsg.AddPartitionsToTxnRequest)
		if !ok || client != "broker-2-txn" || refused.Add(1) > 8 {
			return nil, false
		}
		resp, x := kmsg.NewPtrAddPartitionsToTxnResponse(), add.Transactions[0]
		resp.Transactions = []kmsg.AddPartitionsToTxnResponseTransaction{{TransactionalID: x.TransactionalID, Topics: []kmsg.AddPartitionsToTxnResponseTransactionTopic{
			{Topic: x.Topics[0].Topic, Partitions: []kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{{ErrorCode: kerr.ConcurrentTransactions.Code}}}}}}
		return resp, true
	})))
	began := time.Now()
	if err := n.produce(transactionalRequest(n.t, p, "x", "led", 12)); err != nil || time.Since(began) < 160*time.Millisecond {
		n.t.Errorf("a broker that must wait for the end of a transaction answers after %v: %v", time.Since(began), err)
	}
}

// failDirectory: a broker ends if it cannot report the failure of a log directory.
func (n *twoNodes) failDirectory() {
	var requests []*kmsg.ProduceRequest
	for i := range 4 { // at least one of the topics is in the directory that fails
		req := produceRequest(n.t, 1)
		req.Topics[0].Topic = fmt.Sprint("new-", i)
		n.create(req.Topics[0].Topic, 2)
		requests = append(requests, req)
	}
	n.controllers.intercept.Store(new(interceptor(func(_ string, req kmsg.Request) (kmsg.Response, bool) {
		if resp, refused := refuseVoter(req); refused {
			return resp, true
		}
		beat, ok := req.(*kmsg.BrokerHeartbeatRequest)
		return nil, ok && len(beat.OfflineLogDirs) > 0
	})))
	if err := os.Rename(n.spare, n.spare+".gone"); err != nil {
		n.t.Fatal(err)
	}
	if err := os.WriteFile(n.spare, nil, 0o600); err != nil {
		n.t.Fatal(err)
	}
	if !slices.ContainsFunc(requests, func(r *kmsg.ProduceRequest) bool { return n.produce(r) == kerr.KafkaStorageError }) {
		n.t.Fatal("the log directory has not failed")
	}
	rig.Within(25*time.Second, n.second.HasEnded) // the default is 30 seconds
	if reason := n.second.Stderr.String(); !strings.Contains(reason, " log.dir.failure.timeout.ms") {
		n.t.Fatalf("the node has not ended for the failure:\n%s%s", &n.second.Stdout, reason)
	}
}
