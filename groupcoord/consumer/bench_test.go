package consumer

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// crowd is a stable group of many members and partitions.
type crowd struct {
	gs        *Groups
	at        modern.DecisionContext
	testImage *testImage
	n         int
}

func newCrowd(t testing.TB, members, partitions int) *crowd {
	cfg := testConfig()
	cfg.MaxSize = 1 << 30
	c := &crowd{gs: New(cfg), testImage: &testImage{topics: map[string]modern.Topic{"t": {Name: "t", ID: ids.TopicID{1}, Partitions: int32(partitions)}}}}
	c.at = modern.DecisionContext{Now: 1_000_000, Image: c.testImage}
	for range members {
		c.join(t)
	}
	c.rest(t)
	return c
}

func (c *crowd) request(id string, epoch int32) *HeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", id, epoch, -1
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 60_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return &HeartbeatRequest{Req: r, ClientID: "c", Host: "/h"}
}

func (c *crowd) join(t testing.TB) string {
	c.n++
	id := fmt.Sprintf("member-%08d", c.n)
	g := c.gs.Get("g")
	if g == nil {
		g = c.gs.Create("g")
	}
	_, d, bad := c.gs.Heartbeat(g, c.request(id, 0), nil, c.at)
	if bad != nil {
		t.Fatal(bad.Message)
	}
	c.append(t, d.Records)
	return id
}

func (c *crowd) append(t testing.TB, list []runtime.Record) {
	for _, r := range list {
		replay(t, c.gs, r, false, c.at.Now)
	}
	c.gs.TakeEvents()
}

// rest() sends heartbeats until all members are in the same epoch. The members revoke partitions
// immediately.
func (c *crowd) rest(t testing.TB) {
	g := c.gs.Get("g")
	for g.State() != Stable {
		c.at.Now += 2_000
		for at, ok := c.gs.Deadline(); ok && at <= c.at.Now; at, ok = c.gs.Deadline() {
			c.append(t, c.gs.Expire(c.at).Records)
		}
		for _, m := range append([]*Member{}, g.List...) {
			b := c.request(m.ID, m.Epoch)
			if m.Status == MemberUnrevoked {
				b.Req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			}
			_, d, bad := c.gs.Heartbeat(g, b, nil, c.at)
			if bad != nil {
				t.Fatal(bad.Message)
			}
			c.append(t, d.Records)
		}
	}
}

func TestHeartbeatWithoutNewsAllocatesNothing(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	c := newCrowd(t, 20, 10)
	g := c.gs.Get("g")
	b := c.request("member-00000007", g.Epoch)
	if n := testing.AllocsPerRun(100, func() {
		c.at.Now++
		if r, d, bad := c.gs.Heartbeat(g, b, nil, c.at); bad != nil || r.Assignment || d.Records != nil {
			t.Fatalf("%+v %+v %v", r, d, bad)
		}
	}); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}

// When one member joins a large group, records are written for the new member, and for the members
// that give partitions to the new member. No records are written for the other members.
func TestAJoinWritesFewRecords(t *testing.T) {
	c := newCrowd(t, 300, 1000)
	g := c.gs.Get("g")
	c.at.Now += 10_000
	id := fmt.Sprintf("member-%08d", c.n+1)
	_, d, bad := c.gs.Heartbeat(g, c.request(id, 0), nil, c.at)
	if bad != nil || len(d.Records) > 10 {
		t.Fatalf("%d records, %v", len(d.Records), bad)
	}
}

func BenchmarkHeartbeatWithoutNews(b *testing.B) {
	c := newCrowd(b, 1000, 1000)
	g := c.gs.Get("g")
	beats := make([]*HeartbeatRequest, 1000)
	for i := range beats {
		beats[i] = c.request(fmt.Sprintf("member-%08d", i+1), g.Epoch)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		c.gs.Heartbeat(g, beats[i%len(beats)], nil, c.at)
	}
}

// BenchmarkOneMore measures one member's join to a large group: decision, assignment and
// replay. The other members send no heartbeats.
func BenchmarkOneMore(b *testing.B) {
	for _, size := range []struct{ members, partitions int }{{10_000, 5_000}, {100_000, 100_000}} {
		b.Run(fmt.Sprint(size.members), func(b *testing.B) {
			c := newCrowd(b, size.members, size.partitions)
			for b.Loop() {
				c.at.Now += 10_000
				c.join(b)
			}
		})
	}
}
