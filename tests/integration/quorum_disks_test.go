//go:build synctests

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// withEachVoter runs a test for each of three voters, so also for the active controller.
func withEachVoter(t *testing.T, test func(t *testing.T, r *rig.Rig, id int)) {
	for id := 1; id <= 3; id++ {
		t.Run(fmt.Sprint(id), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				r := rig.Start(t, rig.Options{Nodes: 3}, kgo.DefaultProduceTopic("t"))
				r.CreateTopic("t", nil, []int32{int32(id), int32(id%3 + 1)})
				test(t, r, id)
			})
		})
	}
}

// The links have no latency, so a request that is repeated without a pause stops the clock.
func TestWipedVoterRejoinsWithoutABusyLoop(t *testing.T) {
	withEachVoter(t, func(_ *testing.T, r *rig.Rig, id int) {
		r.Kill(id)
		r.Must(r.WipeDisk(cluster.Disk{Node: id}))
		time.Sleep(10 * time.Second)
		r.Restart(id)
		r.Must(r.WaitInSync(r.Ctx))
	})
}

func TestNodeEndsSoonAfterItsMetadataDisk(t *testing.T) {
	withEachVoter(t, func(t *testing.T, r *rig.Rig, id int) {
		r.Must(r.Client.ProduceSync(r.Ctx, kgo.StringRecord("before")).FirstErr())
		r.Must(r.SetDiskFault(cluster.Disk{Node: id, LogDir: cluster.MetadataDir}, faultdisk.Fault{Fails: true}))
		if time.Sleep(3 * time.Second); r.Err(id) == nil {
			t.Errorf("node %d still runs", id)
		}
		r.Must(r.Client.ProduceSync(r.Ctx, kgo.StringRecord("after")).FirstErr())
		var got []string
		for reader := r.NewClient(kgo.ConsumeTopics("t")); len(got) < 2 && r.Ctx.Err() == nil; {
			reader.PollFetches(r.Ctx).EachRecord(func(rec *kgo.Record) { got = append(got, string(rec.Value)) })
		}
		if fmt.Sprint(got) != "[before after]" {
			t.Errorf("the topic has %q", got)
		}
	})
}
