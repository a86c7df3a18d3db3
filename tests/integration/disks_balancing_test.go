package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/human"
)

// expectOutput runs gregor doctor, or a command of gregor cluster. The pattern must match its output, followed by its error or <nil>.
func expectOutput(r *rig.Rig, broker int, line, pattern string) {
	r.T.Helper()
	r.Must(matchOutput(r, broker, line, pattern))
}

func matchOutput(r *rig.Rig, broker int, line, pattern string) error {
	cmd, args := cli.ClusterCommand(), strings.Fields(line)
	if line == "doctor" {
		cmd, args = cli.DoctorCommand(), nil
	}
	out, err := r.CommandAt(broker, cmd, args...)
	out += fmt.Sprint(err)
	return unless(regexp.MustCompile("(?s)"+pattern).MatchString(out), "%s prints no %s:\n%s", line, pattern, out)
}

// startWithTwoDisks gives broker 1 two disks, on each of which a filled partition takes 7 %. The first has the topic "live".
func startWithTwoDisks(t *testing.T, brokers int, partitions int32) *balancedCluster {
	c := startBalanced(t, rig.Options{Nodes: brokers, Controllers: 1, LogDirs: 2, Properties: map[string]string{"gregor.balance.auto.interval.ms": "1000"}})
	c.Must(c.ResizeDisk(rig.Disk{Node: 1}, 40e6))
	c.set("cordoned.log.dirs", c.dirs()[1].Dir, 1)
	c.Until("the disk is cordoned", func() bool { return c.dirs()[1].IsCordoned })
	c.create("live", partitions, 1)
	c.fill("live", partitions)
	c.set("cordoned.log.dirs", "", 1)
	time.Sleep(2 * time.Second) // the broker reads the free space once per second
	return c
}

func (c *balancedCluster) dirs() []kadm.DescribedLogDir {
	dirs, err := c.Admin.DescribeBrokerLogDirs(c.Ctx, 1, nil)
	c.Must(err)
	return dirs.Sorted()
}

// hasOnDisks checks how many logs of a topic each disk of broker 1 has.
func (c *balancedCluster) hasOnDisks(topic string, want ...int) error {
	var got []int
	for _, d := range c.dirs() {
		got = append(got, len(d.Topics[topic]))
	}
	return unless(slices.Equal(got, want), "the disks have %v logs of %s, want %v", got, topic, want)
}

func TestNewReplicasGoToTheDiskWithFreeSpace(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 1)
		for range 9 {
			c.fill("live", 1)
		}
		time.Sleep(2 * time.Second)
		c.create("new", 8, 1)
		c.Await(func() error { return c.hasOnDisks("new", 0, 8) })
	})
}

func TestDrainPlansForEachDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 2, 4)
		c.create("big", 1, 2)
		for range 14 { // it fits into the sum of the free space, but on no disk
			c.fill("big", 1)
		}
		expectOutput(c.Rig, 1, "drain 2 --execute", "big-0.*has room for it.*Nothing was changed")
		_, err := c.Admin.DeleteTopic(c.Ctx, "big")
		c.Must(err)
		c.create("old", 16, 2)
		c.fill("old", 16)
		expectOutput(c.Rig, 1, "drain 2 --execute", "Broker 2 is empty.*<nil>")
		c.Must(c.hasOnDisks("old", 6, 10))
		c.fill("live", 1)
	})
}

func TestBalanceMovesBetweenDisks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 12)
		expectOutput(c.Rig, 1, "balance", `of broker 1 is 84 % full.*The plan has 6 moves.*Nothing was changed`)
		c.set("replica.alter.log.dirs.io.max.bytes.per.second", "1000", 1)
		time.Sleep(time.Second)
		expectOutput(c.Rig, 1, "balance --execute --give-up-after 9s", "raise replica.alter.log.dirs.io.*the move is cancelled.*no move has made progress")
		c.Must(c.hasOnDisks("live", 12, 0))
		c.set("replica.alter.log.dirs.io.max.bytes.per.second", fast, 1)
		check := c.produce("live", 12)
		expectOutput(c.Rig, 1, "balance --execute", "Finished 6 moves.*<nil>")
		c.Must(c.hasOnDisks("live", 6, 6))
		check()
		expectOutput(c.Rig, 1, "balance", "No move is needed") // although the old files are still there
	})
}

func TestBalancerMovesBetweenDisksOnlyOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoDisks(t, 1, 12)
		c.set(enable, "true")
		c.Await(func() error { return c.hasOnDisks("live", 6, 6) })
		time.Sleep(70 * time.Second) // beyond the deletion of the old files
		if n := c.Logged("Moving a replica to another disk"); n != 6 {
			t.Errorf("%d moves, want 6", n)
		}
	})
}

func TestFoldersOnOneFileSystemAreOneDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 1, LogDirs: 2, Dir: t.TempDir()})
		c.create("t", 4, 1)
		c.Await(func() error { return c.hasOnDisks("t", 2, 2) })
		c.fill("t", 1)
		expectOutput(c.Rig, 1, "balance", " of "+human.Bytes(c.dirs()[0].TotalBytes)+"\n.*No move is needed")
	})
}

func TestMoveThatFallsBehindIsReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{rate: crawl, "gregor.balance.auto.interval.ms": "1000"}})
		c.create("t", 2, 1)
		c.fill("t", 2)
		c.set(enable, "true")
		c.awaitLine("Moving a partition")
		time.Sleep(2 * time.Second)
		expectOutput(c.Rig, 1, "moves", "running")
		check := c.produce("t", 2)
		expectOutput(c.Rig, 1, "moves", "more slowly than producers write.*raise gregor.balance.auto.rate")
		expectOutput(c.Rig, 1, "doctor", `more slowly than producers write.*: 2\. \[move-stuck`)
		c.awaitLine("A reassignment copies more slowly than producers write.*gregor.balance.auto.rate")
		check()
	})
}

func TestWaitWarnsOfEachStopThatBlocksWrites(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBalanced(t, rig.Options{Nodes: 3, Controllers: 1})
		two := map[string]string{"min.insync.replicas": "2"}
		c.CreateTopic("safe", two, []int32{1, 2, 3})
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "safe"}).FirstErr())
		expectOutput(c.Rig, 1, "wait", `^(waiting[^\n]*\n)*warning: a stop of controller 4 [^\n]*\nIn sync.*<nil>`)
		c.CreateTopic("tight", two, []int32{1, 2})
		c.create("single", 1, 2)
		c.Must(c.SetDiskFault(rig.Disk{Node: 3, LogDir: 1}, faultdisk.Fault{Full: true}))
		for _, line := range []string{"wait", "wait -o json"} {
			expectOutput(c.Rig, 1, line, "broker 2 blocks writes, such as to single-0.*min.insync.replicas: a stop of broker 1 or 2 .* tight-0.*full disks: a stop of broker 1 or 2 .* safe-0.*<nil>")
		}
	})
}
