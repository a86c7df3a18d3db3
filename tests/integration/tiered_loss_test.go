package integration

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// electUnclean stops the leader of t, and makes a stopped replica its successor.
func (c *tieredCluster) electUnclean(leader, successor int) {
	c.T.Helper()
	c.Must(c.alter("t", "unclean.leader.election.enable", "true"))
	c.Stop(leader)
	c.Restart(successor)
	c.awaitInSync("t", int32(successor))
}

func TestShortLeaderContinuesAfterTheStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		c.deleteBefore("t", 1)
		c.Must(c.alter("t", "min.insync.replicas", "1"))
		c.Stop(2)
		c.produce("t", 2*segmentRecords)
		c.awaitOffset("t", localStart, 20)
		c.electUnclean(1, 2)
		c.next["t"] = 20 // the active segment is lost
		c.produce("t", 1)
		c.expectRecords("t", 1)
		c.Restart(1)
		c.awaitInSync("t", 1, 2)
		c.awaitSegments("t", 5)
	})
}

func TestShortLeaderKeepsTheRecordsThatTheStoreLacks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		c.Must(c.alter("t", "min.insync.replicas", "1"))
		c.Stop(2)
		c.produce("t", 1) // only broker 1 has it
		c.electUnclean(1, 2)
		c.next["t"]--
		c.Client = c.NewClient() // the leader lacks the producer's last batch
		defer c.Client.Close()
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 16)
		c.electUnclean(2, 1)
		c.awaitOffset("t", localStart, 16)
		if n := c.Logged("were set aside"); n != 1 {
			t.Errorf("records were set aside %d times", n)
		}
	})
}

// wipe gives the only broker an empty disk. The controller keeps its metadata.
func (c *tieredCluster) wipe() {
	c.T.Helper()
	c.Stop(1)
	c.Must(c.WipeDisk(rig.Disk{Node: 1}))
	c.Restart(1)
}

func TestWipedBrokerFindsItsSegmentsInTheStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1})
		for _, topic := range []string{"t", "damaged"} {
			c.create(topic, []int32{1})
			c.produce(topic, 2*segmentRecords+1)
			c.awaitOffset(topic, localStart, 8)
			c.next[topic] = 8
		}
		c.Must(c.bucket.Delete(c.Ctx, slices.Sorted(slices.Values(c.objects("damaged")))[2:4]...)) // the first manifest, and the last indexes
		c.store.Set(objectstest.Fault{Op: objectstest.List, Err: objectstest.ErrInjected})
		c.wipe()
		c.Until("the wait is reported", func() bool {
			s, _ := c.replica(1, "t")
			return strings.Contains(s.Error, objectstest.ErrInjected.Error())
		})
		c.store.Set()
		c.produce("t", 1)
		c.produce("damaged", 1)
		c.awaitStats(1, "damaged", "the gap is counted", func(s extensions.RemoteLog) bool { return s.MissingOffsets == segmentRecords })
		c.expectRecords("t", 0)
	})
}

// unmount empties the bucket. The result puts the given objects back.
func (c *tieredCluster) unmount(keys []string) (mount func()) {
	kept := map[string][]byte{}
	for _, key := range keys {
		data, err := c.bucket.GetAll(c.Ctx, key, 1<<20)
		c.Must(err)
		kept[key] = data
	}
	c.Must(c.bucket.Delete(c.Ctx, c.bucket.Keys()...))
	return func() {
		c.store.Set(objectstest.Fault{Hang: true}) // until all objects are back
		defer c.store.Set()
		for key, data := range kept {
			c.Must(c.bucket.Put(c.Ctx, key, bytes.NewReader(data), int64(len(data))))
		}
	}
}

