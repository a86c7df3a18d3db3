//go:build synctests

package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A monitor asks for one group after the other, so it must not wait for the leader of a new partition.
func TestMonitorDoesNotWaitForASilentLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTailCluster(t)
		cl := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t", "new"), kgo.ServerSideBalancer(), kgo.DisableAutoCommit())
		c.wantFirst(cl, "t", 0, "late")
		c.Must(cl.CommitUncommittedOffsets(c.Ctx))
		c.CreateTopic("new", nil, []int32{2})
		monitor, byName := kadm.NewClient(c.Client), c.NewClient(kgo.MaxVersions(kversion.V3_0_0()))
		isListed := func() bool {
			all, err := monitor.FetchOffsets(c.Ctx, "g")
			c.Must(err)
			o, found := all.Lookup("new", 0)
			named := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1,
				Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "new", Partitions: []int32{0}}}}}}
			resp, err := named.RequestWith(c.Ctx, byName.Broker(1))
			c.Must(err)
			return found && o.At == 0 && resp.Groups[0].Topics[0].Partitions[0].Offset == 0
		}
		c.Until("the new partition is listed", isListed)
		cl.Close()

		countWaits := func() (waits int) {
			for range 100 {
				began := time.Now()
				if !isListed() {
					t.Fatal("the new partition is missing")
				}
				if time.Since(began) > 100*time.Millisecond {
					waits++
				}
			}
			return waits
		}
		c.Must(c.Cluster.Cut(1, 2))
		if waits := countWaits(); waits > 0 {
			t.Fatalf("%d requests have waited for a leader that hangs", waits)
		}
		c.Kill(2)
		time.Sleep(time.Minute)
		if waits := countWaits(); waits > 0 {
			t.Fatalf("%d requests have waited for a partition without a leader", waits)
		}
	})
}
