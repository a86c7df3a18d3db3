package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// startSlowBalance returns while two of four partitions move to the second disk. The result waits for the command's end.
func (c *balancedCluster) startSlowBalance(pattern string) (wait func()) {
	done := make(chan error, 1)
	go func() { done <- matchOutput(c.Rig, 1, "balance --execute --throttle 10KB", pattern) }()
	c.awaitSlowCopies()
	return func() { c.T.Helper(); c.Must(<-done) }
}

func (c *balancedCluster) awaitSlowCopies() {
	c.Await(func() error { return c.hasOnDisks("live", 4, 2) })
	time.Sleep(3 * time.Second)
	c.Must(c.hasOnDisks("live", 4, 2))
}

func (c *balancedCluster) awaitRest(want ...int) {
	c.T.Helper()
	c.Await(func() error { return c.hasOnDisks("live", want...) })
	c.awaitThrottles("live", []int32{1}, none)
}

func (c *balancedCluster) moveToSecondDisk(topic string, partitions ...int32) {
	var set kadm.TopicsSet
	set.Add(topic, partitions...)
	_, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, 1, kadm.AlterReplicaLogDirsReq{c.dirs()[1].Dir: set})
	c.Must(err)
}

func TestMovesBetweenDisksAreThrottledAndListed(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 4)
		wait := c.startSlowBalance("Finished 2 moves.*<nil>")
		expectOutput(c.Rig, 1, "moves --clear-throttles", `keep their throttles.*live-\d +1:\S+log-1 +1:\S+log-2 .* of 2.8 MB +running`)
		expectOutput(c.Rig, 1, "moves --throttle 1GB", "<nil>")
		wait()
		c.awaitRest(2, 2)
	})
}

func TestMovesBetweenDisksOfAKilledCommand(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 4)
		leaveMoves := func() {
			c.set(diskRate, "10373", 1)
			time.Sleep(time.Second)
			c.moveToSecondDisk("live", 0, 1)
			c.awaitSlowCopies()
		}
		leaveMoves()
		expectOutput(c.Rig, 1, "moves --cancel", "live-0.*cancelled.*live-1.*cancelled.*<nil>")
		c.awaitRest(4, 0)
		leaveMoves()
		expectOutput(c.Rig, 1, "balance --execute", "Finished 2 moves.*<nil>")
		c.awaitRest(2, 2)
	})
}

func TestBalanceCancelsMovesBetweenDisksIfTheTargetFills(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 4)
		c.set("cordoned.log.dirs", c.dirs()[0].Dir, 1)
		wait := c.startSlowBalance("the move is cancelled.*log-2 of broker 1 has filled up; repeat the command to plan again$")
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 2}, faultdisk.Fault{Full: true}))
		wait()
		c.awaitRest(4, 0)
		c.fill("live", 4)
	})
}

func TestBalanceEndsMovesBetweenDisksIfOneFails(t *testing.T) {
	for name, dir := range map[string]int{"source": 1, "target": 2} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startWithTwoDisks(t, 1, 4)
				wait := c.startSlowBalance("a disk of broker 1 has failed; run 'gregor doctor'$")
				c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: dir}, faultdisk.Fault{Fails: true}))
				wait()
				c.awaitThrottles("live", []int32{1}, none)
			})
		})
	}
}

// A new controller watches the moves too, although the balancer is off by then.
func TestBalancerThrottlesAndCancelsMovesBetweenDisks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 4)
		c.set(rate, "10000")
		c.set(enable, "true")
		c.awaitSlowCopies()
		c.set(enable, "false")
		c.Restart(2)
		c.awaitSlowCopies()
		c.awaitThrottles("live", []int32{1}, func(set string) bool { return strings.HasSuffix(set, diskRate+"=10997") })
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 2}, faultdisk.Fault{Full: true}))
		c.awaitLine("Cancelling a move, because its new disk is full")
		c.awaitRest(4, 0)
	})
}

func TestDiskOfAnOldPlanIsNotUsedIfItIsFull(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 1)
		c.moveToSecondDisk("new", 0)
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 2}, faultdisk.Fault{Full: true}))
		c.awaitLine("a log directory is full")
		c.create("new", 1, 1)
		c.fill("new", 1)
		c.Must(c.hasOnDisks("new", 1, 0))
	})
}
