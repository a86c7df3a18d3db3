//go:build synctests

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// moveLeader makes the next of three brokers the leader, and lets it load the share partition.
func (c *orderCluster) moveLeader() {
	c.T.Helper()
	next := int32(c.LeaderOf("jobs", 0)%3 + 1)
	admin := kadm.NewClient(c.Client)
	_, err := admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"jobs": {0: {next, next%3 + 1, (next+1)%3 + 1}}})
	c.Must(err)
	c.Await(func() error {
		_, err := admin.ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"jobs": {0: {}}})
		if c.LeaderOf("jobs", 0) != int(next) {
			return fmt.Errorf("broker %d does not lead (%v)", next, err)
		}
		return nil
	})
	time.Sleep(100 * time.Millisecond) // until all brokers know it
	clear(c.epochs)
}

// takeDuringElections moves the leader every 7 s until a member gets offset 0, and returns how long that took.
func (c *orderCluster) takeDuringElections(member string) time.Duration {
	c.T.Helper()
	began := time.Now()
	for range 20 {
		c.moveLeader()
		for range 7 {
			if got, _ := c.exchange(member, 1, time.Second, 0); len(got) > 0 {
				if got[0] != 0 {
					c.T.Fatalf("offset %d has overtaken offset 0", got[0])
				}
				return time.Since(began)
			}
		}
	}
	c.T.Fatalf("the queue has stood still for %v", time.Since(began))
	return 0
}

func TestQueueGoesOnDuringFrequentElections(t *testing.T) {
	t.Parallel()
	const lock, delay = 30 * time.Second, 20 * time.Second
	for name, x := range map[string]struct {
		before func(*orderCluster)
		least  time.Duration
	}{
		"locked":   {func(*orderCluster) {}, lock + delay},
		"released": {func(c *orderCluster) { c.ack("x", kgo.AckRelease, 0) }, delay - time.Second},
		"renewed with a later leader": {func(c *orderCluster) {
			c.moveLeader()
			c.nothingFor("x", lock/2)
			c.ack("x", kgo.AckRenew, 0)
		}, lock + delay},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key", delaySetting, fmt.Sprint(delay.Milliseconds()))
				c.produce("aa")
				c.take("x", 0)
				x.before(c)
				if took := c.takeDuringElections("y"); took < x.least || took > x.least+5*time.Second {
					t.Errorf("the record came again after %v, want %v", took, x.least)
				}
			})
		})
	}
}

// The last leader has crashed after a renewal, so the report of the one before it is outdated.
func TestQueueKeepsARenewalOfACrashedLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key")
		c.produce("aa")
		c.take("x", 0)
		for range 2 {
			c.moveLeader()
			c.nothingFor("x", 10*time.Second)
		}
		c.ack("x", kgo.AckRenew, 0)
		renewed := time.Now()
		c.killLeader()
		c.poll("y", 0)
		if took := time.Since(renewed); took < 30*time.Second {
			t.Errorf("another member got the record %v after its renewal", took)
		}
	})
}

func TestQueueStandsStillAcrossElections(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key", delaySetting, "600000")
		c.produce("aa")
		c.take("x", 0)
		c.ack("x", kgo.AckRelease, 0)
		for range 3 {
			time.Sleep(20 * time.Second)
			c.moveLeader()
			c.nothing("y")
		}
		var still int64
		c.awaitStats(func(s extensions.ShareStats) bool {
			still = s.StillMs
			return true
		})
		if still < 60_000 {
			t.Errorf("the leader counts %d ms without a finished record", still)
		}
	})
}

// Before it loads an ordered queue, a leader asks the coordinator for its predecessor. That needs a connection, unless
// the leader happens to be the coordinator, so several leaders are tried.
func TestQueueIsLoadedSoonAfterConnectionsAreLost(t *testing.T) {
	t.Parallel()
	for moves := range 3 {
		t.Run(fmt.Sprint(moves, " moves"), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key")
				c.produce("aa")
				for range moves {
					c.moveLeader()
				}
				c.take("x", 0)
				c.ack("x", kgo.AckAccept, 0)
				c.leave("x") // the leader then frees the share partition
				for _, id := range c.IDs() {
					c.Must(c.StallConnections(id, id%3+1, time.Hour))
				}
				lost := time.Now()
				c.take("x", 1)
				if took := time.Since(lost); took > 20*time.Second {
					t.Errorf("the next job came after %v", took)
				}
			})
		})
	}
}
