package integration

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// The controller that has begun the moves dies. The next one ends them, and removes their throttles.
func TestNewBrokerIsFilledAndCordonedOneIsEmptied(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 3, Controllers: 3, TLS: true, Properties: map[string]string{enable: "true", rate: crawl},
			Topics: []rig.Topic{{Name: "orders", Partitions: 4}, {Name: "idle", Partitions: 40}}})
		c.fill("orders", 4)
		check := c.produce("orders", 4)
		added, err := c.AddBroker()
		c.Must(err)
		all := []int32{1, 2, 3, int32(added)}
		c.awaitThrottles("orders", all, func(set string) bool {
			return strings.Contains(set, fmt.Sprint(added, " follower.replication.throttled.rate=1997")) && strings.Contains(set, "orders leader.")
		})
		c.Kill(c.awaitMetric("gregor_balancer_running_moves"))
		c.set(rate, fast)
		c.awaitReplicas("orders", counts{1: 3, 2: 3, 3: 3, all[3]: 3})
		c.awaitPlacement("idle", func(replicas, leaders counts) bool { return replicas[all[3]] >= 28 && leaders[all[3]] >= 9 })
		c.awaitLine(`Moving a partition.*partition=orders-\d.*has more bytes than broker ` + fmt.Sprint(added))

		c.set("cordoned.log.dirs", "*", 2)
		c.awaitReplicas("orders", counts{1: 4, 3: 4, all[3]: 4})
		c.awaitReplicas("idle", counts{1: 40, 3: 40, all[3]: 40})
		c.awaitThrottles("orders", all, none)
		c.awaitThrottles("idle", all, none)
		check()
	})
}

func TestDeadBrokerIsReplacedOnlyAfterItsTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 4, Controllers: 1})
		c.create("t", 4, 1, 2, 3)
		check := c.produce("t", 4)
		c.Kill(3)
		c.awaitLine("Fencing a broker")
		c.set(enable, "true")
		c.awaitLine(`Balancing pauses.*t-\d is missing its replica on broker 3`)
		if c.awaitMetric("gregor_balancer_paused"); strings.Contains(c.LogText(), "Moving a partition") {
			t.Error("the empty broker is filled while a replica is missing")
		}
		c.set(deadTime, "0")
		c.awaitReplicas("t", counts{1: 4, 2: 4, 4: 4})
		c.awaitLine("Moving a partition.*broker 3 is dead")
		check()

		c.Kill(4)
		c.awaitLine("t-0 cannot move: its replication factor is 3")
		c.awaitMetric("gregor_balancer_blocked_partitions")
		c.Restart(3)
		c.awaitReplicas("t", counts{1: 4, 2: 4, 3: 4})
	})
}

func TestRacksAndLeadersAreRepaired(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		racks := map[int]map[string]string{}
		for i, rack := range []string{"a", "a", "b"} {
			racks[i+1] = map[string]string{"broker.rack": rack}
		}
		c := startBalanced(t, rig.Options{Nodes: 3, NodeProperties: racks, Properties: map[string]string{enable: "true"}})
		c.create("t", 6, 1, 2)
		c.awaitPlacement("t", func(replicas, leaders counts) bool {
			return maps.Equal(replicas, counts{1: 3, 2: 3, 3: 6}) && maps.Equal(leaders, counts{1: 2, 2: 2, 3: 2})
		})
	})
}

// The replicas on the full disk fall behind, which must not pause their fix.
func TestFullDiskIsRelieved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"replica.lag.time.max.ms": "1000"}})
		c.create("t", 2, 1, 2)
		c.fill("t", 2)
		c.Must(c.SetDiskFault(rig.Disk{Node: 2, LogDir: 1}, faultdisk.Fault{Full: true}))
		c.fill("t", 2)
		c.set(enable, "true")
		c.awaitReplicas("t", counts{1: 2, 3: 2})
		c.awaitLine("Moving a partition.*the disks of broker 2 are 100 % full")
	})
}

func TestMoveToADeadBrokerIsCancelledAndSparesOtherThrottles(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const own = "1 leader.replication.throttled.rate=5000; t follower.replication.throttled.replicas=7:7"
		c := startBalanced(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{rate: crawl, deadTime: "0"}})
		c.create("t", 2, 1)
		c.fill("t", 2)
		c.set("leader.replication.throttled.rate", "5000", 1)
		_, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: "follower.replication.throttled.replicas", Value: new("7:7")}}, "t")
		c.Must(err)
		c.set(enable, "true")
		c.awaitMetric("gregor_balancer_running_moves")
		c.Kill(2)
		c.awaitLine("Cancelling a move")
		c.awaitReplicas("t", counts{1: 2})
		c.awaitThrottles("t", []int32{1}, func(set string) bool { return set == own })
	})
}

func TestMovesOfAnOperatorPauseTheBalancer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 3, Controllers: 1})
		c.create("t", 1, 1)
		c.create("uneven", 6, 1)
		c.Stop(3)
		move := func(replicas []int32) {
			answers, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: replicas}})
			c.Must(err)
			c.Must(answers.Error())
		}
		move([]int32{3})
		c.set(enable, "true")
		c.awaitLine("Balancing pauses.*the balancer did not start")
		c.awaitReplicas("uneven", counts{1: 6})
		move(nil)
		c.awaitPlacement("uneven", func(replicas, _ counts) bool { return replicas[2] >= 3 })
	})
}

func TestControllerThatCannotReachTheBrokersNamesTheFix(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 1, Controllers: 1, TLS: true})
		c.set(enable, "true")
		c.awaitLine("sizes of the logs cannot be read.*inter.broker.listener.name")
		c.awaitMetric("gregor_balancer_paused")
	})
}

func TestSlowMovesNameTheRateThatLimitsThem(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{rate: fast}})
		c.create("t", 2, 1)
		c.fill("t", 2)
		c.set("leader.replication.throttled.rate", crawl, 1)
		c.set("follower.replication.throttled.rate", crawl, 2)
		c.set(enable, "true")
		c.awaitLine("No reassignment is finishing; broker 1 has leader.replication.throttled.rate=1000, " +
			"which the balancer does not change")
	})
}
