package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// traffic is a producer that sends records to every partition of "replicated" with acks=all, until the
// method `judge` stops it.
type traffic struct {
	cl     *kgo.Client
	cancel context.CancelFunc
	done   chan struct{}
	sent   *load.History
	served [rig.ReplicatedParts]atomic.Int64 // when the latest acknowledged record of each partition was sent
}

func produceTo(t *testing.T, nodes []*node.Server) *traffic {
	ctx, cancel := context.WithCancel(context.Background())
	tr := &traffic{cancel: cancel, done: make(chan struct{}), sent: load.NewHistory("replicated", rig.ReplicatedParts),
		cl: rig.ClusterClient(t, nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))}
	go tr.run(ctx)
	return tr
}

func (tr *traffic) run(ctx context.Context) {
	defer close(tr.done)
	pause := time.NewTicker(2 * time.Millisecond)
	defer pause.Stop()
	producer := tr.sent.NewProducer(1, 8)
	for ctx.Err() == nil {
		for p := range int32(rig.ReplicatedParts) {
			producer.Send(context.Background(), tr.cl, p, func(s history.Send, err error) {
				if err == nil {
					tr.served[p].Store(s.Invoked)
				}
			})
		}
		select {
		case <-ctx.Done():
		case <-pause.C:
		}
	}
}

// goesOn waits until every partition has acknowledged a record that was sent after the call.
func (tr *traffic) goesOn(t *testing.T) {
	t.Helper()
	began := tr.sent.Now()
	for p := range tr.served {
		rig.Until(t, fmt.Sprint("an acknowledgement of partition ", p), func() bool { return tr.served[p].Load() > began })
	}
}

// judge ends the traffic and stops the nodes cleanly. It compares the acknowledged records with the
// log of each replica.
func (tr *traffic) judge(t *testing.T, nodes []*node.Server) {
	t.Helper()
	tr.cancel()
	<-tr.done
	if err := tr.cl.Flush(rig.Context(t)); err != nil {
		t.Fatal(err)
	}
	inSync(t, nodes)
	var logs []history.Log
	for p := range int32(rig.ReplicatedParts) {
		logs = append(logs, readBack(t, nodes, p))
	}
	for _, v := range tr.sent.Check(logs) {
		t.Error(v)
	}
	for _, s := range nodes {
		if code, err := s.Term(time.Minute); err != nil || code != 0 {
			t.Fatalf("node %d: exit code %d, %v", s.ID(), code, err)
		}
	}
	for p := range rig.ReplicatedParts {
		name := fmt.Sprint("replicated-", p)
		first := logBytes(t, nodes[0], name)
		for _, s := range nodes[1:] {
			if !bytes.Equal(first, logBytes(t, s, name)) {
				t.Errorf("%s: nodes 1 and %d hold different records", name, s.ID())
			}
		}
	}
}

// inSync waits until all replicas of every partition are in sync. It asks every node, because some
// nodes may still have the metadata from before a restart. The restarted node has newer metadata.
func inSync(t *testing.T, nodes []*node.Server) {
	t.Helper()
	ctx := rig.Context(t)
	for _, s := range nodes {
		adm := rig.AdminOf(t, s)
		rig.Until(t, fmt.Sprintf("node %d: all replicas are in sync", s.ID()), func() bool {
			topics, err := adm.ListTopics(ctx, "replicated")
			parts := topics["replicated"].Partitions
			return err == nil && len(parts) == rig.ReplicatedParts && !slices.ContainsFunc(parts.Sorted(), func(p kadm.PartitionDetail) bool {
				return len(p.ISR) != len(nodes) || p.Leader < 0
			})
		})
	}
}

func readBack(t *testing.T, nodes []*node.Server, partition int32) history.Log {
	t.Helper()
	ctx := rig.Context(t)
	cl := rig.ClusterClient(t, nodes, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"replicated": {partition: kgo.NewOffset().AtStart()}}))
	var end kadm.ListedOffset
	rig.Until(t, "the end offset", func() bool {
		ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, "replicated")
		end, _ = ends.Lookup("replicated", partition)
		return err == nil && end.Err == nil && end.Offset > 0
	})
	out := history.Log{End: end.Offset}
	for int64(len(out.Records)) < end.Offset {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("partition %d at %d of %d: %v", partition, len(out.Records), end.Offset, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			out.Records = append(out.Records, load.Seen(r))
		})
	}
	return out
}

