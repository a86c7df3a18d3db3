package rig

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// DeleteRecords sends a DeleteRecords request that deletes nothing, because no record has an offset
// below 0.
func DeleteRecords(ctx context.Context, adm *kadm.Client, topic string) error {
	var from kadm.Offsets
	from.AddOffset(topic, 0, 0, -1)
	deleted, err := adm.DeleteRecords(ctx, from)
	return errors.Join(err, deleted.Error())
}

// Client returns a client of one node. It is closed with the test.
func Client(t *testing.T, srv *node.Server, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := loopback.NewClient(append([]kgo.Opt{kgo.SeedBrokers(srv.Addr()), kgo.UnknownTopicRetries(-1)}, opts...)...)
	Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// AdminOf returns an admin client that sends every request to the given broker. An ordinary client
// would send some requests to another broker, which may be down. The client uses the requests of Kafka
// 4.3: since 4.4, clients name the broker to which they want to connect, and another one refuses them
// (KIP-1242).
func AdminOf(t *testing.T, srv *node.Server) *kadm.Client {
	return kadm.NewClient(Client(t, srv, kgo.MetadataMinAge(10*time.Millisecond), kgo.MaxVersions(kversion.V4_3_0()), kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return loopback.DialContext(ctx, network, srv.Addr())
	})))
}

// PartitionsOf returns the partitions of a topic as soon as the broker knows it. It asks again after an
// error: if a broker is fenced while a request is on its way, kgo returns an error for this request.
func PartitionsOf(t *testing.T, ctx context.Context, adm *kadm.Client, topic string) []kadm.PartitionDetail {
	t.Helper()
	var all []kadm.PartitionDetail
	Await(t, func() error {
		topics, err := adm.ListTopics(ctx, topic)
		if all = topics[topic].Partitions.Sorted(); err == nil && len(all) == 0 {
			err = fmt.Errorf("nobody knows %s", topic)
		}
		return err
	})
	return all
}

// AwaitLeaderless waits until the given number of partitions has no leader.
func AwaitLeaderless(t *testing.T, ctx context.Context, adm *kadm.Client, topic string, want int) {
	t.Helper()
	Await(t, func() error {
		without := slices.DeleteFunc(PartitionsOf(t, ctx, adm, topic), func(p kadm.PartitionDetail) bool { return p.Leader >= 0 })
		if len(without) != want {
			return fmt.Errorf("%d partitions of %s are without a leader, not %d", len(without), topic, want)
		}
		return nil
	})
}

// LeaderEpochs returns the leader epochs of a topic's partitions. The epochs increase whenever a broker is
// fenced, even for a short time.
func LeaderEpochs(t *testing.T, ctx context.Context, adm *kadm.Client, topic string) (out []int32) {
	t.Helper()
	for _, p := range PartitionsOf(t, ctx, adm, topic) {
		out = append(out, p.LeaderEpoch)
	}
	return out
}

// SetBrokerConfigs changes the dynamic configuration of broker 1. Each setting has the form key=value.
func SetBrokerConfigs(t *testing.T, adm *kadm.Client, settings ...string) error {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	resp, err := adm.AlterBrokerConfigs(Context(t), changes, 1)
	Must(t, err)
	if resp[0].Err != nil {
		return fmt.Errorf("%w: %s", resp[0].Err, resp[0].ErrMessage)
	}
	return nil
}

// TopicCreated returns the error of CreateTopic, but not TOPIC_ALREADY_EXISTS. If the controller changes,
// the broker repeats a request that may have succeeded.
func TopicCreated(_ kadm.CreateTopicResponse, err error) error {
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// ClusterClient returns a client that retries often. It goes on while a leader changes, and while a
// broker does not know a new topic yet.
func ClusterClient(t *testing.T, nodes []*node.Server, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	var seeds []string
	for _, s := range nodes {
		seeds = append(seeds, s.Addr())
	}
	cl, err := loopback.NewClient(append([]kgo.Opt{kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }), kgo.RequestRetries(math.MaxInt), kgo.UnknownTopicRetries(-1)}, opts...)...)
	Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// ProduceAt produces one record per timestamp, each in its own batch.
func ProduceAt(ctx context.Context, t *testing.T, cl *kgo.Client, topic string, ms ...int64) {
	t.Helper()
	for _, at := range ms {
		r := &kgo.Record{Topic: topic, Value: []byte("a value that is long enough to be damaged"), Timestamp: time.UnixMilli(at)}
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// AwaitRecords reads a topic until it has received n records.
func AwaitRecords(t *testing.T, ctx context.Context, srv *node.Server, topic string, n int) {
	t.Helper()
	cl := Client(t, srv, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for got := 0; got < n; {
		fs := cl.PollFetches(ctx)
		if err := fs.Err0(); err != nil {
			t.Fatalf("%s: %d of %d records, then %v", topic, got, n, err)
		}
		got += fs.NumRecords()
	}
}

// AwaitLeaders waits until the leaders of a topic's partitions are exactly the brokers in want.
func AwaitLeaders(t *testing.T, ctx context.Context, adm *kadm.Client, topic string, want ...int32) {
	t.Helper()
	for {
		var leaders []int32
		for _, p := range PartitionsOf(t, ctx, adm, topic) {
			leaders = append(leaders, p.Leader)
		}
		slices.Sort(leaders)
		leaders = slices.Compact(leaders)
		if slices.Equal(leaders, want) {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%v lead partitions of %s, not %v", leaders, topic, want)
		case <-time.After(2 * time.Millisecond):
		}
	}
}
