package integration

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin/txn"
)

// begin starts a transaction and writes values to a topic.
func begin(t *testing.T, ctx context.Context, cl *kgo.Client, topic string, values ...string) {
	t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for _, v := range values {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// readValues reads a topic up to the given number of records.
func readValues(t *testing.T, ctx context.Context, srv *node.Server, topic string, level kgo.IsolationLevel, want int) (values []string) {
	t.Helper()
	cl := rig.Client(t, srv, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(level))
	defer cl.Close()
	for len(values) < want {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(values), want, err)
		}
		f.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	slices.Sort(values)
	return values
}

// TestTransactionsCommitAndAbort checks with each version of the transaction protocol that
// read_committed consumers see the committed records and no others.
func TestTransactionsCommitAndAbort(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"})
		ctx := rig.Context(t)
		admin := rig.Client(t, srv)
		adm := kadm.NewClient(admin)
		for _, level := range []int16{2, 1, 0} { // 2 is the default of a new cluster
			t.Log(fmt.Sprint("transaction.version ", level))
			if level < 2 {
				setTransactionVersion(t, ctx, admin, level)
			}
			topic := fmt.Sprint("txn", level)
			if _, err := adm.CreateTopic(ctx, 3, 1, nil, topic); err != nil {
				t.Fatal(err)
			}
			cl := rig.Client(t, srv, kgo.TransactionalID(topic))
			var all, committed []string
			for i := range 20 {
				values := []string{fmt.Sprintf("%02d-a", i), fmt.Sprintf("%02d-b", i), fmt.Sprintf("%02d-c", i)}
				begin(t, ctx, cl, topic, values...)
				commit := i%3 != 1
				if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
					t.Fatalf("transaction %d: %v", i, err)
				}
				all = append(all, values...)
				if commit {
					committed = append(committed, values...)
				}
			}
			if got := readValues(t, ctx, srv, topic, kgo.ReadCommitted(), len(committed)); !slices.Equal(got, committed) {
				t.Errorf("committed: %v, want %v", got, committed)
			}
			if got := readValues(t, ctx, srv, topic, kgo.ReadUncommitted(), len(all)); !slices.Equal(got, all) {
				t.Errorf("all: %v, want %v", got, all)
			}
		}
	})
}

// setTransactionVersion finalizes a level of transaction.version.
func setTransactionVersion(t *testing.T, ctx context.Context, cl *kgo.Client, level int16) {
	t.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = "transaction.version", level, 2 // upgrade type 2 allows a safe downgrade
	req.TimeoutMillis, req.FeatureUpdates = 10_000, append(req.FeatureUpdates, u)
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestOffsetsCommitWithTheTransaction checks that a committed transaction also commits the group's
// offsets, and that an aborted transaction leaves them unchanged. Therefore every record is
// transformed exactly once.
func TestOffsetsCommitWithTheTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"})
		ctx := rig.Context(t)
		cl := rig.Client(t, srv)
		if _, err := kadm.NewClient(cl).CreateTopics(ctx, 2, 1, nil, "in", "out"); err != nil {
			t.Fatal(err)
		}
		const records = 500
		var want []string
		for i := range records {
			want = append(want, fmt.Sprintf("%04d", i))
			cl.Produce(ctx, &kgo.Record{Topic: "in", Value: []byte(want[i])}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		if err := cl.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		for round, done := 0, 0; done < records; round++ {
			done += transform(t, ctx, srv, round, records-done)
		}
		if got := readValues(t, ctx, srv, "out", kgo.ReadCommitted(), records); !slices.Equal(got, want) {
			t.Errorf("%d records, want each of %d once", len(got), records)
		}
	})
}

