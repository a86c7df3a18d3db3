package integration

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// fetchedFrom counts the bytes in the fetch responses of each broker.
type fetchedFrom struct {
	mu    sync.Mutex
	bytes map[int32]int
}

func (f *fetchedFrom) OnBrokerRead(b kgo.BrokerMetadata, key int16, n int, _, _ time.Duration, _ error) {
	if key != 1 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bytes[b.NodeID] += n
}

// A consumer reads from the follower in its rack. The follower must learn at once that a record is
// committed, not only when the next record arrives.
func TestConsumersReadInTheirRack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, map[string]string{"broker.session.timeout.ms": "600000"}) // so that the leader stays the same
		var nodes []*node.Server
		for id := 1; id <= 2; id++ {
			nodes = append(nodes, rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: ctrl}, map[string]string{"broker.rack": fmt.Sprint("rack-", id),
				"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector", "replica.fetch.wait.max.ms": "25000", "broker.session.timeout.ms": "60000", "replica.lag.time.max.ms": "60000"}))
		}
		ctx, from := rig.Context(t), &fetchedFrom{bytes: map[int32]int{}}
		producer := rig.ClusterClient(t, nodes, kgo.DefaultProduceTopic("racks"), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0))
		adm := rig.AdminOf(t, nodes[0])
		if _, err := adm.CreateTopic(ctx, 1, 2, nil, "racks"); err != nil {
			t.Fatal(err)
		}
		leader := rig.PartitionsOf(t, ctx, adm, "racks")[0].Leader
		follower := 3 - leader
		consumer := rig.ClusterClient(t, nodes, kgo.ConsumeTopics("racks"), kgo.Rack(fmt.Sprint("rack-", follower)), kgo.WithHooks(from),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		const count = 50
		for n := range count {
			if err := producer.ProduceSync(ctx, &kgo.Record{Value: fmt.Append(nil, n)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err0(); err != nil {
				t.Fatalf("record %d: %v", n, err)
			}
			if r := fetches.Records(); len(r) != 1 || string(r[0].Value) != fmt.Sprint(n) {
				t.Fatalf("record %d: read %d", n, len(r))
			}
		}
		from.mu.Lock()
		defer from.mu.Unlock()
		if from.bytes[follower] <= from.bytes[leader] {
			t.Errorf("bytes fetched by broker: %v; the leader is %d", from.bytes, leader)
		}
	})
}