// logBytes returns the contents of a partition's segments, one after another.
func logBytes(t *testing.T, s *node.Server, partition string) []byte {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(s.Dir(), "*", partition, "*.log"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no segments of %s on node %d: %v", partition, s.ID(), err)
	}
	slices.Sort(names)
	var all []byte
	for _, n := range names {
		b, err := os.ReadFile(n)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, b...)
	}
	return all
}

// Each node is killed and started again, and later stopped cleanly and started again. Meanwhile
// producers continue. No acknowledged record is lost, and in the end all replicas are identical.
func TestReplicationOutlivesEveryNode(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes, _ := rig.ThreeNodes(t, map[string]string{"num.replica.fetchers": "2"})
		tr := produceTo(t, nodes)
		tr.goesOn(t)
		for _, s := range nodes {
			if err := s.Kill(); err != nil {
				t.Fatal(err)
			}
			tr.goesOn(t)
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			inSync(t, nodes)
			tr.goesOn(t)
		}
		for _, s := range nodes {
			rig.Restart(t, s)
			inSync(t, nodes)
			tr.goesOn(t)
		}
		tr.judge(t, nodes)
	})
}

// Partitions move to other fetchers while producers continue. No acknowledged record is lost, and in the end all
// replicas are identical.
func TestNumberOfFetchersChangesUnderLoad(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes, adm := rig.ThreeNodes(t, nil)
		tr := produceTo(t, nodes)
		for _, n := range []string{"2", "4", "8", "5", "3"} {
			tr.goesOn(t)
			change := []kadm.AlterConfig{{Name: "num.replica.fetchers", Value: &n}}
			results, err := adm.AlterBrokerConfigs(rig.Context(t), change)
			if err != nil || results[0].Err != nil {
				t.Fatal(err, results)
			}
		}
		tr.goesOn(t)
		tr.judge(t, nodes)
	})
}

// While a partition has fewer in-sync replicas than min.insync.replicas, the broker refuses records
// with acks=all.
func TestTooFewReplicasInSync(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		nodes, adm := rig.ThreeNodes(t, map[string]string{"gregor.http.listener": "127.0.0.1:0"})
		ctx, all := rig.Context(t), "3"
		if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": &all}, "strict")); err != nil {
			t.Fatal(err)
		}
		cl := rig.ClusterClient(t, nodes)
		until := func(want error) {
			t.Helper()
			for {
				err := produceOnce(ctx, cl, adm, "strict")
				if errors.Is(err, want) {
					return
				}
				if ctx.Err() != nil {
					t.Fatalf("the last answer was %v, not %v", err, want)
				}
			}
		}
		until(nil)
		if err := nodes[2].Kill(); err != nil {
			t.Fatal(err)
		}
		until(kerr.NotEnoughReplicas)
		if err := nodes[2].Start(); err != nil {
			t.Fatal(err)
		}
		until(nil)
		for _, name := range []string{"kafka_server_replicamanager_isrshrinks_total", "kafka_server_replicamanager_isrexpands_total", "kafka_server_brokertopicmetrics_replicationbytesin_total"} {
			rig.Until(t, name, func() bool { return total(t, nodes[:2], name) > 0 })
		}
	})
}

// total returns the sum of a metric over several nodes. The metric must not have labels.
func total(t *testing.T, nodes []*node.Server, name string) (sum float64) {
	t.Helper()
	for _, s := range nodes {
		page := rig.GetPage(t, rig.HTTPAddress(t, s)+"/metrics")
		found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(page)
		if found == nil {
			t.Fatalf("/metrics of node %d lacks %s", s.ID(), name)
		}
		v, err := strconv.ParseFloat(found[1], 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += v
	}
	return sum
}

// produceOnce sends one record with acks=all to the leader of partition 0. It returns the error that
// the leader's response contains.
func produceOnce(ctx context.Context, cl *kgo.Client, adm *kadm.Client, topic string) error {
	topics, err := adm.ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	b := batch.NewBuilder(batch.Options{})
	b.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
	records, err := b.Bytes()
	if err != nil {
		return err
	}
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = records
	in := kmsg.NewProduceRequestTopic()
	in.Topic, in.TopicID, in.Partitions = topic, topics[topic].ID, []kmsg.ProduceRequestTopicPartition{part}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, 500, []kmsg.ProduceRequestTopic{in}
	resp, err := req.RequestWith(ctx, cl.Broker(int(topics[topic].Partitions[0].Leader)))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
