package library

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig"
)

// With fsync, all records that were acknowledged or consumed survive a power cut of all nodes.
func TestPowerOffUnderLoad(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, Properties: quickTimeouts,
		Topics: []gregor.Topic{{Name: "orders", Partitions: 4, Configs: map[string]string{"gregor.fsync.enable": "true"}}}})
	for _, id := range c.IDs() { // so that syncs are under way at the power cut
		must(t, c.SlowDisk(gregor.Disk{Node: id, LogDir: 1}, time.Millisecond))
	}
	place := func(r *kgo.Record) string { return fmt.Sprint(r.Partition, "@", r.Offset, "=", string(r.Value)) }
	var mu sync.Mutex
	seen := map[string]bool{}
	note := func(r *kgo.Record) {
		mu.Lock()
		defer mu.Unlock()
		seen[place(r)] = true
	}
	fromStart := []kgo.Opt{kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	cl := connect(t, c.Addrs(), append(fromStart, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var load sync.WaitGroup
	for p := range 8 {
		load.Go(func() {
			for i := p; ctx.Err() == nil; i += 8 {
				if r, err := cl.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(i))).First(); err == nil {
					note(r)
				}
			}
		})
	}
	load.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(note)
		}
	})
	rig.Await(t, func() error {
		mu.Lock()
		defer mu.Unlock()
		if len(seen) < 100 {
			return fmt.Errorf("%d records so far", len(seen))
		}
		return nil
	})
	must(t, c.PowerOff(c.IDs()...))
	cancel()
	cl.Close()
	load.Wait()
	for _, id := range c.IDs() {
		must(t, c.RepairDisk(gregor.Disk{Node: id, LogDir: 1}))
	}
	must(t, c.Restart(c.IDs()...))
	must(t, c.WaitInSync(within(t, patience)))
	reader, limit := connect(t, c.Addrs(), fromStart...), within(t, patience)
	for missing := maps.Clone(seen); len(missing) > 0; {
		if limit.Err() != nil {
			t.Fatalf("%d of %d records are lost: %v", len(missing), len(seen), missing)
		}
		reader.PollFetches(limit).EachRecord(func(r *kgo.Record) { delete(missing, place(r)) })
	}
}

// With fsync, the state of transactions is durable too: decisions, offsets and markers.
func TestPowerOffDuringTransactions(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			properties := map[string]string{"gregor.fsync.enable": "true",
				"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
			maps.Copy(properties, quickTimeouts)
			c, ctx := start(t, gregor.ClusterOptions{Nodes: nodes, InMemory: true, Properties: properties}), within(t, patience)
			cl := connect(t, c.Addrs(), kgo.TransactionalID("x"))
			id, epoch, err := cl.ProducerID(ctx)
			must(t, err)
			_, err = kadm.NewClient(cl).CreateTopic(ctx, 1, int16(nodes), nil, "orders")
			must(t, err)
			must(t, cl.BeginTransaction())
			produce(t, cl, 0, 1)
			topics, err := kadm.NewClient(cl).ListTopics(ctx, "orders")
			must(t, err)
			rig.Await(t, func() error {
				resp, err := (&kmsg.TxnOffsetCommitRequest{TransactionalID: "x", Group: "g", ProducerID: id, ProducerEpoch: epoch, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{
					{Topic: "orders", TopicID: topics["orders"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7}}}}}).RequestWith(ctx, cl)
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
			})
			must(t, cl.EndTransaction(ctx, kgo.TryCommit))
			must(t, cl.BeginTransaction())
			produce(t, cl, 100, 101)
			must(t, c.PowerOff(c.IDs()...))
			cl.Close()
			must(t, c.Restart(c.IDs()...))
			must(t, c.WaitInSync(ctx))

			cl = connect(t, c.Addrs(), kgo.TransactionalID("x"))
			must(t, cl.BeginTransaction())
			produce(t, cl, 1, 2)
			must(t, cl.EndTransaction(ctx, kgo.TryCommit))
			offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, "g")
			if must(t, err); offsets["orders"][0].At != 7 {
				t.Fatalf("the group has the offsets %+v", offsets)
			}
			wantRecords(t, c.Addrs(), 2, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		})
	}
}
