package integration

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
)

// No fetch waits here, so the follower closes its connection between two fetches.
func TestReplacedLeaderRefusesClientsWhenItsFollowerHasDisconnected(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"replica.fetch.wait.max.ms": "0"}})
		c.Must(c.SetLink(1, 2, faultnet.Link{Latency: 20 * time.Millisecond}))
		c.CreateTopic("t", nil, []int32{1, 2})
		c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		c.Must(c.Cut(1, 3))
		latest := func(broker int) error {
			req := kmsg.NewPtrListOffsetsRequest()
			req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}
			cl := c.NewClient(kgo.SeedBrokers(c.Addr(broker)))
			defer cl.Close()
			resp, err := req.RequestWith(c.Ctx, cl.SeedBrokers()[0])
			c.Must(err)
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		c.Await(func() error { return latest(2) })
		if !rig.Within(time.Second, func() bool { return errors.Is(latest(1), kerr.NotLeaderForPartition) }) {
			t.Error("both brokers answer as the leader")
		}
	})
}
