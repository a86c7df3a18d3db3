package integration

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// cable opens the network connections of a client, and can close them all to simulate a failure.
type cable struct {
	mu    bubble.Mutex // held during a dial, which takes virtual time
	cut   bool
	conns []net.Conn
}

func (c *cable) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut {
		return nil, errors.New("cut")
	}
	nc, err := loopback.DialContext(ctx, network, addr)
	if err == nil {
		c.conns = append(c.conns, nc)
	}
	return nc, err
}

func (c *cable) set(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = cut
	for _, nc := range c.conns {
		nc.Close()
	}
	c.conns = nil
}

// Twenty consumers of a share group read one partition. Five of them lose their connection before they
// have acknowledged their records. The other consumers must get these records at once, not only after
// the acquisition locks have expired, which takes longer than the test.
func TestRecordsOfLostShareConsumersGoToTheOthers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, map[string]string{"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
			"group.share.record.lock.duration.ms": "600000", "group.share.max.record.lock.duration.ms": "600000"})
		ctx, cancel := context.WithCancel(rig.Context(t))
		defer cancel()
		admin := rig.Client(t, srv)
		if _, err := kadm.NewClient(admin).CreateTopic(ctx, 1, 1, nil, "queue"); err != nil {
			t.Fatal(err)
		}
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
				// A record may be delivered to all five consumers that lose their connections. The default limit is
				// five deliveries, so no other consumer would then get the record.
				{Name: "share.delivery.count.limit", Value: kmsg.StringPtr("10")}}}}
		if resp, err := set.RequestWith(ctx, admin); err != nil || resp.Resources[0].ErrorCode != 0 {
			t.Fatal(err, resp)
		}
		const records = 1000
		for range records / 20 {
			batch := make([]*kgo.Record, 20)
			for i := range batch {
				batch[i] = &kgo.Record{Topic: "queue", Value: []byte("job")}
			}
			if err := admin.ProduceSync(ctx, batch...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		var mu sync.Mutex
		got := map[int64]bool{}
		var consumers sync.WaitGroup
		for i := range 20 {
			line := &cable{}
			cl := rig.Client(t, srv, kgo.ConsumeTopics("queue"), kgo.ShareGroup("workers"), kgo.ShareMaxRecords(20), kgo.Dialer(line.dial),
				kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
			t.Cleanup(func() { line.set(false) }) // allow connections again, so that the client can leave the group
			consumers.Go(func() {
				for ctx.Err() == nil {
					fetched := cl.PollFetches(ctx)
					if i < 5 && fetched.NumRecords() > 0 {
						line.set(true)
						return
					}
					mu.Lock()
					fetched.EachRecord(func(r *kgo.Record) { got[r.Offset] = true })
					if len(got) == records {
						cancel()
					}
					mu.Unlock()
				}
			})
		}
		consumers.Wait()
		if len(got) != records {
			t.Fatalf("%d of %d records", len(got), records)
		}
	})
}
