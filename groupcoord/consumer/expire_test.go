package consumer

import (
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// beats() sends a heartbeat of a member that reads t0 and does not report its partitions.
func (s *searcher) beats(id string, epoch int32) Reply {
	s.t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", id, epoch, -1
	if epoch == modern.EpochJoin {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 20_000, []string{"t0"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	g := s.gs.Get("g")
	if g == nil {
		g = s.gs.Create("g")
	}
	reply, d, bad := s.gs.Heartbeat(g, &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, s.at)
	if bad != nil {
		s.t.Fatal(bad.Message)
	}
	s.write(d)
	return reply
}

// A member does not revoke its partitions in time. The first append of the records that fence the
// member fails. The member must be fenced by the next attempt, although its session continues.
func TestFencingIsRetriedAfterAFailedAppend(t *testing.T) {
	s := newSearcher(t)
	s.change(func(w *testImage) {
		t0 := w.topics["t0"]
		t0.Partitions = 2
		w.topics["t0"] = t0
	})
	a := s.beats("a", modern.EpochJoin)
	s.beats("b", modern.EpochJoin)
	s.after(200) // after 200 ms a new target assignment may be computed
	s.beats("a", a.Epoch)
	if m := s.gs.Get("g").Member("a"); m.Status != MemberUnrevoked {
		t.Fatalf("a is %v\n%s", m.Status, picture(s.gs))
	}
	s.at.Now += 19_000
	s.beats("a", a.Epoch)
	s.at.Now += 1_000
	d := s.gs.Expire(s.at)
	if len(d.Records) == 0 {
		t.Fatalf("nobody is fenced\n%s", picture(s.gs))
	}
	s.gs.Failed(d, s.at.Now)
	if s.gs.Get("g").Member("a") == nil {
		t.Fatal("fenced by what was not written")
	}
	s.after(modern.RetryAfter)
	if s.gs.Get("g").Member("a") != nil {
		t.Fatalf("a is waited for\n%s", picture(s.gs))
	}
}

// The member's outdated report equals its next assignment, which is empty.
func TestRevocationWaitsForANewerReport(t *testing.T) {
	s := newSearcher(t)
	s.change(func(w *testImage) {
		t0 := w.topics["t0"]
		t0.Partitions = 1
		w.topics["t0"] = t0
	})
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", "b", s.beats("b", modern.EpochJoin).Epoch, -1
	r.Topics, r.ServerAssignor = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, new("range") // it prefers the lower member id
	g := s.gs.Get("g")
	for i, want := range []struct{ assigned, revoking int }{{1, 0}, {1, 0}, {1, 0}, {0, 1}, {0, 0}} {
		if r.Topics = r.Topics[:0]; i == 3 {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: g.Member("b").Assigned[0].Topic, Partitions: []int32{0}})
		}
		reply, d, _ := s.gs.Heartbeat(g, &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, s.at)
		s.write(d)
		if m := g.Member("b"); m.Assigned.count() != want.assigned || m.Revoking.count() != want.revoking {
			t.Fatalf("heartbeat %d: %+v\n%s", i, reply, picture(s.gs))
		}
		if r.MemberEpoch = reply.Epoch; i == 0 {
			s.beats("a", modern.EpochJoin)
			s.after(200)
		}
	}
}

// Another member still subscribes to the topic, so the group's hash does not reveal a missing epoch.
func TestNewSubscriptionIsNotStoredWithoutItsEpoch(t *testing.T) {
	s := newSearcher(t)
	a := s.beats("a", modern.EpochJoin)
	s.beats("b", modern.EpochJoin)
	s.after(200)
	g := s.gs.Get("g")
	before := g.Epoch
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = 1, "g", "a", a.Epoch, []string{}
	_, d, bad := s.gs.Heartbeat(g, &HeartbeatRequest{Req: r, ClientID: "c", Host: "h"}, nil, s.at)
	if bad != nil {
		t.Fatal(bad.Message)
	}
	d.Records = d.Records[:max(d.Together, 1)] // the smallest first batch
	s.write(d)
	if g.Epoch != before+1 {
		t.Fatalf("the group epoch is %d, want %d\n%s", g.Epoch, before+1, picture(s.gs))
	}
}
