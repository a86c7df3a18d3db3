package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/rig"
)

// expectRefusal waits until the leader of t reports a cause, and checks that it does not serve.
func (c *tieredCluster) expectRefusal(cause string) {
	c.T.Helper()
	c.Until("the wait is reported", func() bool {
		if end := c.offset("t", -1); end >= 0 {
			c.T.Fatalf("the partition is served, and ends at offset %d", end)
		}
		s, _ := c.replica(1, "t")
		return strings.Contains(s.Error, cause)
	})
}

func TestWipedBrokerWaitsForItsMissingStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1})
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.Stop(1)
		mount := c.unmount(c.bucket.Keys())
		c.Must(c.WipeDisk(rig.Disk{Node: 1}))
		for range 2 {
			c.Restart(1)
			c.expectRefusal("not the store")
		}
		mount()
		c.next["t"] = 8
		c.produce("t", 1)
		c.expectRecords("t", 0)
	})
}

func TestWipedBrokerTakesANewStoreOnceTheOwnerIsUnset(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1})
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.Stop(1)
		c.unmount(c.bucket.Keys())
		c.Must(c.WipeDisk(rig.Disk{Node: 1}))
		c.Restart(1)
		c.expectRefusal("not the store")
		_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "gregor.remote.storage.owner"}})
		c.Must(err)
		c.Until("the empty partition is served", func() bool { return c.offset("t", -1) == 0 })
	})
}

// startFromBackup starts a node whose log ends at offset 5, and whose store at offset 12. The store fails.
func startFromBackup(t *testing.T, properties ...string) (c *tieredCluster, dir string) {
	dir = t.TempDir()
	c = startTieredWith(t, rig.Options{Nodes: 1, Dir: dir, Properties: rig.WithDefaults(nil, properties...)})
	c.create("t", []int32{1})
	c.produce("t", segmentRecords+1)
	c.awaitOffset("t", localStart, 4)
	goBack := c.backUp(dir)
	c.produce("t", 2*segmentRecords)
	c.awaitOffset("t", localStart, 12)
	goBack()
	c.store.Set(objectstest.Fault{Err: objectstest.ErrInjected})
	c.Restart(1)
	c.Client = c.NewClient()
	return c, dir
}

func TestBackupWaitsForTheStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, _ := startFromBackup(t)
		c.expectRefusal(objectstest.ErrInjected.Error())
		c.Restart(1)
		time.Sleep(4 * time.Second) // a leader with its own log would serve by now
		c.expectRefusal(objectstest.ErrInjected.Error())
		c.store.Set()
		c.next["t"] = 12
		c.produce("t", 1)
		c.expectRecords("t", 0)
	})
}

func TestBackupFromBeforeTheFirstCopyWaitsForItsMissingStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startTieredWith(t, rig.Options{Nodes: 1, Dir: dir})
		c.create("t", []int32{1})
		c.produce("t", 1)
		goBack := c.backUp(dir)
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 4)
		goBack()
		// The backup may lack the metadata topic, whose id is in the name of the mark. Here it always seems to.
		for _, key := range c.bucket.Keys() {
			if cluster, _, ok := strings.Cut(key, "."); ok && strings.HasPrefix(key, "gregor-owners/clusters/") {
				c.Must(c.bucket.Delete(c.Ctx, key))
				c.Must(c.bucket.Put(c.Ctx, cluster+".9qLegwdeRI2afo9zU4EdfQ", strings.NewReader("{}"), 2))
			}
		}
		mount := c.unmount(c.bucket.Keys())
		c.Restart(1)
		c.expectRefusal("not the store")
		mount()
		c.awaitOffset("t", -1, 4)
	})
}

func TestMovedFolderWithoutCopiesIsServed(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startTieredWith(t, rig.Options{Nodes: 1, Dir: dir})
		c.create("t", []int32{1})
		c.produce("t", 1)
		c.Until("the store is marked", func() bool { return len(c.bucket.Keys()) > 0 })
		c.backUp(dir)()
		c.Restart(1)
		c.produce("t", 1)
	})
}

func TestSegmentsWhoseOffsetsAreUsedAgainAreReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, dir := startFromBackup(t)
		c.Stop(1)
		files, _ := filepath.Glob(filepath.Join(dir, "*1", "*", "gregor-remote-compared"))
		c.Must(os.WriteFile(strings.Join(files, ","), nil, 0o600)) // the operator wants to go on
		c.Restart(1)
		c.next["t"] = 5
		c.produce("t", 1)
		c.store.Set()
		c.awaitStats(1, "t", "both are counted", func(s extensions.RemoteLog) bool { return s.HiddenSegments == 2 })
	})
}

// A recovery of the quorum raises the leader epochs too, but leaves no segment out on purpose.
func TestHiddenSegmentIsReportedAfterARecoveryOfTheQuorum(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.Stop(1)
		(&lostQuorum{Rig: &c.Rig}).recoverOn(1, nil)
		c.Restart(1)
		c.Client = c.NewClient()
		c.produce("t", 1)

		topics, err := kadm.NewClient(c.Client).ListTopics(c.Ctx, "t")
		c.Must(err)
		store, err := remote.Open(remote.Options{URL: "file:///replaced", Store: c.bucket})
		c.Must(err)
		defer store.Close()
		p := catalog.Partition{TopicID: ids.TopicID(topics["t"].ID), TopicPartition: ids.TopicPartition{Topic: "t"}}
		_, err = store.Upload(c.Ctx, &catalog.Segment{Partition: p, ID: ids.UUID{1}, Start: 4, Last: 7, Size: 1, Epochs: []epochs.Entry{{Start: 4}}},
			remote.Files{Log: strings.NewReader("x"), Verified: true}, nil)
		c.Must(err)
		c.Restart(1)
		c.awaitStats(1, "t", "it is counted", func(s extensions.RemoteLog) bool { return s.HiddenSegments == 1 })
	})
}

func TestRestartedLeaderServesWhileTheStoreHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Dir: t.TempDir()})
		c.create("t", []int32{1})
		c.create("unwritten", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.Stop(1)
		c.store.Set(objectstest.Fault{Hang: true})
		c.Restart(1)
		c.Restart(1)
		c.produce("t", 1)
		c.produce("unwritten", 1)
		c.store.Set()
		c.expectRecords("t", 0)
	})
}