// transform copies records from the topic "in" to the topic "out" in up to four transactions. Every
// second transaction is aborted. transform returns the number of committed records. The next call
// continues from the committed offsets.
func transform(t *testing.T, ctx context.Context, srv *node.Server, round, left int) (committed int) {
	t.Helper()
	s, err := kgo.NewGroupTransactSession(kgo.Dialer(loopback.DialContext), kgo.SeedBrokers(srv.Addr()), kgo.TransactionalID("copy"), kgo.ConsumerGroup("copy"), kgo.ConsumeTopics("in"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i := 0; i < 4 && committed < left; i++ {
		f := s.PollRecords(ctx, 60)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		if err := s.Begin(); err != nil {
			t.Fatal(err)
		}
		f.EachRecord(func(r *kgo.Record) { s.Produce(ctx, &kgo.Record{Topic: "out", Value: r.Value}, nil) })
		ok, err := s.End(ctx, kgo.TransactionEndTry((i+round)%2 == 0))
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			committed += f.NumRecords()
		}
	}
	return committed
}

// TestForgottenTransactionIsFoundAndAborted leaves a transaction open, so that read_committed
// consumers must wait. `gregor txn` must name the producer of this transaction. After the abort, the
// consumers continue.
func TestForgottenTransactionIsFoundAndAborted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"gregor.http.listener": "127.0.0.1:0"})
		ctx := rig.Context(t)
		cl := rig.Client(t, srv)
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		metrics := func() string { return rig.GetPage(t, rig.HTTPAddress(t, srv)+"/metrics") }
		before := time.Now()
		begin(t, ctx, rig.Client(t, srv, kgo.TransactionalID("forgotten"), kgo.TransactionTimeout(5*time.Minute)), "t", "never committed")
		after := time.Now()
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("waits")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		list, err := txn.Describe(ctx, cl)
		if err != nil || len(list) != 1 || list[0].ID != "forgotten" || list[0].State != "Ongoing" || !slices.Equal(list[0].Partitions, []txn.Partition{{Topic: "t", Held: 2}}) {
			t.Fatalf("%+v, %v", list, err)
		}
		held := fmt.Sprintf(`gregor_open_transaction_offsets{partition="0",producer_id="%d",topic="t"} 2`, list[0].ProducerID)
		rig.Until(t, held, func() bool { return strings.Contains(metrics(), held+"\n") })
		_, started, _ := strings.Cut(metrics(), fmt.Sprintf(`gregor_open_transaction_start_timestamp_seconds{partition="0",producer_id="%d",topic="t"} `, list[0].ProducerID))
		started, _, _ = strings.Cut(started, "\n")
		if s, err := strconv.ParseFloat(started, 64); err != nil || int64(s*1000+0.5) < before.UnixMilli() || int64(s*1000+0.5) > after.UnixMilli() {
			t.Errorf("the transaction started at %q, want %d to %d ms", started, before.UnixMilli(), after.UnixMilli())
		}
		if _, err := txn.Abort(ctx, cl, "forgotten"); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "metrics without an open transaction", func() bool { return !strings.Contains(metrics(), "gregor_open_transaction_offsets{") })
		if got := readValues(t, ctx, srv, "t", kgo.ReadCommitted(), 1); got[0] != "waits" {
			t.Fatalf("read %v", got)
		}
	})
}

// TestTransactionsAcrossBrokers checks transactions whose coordinator and partitions are on different
// brokers. Each transaction must end in all its partitions, even if one of the brokers is killed.
func TestTransactionsAcrossBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes, _ := rig.ThreeNodes(t, map[string]string{"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2"})
		ctx := rig.Context(t)
		var want []string
		for producer := range 3 {
			cl := rig.ClusterClient(t, nodes, kgo.TransactionalID(fmt.Sprint("across-", producer)), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			for i := range 12 {
				if producer == 1 && i == 6 {
					if err := nodes[2].Kill(); err != nil {
						t.Fatal(err)
					}
				}
				values := make([]string, rig.ReplicatedParts)
				for p := range values {
					values[p] = fmt.Sprintf("%d-%02d-%d", producer, i, p)
				}
				begin(t, ctx, cl, "replicated", values...)
				commit := i%3 != 1
				if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
					t.Fatalf("producer %d, transaction %d: %v", producer, i, err)
				}
				if commit {
					want = append(want, values...)
				}
			}
		}
		if got := readValues(t, ctx, nodes[0], "replicated", kgo.ReadCommitted(), len(want)); !slices.Equal(got, want) {
			t.Errorf("%d records, want %d", len(got), len(want))
		}
	})
}
