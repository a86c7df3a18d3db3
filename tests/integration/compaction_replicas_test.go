package integration

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// compactAgain writes to the topic "keyed" until each of the nodes has compacted its log three more times.
// It returns the last offset that it has written.
func compactAgain(t *testing.T, ctx context.Context, cl *kgo.Client, nodes ...*node.Server) (last int64) {
	t.Helper()
	for range 3 {
		past := int64(-1)
		rig.Until(t, "a cleaning", func() bool {
			r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "keyed", Key: []byte("filler"), Value: make([]byte, 600_000)}).First()
			if err != nil {
				t.Fatal(err)
			}
			if last = r.Offset; past < 0 {
				past = last
			}
			return !slices.ContainsFunc(nodes, func(s *node.Server) bool {
				cleaned, _ := logdir.ReadOffsets(vfs.OS, s.LogDir(), logdir.CleanerFile)
				return int64(cleaned[ids.TopicPartition{Topic: "keyed"}]) <= past
			})
		})
	}
	return last
}

// committedRecords returns the records of "keyed" up to the offset `last` as key=value, without the fillers.
func committedRecords(t *testing.T, ctx context.Context, srv *node.Server, last int64) (out []string) {
	t.Helper()
	cl := rig.ClusterClient(t, []*node.Server{srv}, kgo.ConsumeTopics("keyed"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	for at := int64(-1); at < last; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after offset %d of %d: %v", at, last, err)
		}
		for _, r := range fetches.Records() {
			if at = r.Offset; string(r.Key) != "filler" {
				out = append(out, fmt.Sprintf("%s=%s", r.Key, r.Value))
			}
		}
	}
	return out
}

// A replica is away for longer than delete.retention.ms. It catches up from a replica that has compacted its log as a
// follower, and then leads.
func TestCompactionWaitsForAnAbsentReplica(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		settings := map[string]string{"log.cleaner.backoff.ms": "10", "auto.leader.rebalance.enable": "false", "transaction.state.log.num.partitions": "1",
			"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1", "producer.id.expiration.ms": "600000"}
		first := rig.StartNode(t, settings)
		txn := rig.ClusterClient(t, []*node.Server{first}, kgo.TransactionalID("t"))
		_, _, err := txn.ProducerID(ctx) // before the other brokers start, so that the first node is the coordinator
		check(err)
		second := rig.StartAt(t, node.Place{ID: 2, Roles: "broker", Controller: first}, settings)
		away := rig.StartAt(t, node.Place{ID: 3, Roles: "broker", Controller: first}, settings)
		cl := rig.ClusterClient(t, []*node.Server{first}, kgo.ProducerBatchCompression(kgo.NoCompression()))
		adm := kadm.NewClient(cl)
		check(rig.TopicCreated(adm.CreateTopic(ctx, 1, 3, map[string]*string{"cleanup.policy": new("compact"), "delete.retention.ms": new("0"),
			"segment.bytes": new("1048576"), "min.cleanable.dirty.ratio": new("0")}, "keyed")))
		leadWith := func(replicas ...int32) {
			_, err := adm.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"keyed": {0: replicas}})
			check(err)
			rig.Until(t, "the leader", func() bool {
				_, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"keyed": {0: {}}})
				check(err)
				return rig.PartitionsOf(t, ctx, adm, "keyed")[0].Leader == replicas[0]
			})
		}
		check(cl.ProduceSync(ctx, &kgo.Record{Topic: "keyed", Key: []byte("deleted"), Value: []byte("1")}, &kgo.Record{Topic: "keyed", Key: []byte("kept"), Value: []byte("1")}).FirstErr())
		leadWith(1, 2, 3)
		check(txn.BeginTransaction())
		check(txn.ProduceSync(ctx, &kgo.Record{Topic: "keyed", Key: []byte("aborted"), Value: []byte("1")}).FirstErr())

		rig.Stop(t, away)
		check(cl.ProduceSync(ctx, &kgo.Record{Topic: "keyed", Key: []byte("deleted")}).FirstErr())
		check(txn.EndTransaction(ctx, kgo.TryAbort))
		check(txn.BeginTransaction()) // the marker that ends this transaction must not commit the aborted one
		check(txn.ProduceSync(ctx, &kgo.Record{Topic: "keyed", Key: []byte("committed"), Value: []byte("1")}).FirstErr())
		check(txn.EndTransaction(ctx, kgo.TryCommit))
		compactAgain(t, ctx, cl, first, second)

		leadWith(2, 1, 3)
		check(away.Start())
		leadWith(3, 2, 1)
		want := []string{"kept=1", "committed=1"}
		if got := committedRecords(t, ctx, away, compactAgain(t, ctx, cl, away)); !slices.Equal(got, want) {
			t.Errorf("the replica serves %q, want %q, without the tombstone", got, want)
		}
	})
}
