package rig

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// NewNode formats a node with a server.properties of its own, but does not start it. The node ends with the test.
func NewNode(t testing.TB, place node.Place, extra map[string]string) *node.Server {
	t.Helper()
	srv, err := node.NewAt(Gregor(t), place, extra)
	Must(t, err)
	t.Cleanup(func() { End(t, srv) })
	return srv
}

// StartNode starts a cluster of one node.
func StartNode(t testing.TB, extra map[string]string) *node.Server {
	t.Helper()
	return StartAt(t, node.Place{}, extra)
}

// StartAt starts one node of a cluster.
func StartAt(t testing.TB, place node.Place, extra map[string]string) *node.Server {
	t.Helper()
	srv := NewNode(t, place, extra)
	Must(t, srv.Start())
	if place.Roles != "controller" { // the first listener answers before the others are open
		Until(t, "the start", func() bool { return strings.Contains(srv.Output(), "Kafka Server started") })
	}
	return srv
}

// StartThree starts the three voters of a cluster. The first has the given place, and the others have the next ids.
func StartThree(t testing.TB, first node.Place, extra map[string]string) []*node.Server {
	t.Helper()
	var nodes node.Cluster
	_, err := nodes.Format(node.Places(3, first), extra, Gregor(t))
	for _, srv := range nodes {
		t.Cleanup(func() { End(t, srv) })
	}
	Must(t, err)
	Must(t, nodes.Start())
	return nodes
}

// StartRelay listens at one address and forwards to another, until the test ends.
func StartRelay(t testing.TB, at, to string) *loopback.Relay {
	t.Helper()
	listener, err := loopback.Listen(t, at)
	Must(t, err)
	r := loopback.StartRelay(listener, to, 0)
	t.Cleanup(r.Close)
	return r
}

// Stop ends a node with SIGTERM, and expects a clean shutdown.
func Stop(t testing.TB, srv *node.Server) {
	t.Helper()
	if code, err := srv.Term(time.Minute); err != nil || code != 0 {
		t.Fatalf("SIGTERM: code %d, %v", code, err)
	}
}

// Restart stops a node cleanly and starts it again.
func Restart(t testing.TB, srv *node.Server) {
	t.Helper()
	Stop(t, srv)
	Must(t, srv.Start())
}

// End kills a node and removes its folder. If the test has failed, it keeps the folder and prints the log.
func End(t testing.TB, srv *node.Server) {
	if t.Failed() {
		srv.Keep()
		t.Logf("kept %s; it said:\n%s", srv.Dir(), srv.Output())
	}
	srv.Close()
}

// TwoBrokers starts two brokers and creates the topic "spread". Each broker gets five of its ten
// partitions.
func TwoBrokers(t *testing.T, ctx context.Context, ctrl *node.Server, settings map[string]string) ([]*node.Server, *kadm.Client) {
	t.Helper()
	var brokers []*node.Server
	for id := 1; id <= 2; id++ {
		brokers = append(brokers, StartAt(t, node.Place{ID: id, Roles: "broker", Controller: ctrl}, settings))
	}
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "spread", -1, -1
	for i := range int32(10) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: []int32{1 + i%2}})
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics, create.TimeoutMillis = append(create.Topics, topic), 30_000
	cl := Client(t, brokers[0])
	Until(t, "the topic", func() bool { // a broker with a short session may be fenced for a moment, and then gets no partitions
		resp, err := create.RequestWith(ctx, cl)
		Must(t, err)
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		if err != nil && err != kerr.InvalidReplicaAssignment {
			t.Fatal(err)
		}
		return err == nil
	})
	return brokers, AdminOf(t, brokers[0])
}

// ReplicatedParts is the number of partitions of the topic that ThreeNodes creates.
const ReplicatedParts = 4

// ThreeNodes starts three nodes that are both broker and controller. It creates the topic
// "replicated", whose partitions have a replica on each node.
func ThreeNodes(t *testing.T, settings map[string]string) ([]*node.Server, *kadm.Client) {
	t.Helper()
	nodes := StartThree(t, node.Place{}, settings)
	adm := kadm.NewClient(ClusterClient(t, nodes))
	minISR := "2"
	if err := TopicCreated(adm.CreateTopic(Context(t), ReplicatedParts, 3, map[string]*string{"min.insync.replicas": &minISR}, "replicated")); err != nil {
		t.Fatal(err)
	}
	return nodes, adm
}

// HangUp sends SIGHUP to a node.
func HangUp(t *testing.T, srv *node.Server) {
	t.Helper()
	if err := srv.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
}

// ThreeCombined starts three nodes that are broker and controller in one, with a topic "spread" of 30
// partitions and three replicas each.
func ThreeCombined(t *testing.T, ctx context.Context, settings map[string]string) []*node.Server {
	t.Helper()
	all := StartThree(t, node.Place{}, settings)
	if err := TopicCreated(AdminOf(t, all[0]).CreateTopic(ctx, 30, 3, nil, "spread")); err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		AwaitLeaders(t, ctx, AdminOf(t, s), "spread", 1, 2, 3)
	}
	return all
}
