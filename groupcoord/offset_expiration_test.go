package groupcoord

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const testRetentionMs = 20_000 // less than a session

// quietGroup is the group g, whose only offset in the topic t is older than the retention time. A member reads t.
type quietGroup struct {
	*testCoordinator
	t      *testing.T
	member *consumerClient
	epoch  ids.LeaderEpoch
}

func newQuietGroup(t *testing.T) *quietGroup {
	h := newTestCoordinator(func(c *Config) { c.OffsetsRetention, c.OffsetsRetentionCheck = testRetentionMs, 1000 })
	t.Cleanup(h.close)
	h.lead(1)
	ask(h.svc.OffsetCommit, commitOf("g", "t", 8, 5))
	g := &quietGroup{testCoordinator: h, t: t, member: &consumerClient{h: h, id: "m"}, epoch: 1}
	g.member.heartbeat(nil)
	g.wantAfter(30, 5)
	return g
}

// wantAfter lets some seconds pass, and checks the offset.
func (g *quietGroup) wantAfter(seconds int, want int64) {
	g.t.Helper()
	for range seconds {
		g.clock.Advance(1000)
		synctest.Wait()
	}
	if got := ask(g.svc.OffsetFetch, fetchOf("g", 8, "t", 0)).Groups[0].Topics[0].Partitions[0].Offset; got != want {
		g.t.Fatalf("the offset is %d, want %d", got, want)
	}
}

func (g *quietGroup) changeCoordinator() {
	g.resign()
	for p := range int32(2) {
		g.log.Compact(p, func(runtimetest.Record) bool { return true })
	}
	g.epoch++
	g.lead(g.epoch)
}

func leaveGroup(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -1 }

func readOnlyU(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = []string{"u"} }

func TestRetentionStartsWhenAGroupStopsReading(t *testing.T) {
	for name, stop := range map[string]func(*quietGroup){
		"the member leaves":              func(g *quietGroup) { g.member.heartbeat(leaveGroup) },
		"the member reads another topic": func(g *quietGroup) { g.member.heartbeat(readOnlyU) },
		"a classic member asks for an id": func(g *quietGroup) {
			g.member.heartbeat(leaveGroup)
			r := (&eager{name: "classic"}).joinRequest()
			r.Version, r.Protocols[0].Metadata = 4, classicMetadata("t")
			g.svc.JoinGroup(Caller{}, r, func(*kmsg.JoinGroupResponse) {})
			synctest.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newQuietGroup(t)
				stop(g)
				g.wantAfter(10, 5)
				g.changeCoordinator()
				g.wantAfter(9, 5)
				g.wantAfter(2, -1)
			})
		})
	}
}

func TestRebalancesDoNotKeepTheOffsetsOfAnUnreadTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newQuietGroup(t)
		g.member.heartbeat(readOnlyU)
		g.wantAfter(19, 5)
		(&consumerClient{h: g.testCoordinator, id: "second"}).heartbeat(readOnlyU)
		g.wantAfter(2, -1)
	})
}

func TestRetentionStartsAgainAfterATopicWasReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newQuietGroup(t)
		g.member.heartbeat(readOnlyU)
		g.member.heartbeat(nil) // revokes its partitions
		g.wantAfter(15, 5)
		second := &consumerClient{h: g.testCoordinator, id: "second"}
		second.heartbeat(nil)
		g.wantAfter(2, 5)
		second.heartbeat(leaveGroup)
		g.wantAfter(19, 5)
		g.wantAfter(2, -1)
	})
}