func TestWrongStoreGetsNoCopyAndNoDeletion(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "rlmm.config.remote.log.metadata.topic.num.partitions", "3")
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.Stop(1)
		mount := c.unmount(c.objects("t")) // without the marks, as an earlier release has left them
		c.Restart(1)
		c.create("new", []int32{1})
		c.produce("new", segmentRecords+1)
		c.produce("t", segmentRecords)
		c.deleteBefore("t", 4)
		c.Until("both fail", func() bool {
			return c.Logged("Copying to remote storage fails") > 0 && c.Logged("Deleting from remote storage fails") > 0
		})
		c.awaitStats(1, "new", "the cause is shown", func(s extensions.RemoteLog) bool { return strings.Contains(s.Error, "not the store") })
		if keys := c.bucket.Keys(); len(keys) > 0 || c.store.Count(objectstest.Delete, "") > 0 {
			t.Fatalf("the wrong store was used, and has %v", keys)
		}
		mount()
		c.awaitOffset("new", localStart, 4)
		c.awaitOffset("t", localStart, 12)
		c.awaitSegments("t", 2)
		c.expectRecords("t", 4)
	})
}

func TestMetadataTopicIsProtectedWhileTieredTopicsExist(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		if _, err := c.Admin.DeleteTopic(c.Ctx, ids.RemoteMetadataTopic); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("DeleteTopics: %v", err)
		}
		var before kadm.Offsets
		before.AddOffset(ids.RemoteMetadataTopic, 0, 1, -1)
		if resp, err := c.Admin.DeleteRecords(c.Ctx, before); !errors.Is(errors.Join(err, resp.Error()), kerr.PolicyViolation) {
			t.Errorf("DeleteRecords: %v, %v", resp, err)
		}
		for key, value := range map[string]string{"retention.ms": "1000", "retention.bytes": "1000", "cleanup.policy": "compact"} {
			if err := c.alter(ids.RemoteMetadataTopic, key, value); !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("%s: %v", key, err)
			}
		}
		c.deleteTopic("t")
		c.Until("the reason is logged", func() bool {
			return c.Logs.FilterMessageSnippet("from remote storage").FilterField(zap.Stringer("reason", deletion.TopicDeleted)).Len() > 0
		})
		c.Must(c.alter(ids.RemoteMetadataTopic, "retention.ms", "3600000"))
		c.create("later", []int32{1})
		c.awaitStats(1, "later", "the retention is reported", func(s extensions.RemoteLog) bool { return strings.Contains(s.Error, "expire before") })
		c.deleteTopic("later")
		c.deleteTopic(ids.RemoteMetadataTopic)
	})
}

func TestFutureTimestampKeepsNoSegmentOnTheDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "local.retention.bytes", "-2", "local.retention.ms", "1")
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(valueAt(0)), Timestamp: time.Now().Add(50 * time.Minute)}).FirstErr())
		c.next["t"]++
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, segmentRecords+1)
		c.expectRecords("t", 0)
	})
}

func TestDamagedBatchKeepsNoSegmentOnTheDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startTieredWith(t, rig.Options{Nodes: 2, Dir: dir})
		for topic, replicas := range map[string][]int32{"replicated": {1, 2}, "single": {1}} {
			c.create(topic, replicas)
			c.produce(topic, 2)
			found, _ := filepath.Glob(filepath.Join(dir, "*1", "*", topic+"-0", "*.log"))
			f, err := os.OpenFile(strings.Join(found, ","), os.O_WRONLY, 0)
			c.Must(err)
			_, err = f.WriteAt([]byte("x"), recordBytes/2)
			c.Must(errors.Join(err, f.Close()))
			c.produce(topic, 2*segmentRecords)
			c.awaitOffset(topic, localStart, 8)
		}
		c.expectRecords("replicated", 0)
		if bytes, err := c.fetchFirst(1, "single"); bytes > 0 || err == nil || c.Logged("A damaged segment was copied") != 1 {
			t.Errorf("the fetch of the damaged batch gets %d bytes and %v", bytes, err)
		}
		c.deleteBefore("single", segmentRecords)
		c.expectRecords("single", segmentRecords)
	})
}
