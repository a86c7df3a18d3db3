package system

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// wideTopics is a cluster of three nodes with topics of many partitions.
type wideTopics struct {
	t          *testing.T
	ctx        context.Context
	nodes      []*node.Server
	adm        *kadm.Client
	producer   *kgo.Client
	names      []string
	partitions int32 // of each topic
}

func newWideTopics(t *testing.T, topics int, partitions int32) *wideTopics {
	ctx, cancel := context.WithTimeout(context.Background(), 9*time.Minute)
	t.Cleanup(cancel)
	w := &wideTopics{t: t, ctx: ctx, partitions: partitions}
	w.nodes, w.adm = rig.ThreeNodes(t, nil)
	w.producer = rig.ClusterClient(t, w.nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(1<<20))
	for i := range topics {
		w.names = append(w.names, fmt.Sprint("wide", i))
	}
	for _, name := range w.names {
		if err := rig.TopicCreated(w.adm.CreateTopic(w.ctx, w.partitions, 3, nil, name)); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// step runs f and logs how long it took, and how long a producer of another topic had to wait meanwhile.
func (w *wideTopics) step(what string, f func()) {
	other, began, longest := rig.ClusterClient(w.t, w.nodes, kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), time.Now(), time.Duration(0)
	defer other.Close()
	ctx, stop := context.WithCancel(w.ctx)
	var done sync.WaitGroup
	done.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			sent := time.Now()
			other.ProduceSync(ctx, &kgo.Record{Topic: "replicated"})
			longest = max(longest, time.Since(sent))
		}
	})
	defer done.Wait()
	defer stop()
	f()
	took := time.Since(began)
	stop()
	done.Wait()
	w.t.Logf("%s: %.1f s; another producer waited at most %.2f s", what, took.Seconds(), longest.Seconds())
}

// writeAll writes one record to each partition, and checks its offset.
func (w *wideTopics) writeAll(offset int64) {
	var records []*kgo.Record
	for _, name := range w.names {
		for p := range w.partitions {
			records = append(records, &kgo.Record{Topic: name, Partition: p, Value: []byte("v")})
		}
	}
	for _, r := range w.producer.ProduceSync(w.ctx, records...) {
		if r.Err != nil || r.Record.Offset != offset {
			w.t.Fatalf("%s-%d: offset %d, want %d: %v", r.Record.Topic, r.Record.Partition, r.Record.Offset, offset, r.Err)
		}
	}
}

// rejoin starts a node and waits until all replicas are in sync.
func (w *wideTopics) rejoin(s *node.Server) {
	if err := s.Start(); err != nil {
		w.t.Fatal(err)
	}
	for adm := rig.AdminOf(w.t, s); ; time.Sleep(time.Duration(len(w.names)) * 50 * time.Millisecond) {
		topics, err := adm.ListTopics(w.ctx, w.names...)
		if err != nil {
			w.t.Fatal(err)
		}
		complete := 0
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) == 3 {
				complete++
			}
		})
		if complete == len(w.names)*int(w.partitions) {
			return
		}
	}
}

func (w *wideTopics) run() {
	t, s := w.t, w.nodes[2]
	w.step("first write", func() { w.writeAll(0) })
	w.step("clean stop", func() {
		if code, err := s.Term(3 * time.Minute); code != 0 || err != nil {
			t.Fatal(code, err)
		}
	})
	w.step("return to the ISR", func() { w.rejoin(s) })
	w.step("second write", func() { w.writeAll(1) })
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	w.step("return after kill -9", func() { w.rejoin(s) })
	w.step("deletion", func() {
		if _, err := w.adm.DeleteTopics(w.ctx, w.names...); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the folders are renamed", func() bool {
			list, err := os.ReadDir(s.LogDir())
			return err == nil && !slices.ContainsFunc(list, func(e os.DirEntry) bool {
				return strings.HasPrefix(e.Name(), "wide") && !strings.HasSuffix(e.Name(), "-delete")
			})
		})
	})
	if out := s.Output(); strings.Contains(out, "stray") || strings.Contains(out, "too many open files") {
		t.Error(out)
	}
}

// Enough logs are written that they are saved together, and that followers queue them.
func TestManyWrittenPartitions(t *testing.T) {
	t.Parallel()
	newWideTopics(t, 1, 450).run()
}

func TestScaleManyWrittenPartitions(t *testing.T) {
	slow.Scale(t)
	newWideTopics(t, 15, 1000).run()
}
