package consumer

import (
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var classicTombstones = []runtime.Record{modern.Tombstone(&records.GroupMetadataKey{Group: "g"})}

func embedded(topics ...string) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version, m.Topics = 1, topics
	return m.AppendTo(nil)
}

func assigned(userData []byte) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	a.Topics, a.UserData = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{1, 0}}, {Topic: "gone", Partitions: []int32{0}}}, userData
	return a.AppendTo(nil)
}

func TestUpgradesThatAreRefused(t *testing.T) {
	for name, x := range map[string]struct {
		config func(*Config)
		group  func(*ClassicGroup)
		want   *kerr.Error
	}{
		"as it should be":      {want: nil},
		"switched off":         {config: func(c *Config) { c.Upgrade = false }, want: kerr.GroupIDNotFound},
		"too large":            {config: func(c *Config) { c.MaxSize = 0 }, want: kerr.GroupIDNotFound},
		"of another type":      {group: func(g *ClassicGroup) { g.Type = "connect" }, want: kerr.GroupIDNotFound},
		"in its first joining": {group: func(g *ClassicGroup) { g.Protocol = nil }, want: kerr.CoordinatorLoadInProgress},
		"bad metadata":         {group: func(g *ClassicGroup) { g.Members[0].Protocols[0].Metadata = []byte{0, 1, 9} }, want: kerr.GroupIDNotFound},
		"bad assignment":       {group: func(g *ClassicGroup) { g.Members[0].Assignment = []byte{0, 1, 9} }, want: kerr.GroupIDNotFound},
		"custom assignor": {want: kerr.GroupIDNotFound, group: func(g *ClassicGroup) {
			g.Protocol = new("custom")
			g.Members[0].Assignment = assigned([]byte("x"))
		}},
	} {
		cfg := testConfig()
		if x.config != nil {
			x.config(&cfg)
		}
		g := &ClassicGroup{ID: "g", Tombstones: classicTombstones, Type: "consumer", Protocol: new("range"), Generation: 7, Members: []ClassicMember{{
			ID: "a", SessionTimeout: 45_000, RebalanceTimeout: 60_000, Assignment: assigned(nil),
			Protocols: []records.ClassicProtocol{{Name: "range", Metadata: embedded("t")}},
		}}}
		if x.group != nil {
			x.group(g)
		}
		gs := New(cfg)
		ctx := modern.DecisionContext{Now: 1, Image: &testImage{topics: map[string]modern.Topic{"t": {Name: "t", ID: ids.TopicID{1}, Partitions: 2}}}}
		up, list, bad := gs.Upgrade(g, ctx)
		if x.want != nil {
			if bad == nil || bad.Error != x.want {
				t.Errorf("%s: %+v", name, bad)
			}
			continue
		}
		if bad != nil || len(list) != 6 || up.Epoch != 7 || up.AssignmentEpoch != 7 || up.State() != Stable {
			t.Fatalf("%s: %v, %d records\n%s", name, bad, len(list), picture(up.groups))
		}
		if m := up.Member("a"); m.Epoch != 7 || m.Classic == nil || m.Assigned.count() != 2 || !m.Assigned.has(ids.TopicID{1}, 0) {
			t.Fatalf("%s: %s", name, picture(up.groups))
		}
	}
}

// All members of a classic group may leave before its first rebalance has ended.
func TestUpgradeOfAnEmptyGroup(t *testing.T) {
	gs := New(testConfig())
	g, list, bad := gs.Upgrade(&ClassicGroup{ID: "g", Tombstones: classicTombstones, Type: "consumer"}, modern.DecisionContext{Now: 1, Image: &testImage{}})
	if bad != nil || len(list) != 3 || g.Members() != 0 {
		t.Fatalf("%+v, %d records", bad, len(list))
	}
}

// A group that exceeds the maximum size of classic groups is not converted.
func TestNoDowngradeOfAGroupThatIsTooLarge(t *testing.T) {
	for size, want := range map[int]bool{1: true, 0: false} {
		s, _ := mixed(t)
		s.gs.cfg.Downgrade, s.gs.cfg.ClassicMaxSize = true, size
		g := s.gs.Get("g")
		if d := s.gs.fence(g, []*Member{g.Member("a")}, s.at); d.Downgraded != want {
			t.Fatalf("with %d allowed: %+v", size, d.Downgraded)
		}
	}
}

// A refused join does not change the state.
func TestARefusedJoinChangesNothing(t *testing.T) {
	gs := New(testConfig())
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.SubscribedTopicRegex = "g", "m", 1000, new("(")
	_, d, bad := gs.Heartbeat(gs.Create("g"), &HeartbeatRequest{Req: r}, nil, modern.DecisionContext{Now: 1, Image: &testImage{}})
	if bad == nil || bad.Error != kerr.InvalidRegularExpression || d.Records != nil || gs.Len()+len(gs.unwritten) != 0 {
		t.Fatalf("%+v %+v %d", bad, d, len(gs.unwritten))
	}
}

// While an application changes its assignors, the group's protocol is not the first one of every member.
func TestUpgradeOfMembersWithDifferentAssignors(t *testing.T) {
	protocols := []records.ClassicProtocol{{Name: "roundrobin", Metadata: embedded("t")}, {Name: "range", Metadata: embedded("t")}}
	old := &ClassicGroup{ID: "g", Tombstones: classicTombstones, Type: "consumer", Protocol: new("range"), Generation: 7, Members: []ClassicMember{
		{ID: "syncing", Protocols: protocols}, {ID: "joining", Protocols: protocols[:1]},
	}}
	gs, ctx := New(testConfig()), modern.DecisionContext{Now: 1, Image: &testImage{}}
	g, _, bad := gs.Upgrade(old, ctx)
	if bad != nil {
		t.Fatal(bad.Message)
	}
	if _, err := gs.SyncClassic(g, &kmsg.SyncGroupRequest{MemberID: "syncing", Generation: 7, Protocol: old.Protocol}, ctx); err != nil {
		t.Error(err)
	}
}
