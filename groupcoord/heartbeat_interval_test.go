package groupcoord

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
)

func TestNextInterval(t *testing.T) {
	for _, x := range []struct {
		name            string
		reply           modern.Reply
		members         int64
		cores           float64
		rebalance, want int32
	}{
		{"a stable group", modern.Reply{Interval: 5000}, 10_000, 2, 500, 800},
		{"a rebalance", modern.Reply{Interval: 100}, 50_000, 2, 500, 100},
		{"a member that has left", modern.Reply{}, 1, 2, 500, 0},
		{"many members", modern.Reply{Interval: 5000}, 25_000, 32, 500, 2000},
		{"too many members", modern.Reply{Interval: 5000}, 100_000, 2, 500, 5000},
		{"a CPU limit", modern.Reply{Interval: 5000}, 5000, 0.5, 500, 1600},
		{"a long interval of the group", modern.Reply{Interval: 6000}, 1, 2, 500, 6000},
		{"a fixed interval", modern.Reply{Interval: 5000, FixedInterval: true}, 1, 2, 500, 5000},
		{"a long interval for rebalances", modern.Reply{Interval: 5000}, 1, 2, 2000, 2000},
		{"no short intervals", modern.Reply{Interval: 5000}, 1, 2, 0, 5000},
	} {
		c := Config{RebalanceInterval: x.rebalance, HeartbeatsPerSecond: HeartbeatsPerSecond(x.cores)}
		if got := c.nextInterval(&x.reply, x.members); got != x.want {
			t.Errorf("%s: %d ms, want %d", x.name, got, x.want)
		}
	}
}

func TestMembersOfAllGroupsShareTheRateOfHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(func(c *Config) { c.HeartbeatsPerSecond = 5 })
		defer h.close()
		h.lead(1)
		for i := range 9 {
			(&consumerClient{h: h, id: "m"}).heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = fmt.Sprint("g", i) })
		}
		a := &consumerClient{h: h, id: "a"}
		a.heartbeat(nil)
		for epoch := range 2 {
			h.wait(11_000)
			if a.heartbeat(nil); a.last.HeartbeatIntervalMillis != 2000 {
				t.Fatalf("after %d loads, one of ten members gets %d ms", epoch, a.last.HeartbeatIntervalMillis)
			}
			h.resign()
			h.lead(2)
		}
	})
}

// The join follows the heartbeat of the partitions' owner at once, which is the worst moment.
func TestPartitionsMoveWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		a, b := &consumerClient{h: h, id: "a"}, &consumerClient{h: h, id: "b"}
		a.heartbeat(nil)
		h.wait(20_000)
		due := map[*consumerClient]int32{}
		for now := int32(0); now < 1000; now += 10 {
			for _, m := range []*consumerClient{a, b} {
				if due[m] > now {
					continue
				}
				if m.heartbeat(nil); m.last.Assignment != nil {
					m.heartbeat(nil) // the acknowledgement
				}
				due[m] = now + m.last.HeartbeatIntervalMillis
			}
			h.wait(10)
		}
		if b.owns() != "[2 3]" {
			t.Fatalf("the new member owns %s", b.owns())
		}
	})
}

// The members of a very large group whose partitions stay reach a new epoch one after another, or skip it.
func TestJoinToAVeryLargeGroupCausesNoBurstOfRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		all := make([]*consumerClient, 1200)
		for i := range all {
			all[i] = &consumerClient{h: h, id: fmt.Sprintf("m%04d", i)}
		}
		advancedAfter := func(ms int64) (members int) {
			h.wait(ms)
			for _, m := range all {
				before := m.epoch
				if m.heartbeat(nil); m.epoch > before {
					members++
				}
			}
			return members
		}
		for range 5 {
			advancedAfter(5000)
		}
		join := func(id string) { (&consumerClient{h: h, id: id}).heartbeat(nil) }
		join("first")
		h.wait(0)
		if early, late := advancedAfter(1000), advancedAfter(4000); early > len(all)/4 || early+late != len(all) {
			t.Errorf("%d members reach the epoch in a second, and %d later", early, late)
		}
		join("assigned at once")
		h.wait(0)
		join("pending")
		if n := advancedAfter(0); n > 0 {
			t.Errorf("%d members reach an epoch while the next assignment is pending", n)
		}
	})
}
