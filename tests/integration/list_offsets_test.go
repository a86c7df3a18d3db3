package integration

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestFollowerListsOffsetsOnlyForTheDebuggingReplica(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const follower, noReplica = 2, 3
		c := rig.Start(t, rig.Options{Nodes: 3})
		c.CreateTopic("t", nil, []int32{1, follower})
		cl := c.NewClient()
		c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		for _, tc := range []struct {
			broker           int
			replicaID, epoch int32
			offset           int64
			err              error
		}{
			{follower, -2, -1, 1, nil},
			{follower, -2, 0, 1, nil},
			{follower, -2, 1, -1, kerr.UnknownLeaderEpoch},
			{follower, -1, -1, -1, kerr.NotLeaderForPartition},
			{follower, 1, -1, -1, kerr.NotLeaderForPartition},
			{noReplica, -2, -1, -1, kerr.NotLeaderForPartition},
		} {
			req := &kmsg.ListOffsetsRequest{ReplicaID: tc.replicaID, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t",
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: tc.epoch, Timestamp: -1}}}}}
			c.Await(func() error { // the broker without a replica may not know the topic yet
				resp, err := req.RequestWith(c.Ctx, cl.Broker(tc.broker))
				if err != nil {
					return err
				}
				got := resp.Topics[0].Partitions[0]
				if err := kerr.ErrorForCode(got.ErrorCode); got.Offset != tc.offset || err != tc.err {
					return fmt.Errorf("offset %d and error %v, want %+v", got.Offset, err, tc)
				}
				return nil
			})
		}
	})
}
