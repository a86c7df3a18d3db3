package gregor_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
)

// With flush.messages=1, all records that were acknowledged or consumed survive a power cut of all nodes.
func TestPowerOffUnderLoad(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, Properties: quickTimeouts,
		Topics: []gregor.Topic{{Name: "orders", Partitions: 4, Configs: map[string]string{"flush.messages": "1"}}}})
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
	eventually(t, func() error {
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
