package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
)

// recoverFromOlder replaces the metadata of all nodes by an older copy, after an outage. It returns the plan of the recovery.
func (c *lostQuorum) recoverFromOlder(older []savedDisk, controller int, outage time.Duration) string {
	c.T.Helper()
	c.Kill(c.IDs()...)
	time.Sleep(outage)
	c.dropMetadata(c.IDs()...)
	plan := c.recoverOn(controller, older)
	c.launch(c.IDs()...)
	return plan
}

// A topic that was deleted after the copy exists again, with the records and offsets that were kept for its undeletion.
// If it was also created after the copy, its folders become stray and its remote segments stay, so that they can be
// adopted.
func TestRecoveryFromACopyThatLacksDeletions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{Nodes: 2, Controllers: 1}, "log.segment.delete.delay.ms", "0", "offsets.topic.num.partitions", "1")
		quorum := &lostQuorum{Rig: c.Rig}
		for name, replicas := range map[string][]int32{"single": {1}, "double": {1, 2}, "shadowed": {2}, "twice": {2}} {
			c.CreateTopic(name, nil, replicas)
			c.write(name, "ab")
		}
		c.commit("g", "double", 1)
		c.run("delete twice", "")
		older := quorum.metadataOf(3)
		c.CreateTopic("unknown", nil, []int32{1})
		c.write("unknown", "u")
		c.run("undelete twice --execute", "undeleted")
		c.write("twice", "c")
		c.run("delete single double shadowed unknown twice", "")
		c.CreateTopic("shadowed", nil, []int32{2})
		c.write("shadowed", "x")
		c.awaitFolders(1, "-delete", 3)
		c.awaitFolders(2, "-delete", 3)

		quorum.recoverFromOlder(older, 3, 0)
		for _, name := range []string{"single", "double", "shadowed"} {
			c.expect(name, "0a 1b 2!")
		}
		c.wantCommitted("g", "double=1m")
		c.run("delete twice --purge --execute", "") // gives up only the first deletion
		time.Sleep(5 * time.Second)
		c.Restart(1, 2)
		time.Sleep(5 * time.Second)
		c.awaitFolders(1, "-stray", 1) // unknown
		c.awaitFolders(2, "-stray", 2) // twice, and the second topic with the name shadowed
		c.awaitFolders(1, "-delete", 0)
	})
}

func TestTopicsThatWaitInACopyCanReturnAfterALongOutage(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{Nodes: 2, Controllers: 1}, "log.segment.delete.delay.ms", "0", "gregor.topic.undelete.ms", "30000")
		quorum := &lostQuorum{Rig: c.Rig}
		for _, name := range []string{"expires", "returned", "waits"} {
			c.CreateTopic(name, nil, []int32{1, 2})
			c.write(name, "a")
		}
		c.run("delete expires returned waits --execute", "")
		older := quorum.metadataOf(3)
		c.run("undelete returned --execute", "undeleted")
		c.write("returned", "b")

		if plan := quorum.recoverFromOlder(older, 3, 40*time.Second); !strings.Contains(plan, "again: expires, returned, waits\n") {
			t.Error("the plan does not name the topics that wait")
		}
		c.Must(c.WaitInSync(c.Ctx))
		c.run("undelete waits --execute", "undeleted")
		c.run("undelete returned --execute", "undeleted")
		c.expect("waits", "0a 1!")
		c.expect("returned", "0a 1b 2!")
		for _, id := range []int{1, 2} {
			c.awaitFolders(id, "-delete", 0)
			c.awaitFolders(id, "-stray", 0)
		}
	})
}

func TestRecoveryKeepsTieredTopicsThatWait(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "gregor.topic.undelete.ms", "30000")
		u, quorum := undeleteCluster{&c.Rig}, &lostQuorum{Rig: &c.Rig}
		fill := func(name string) {
			c.create(name, []int32{1})
			c.produce(name, 2*segmentRecords+1)
			c.awaitOffset(name, localStart, 8)
		}
		fill("known")
		fill("waits")
		u.run("delete waits --execute", "")
		older := quorum.metadataOf(1)
		fill("unknown")
		u.run("delete known unknown --execute", "")

		quorum.recoverFromOlder(older, 1, 40*time.Second)
		c.expectRecords("known", 0)
		u.run("undelete waits --execute", "undeleted")
		c.expectRecords("waits", 0)
		time.Sleep(35 * time.Second)
		c.awaitSegments("unknown", 2)
		u.awaitFolders(1, "-stray", 1)
	})
}
