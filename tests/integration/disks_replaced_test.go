package integration

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// foldersOf returns the suffix of each topic's folder on a broker, without those that are being deleted.
func (c *lostQuorum) foldersOf(broker int) map[string]string {
	found := map[string]string{}
	for name := range c.save(broker, 1) {
		folder, file, _ := strings.Cut(name, "/")
		if topic, _, _ := strings.Cut(folder, "-"); strings.HasSuffix(file, ".log") && !strings.HasSuffix(folder, "-delete") {
			found[topic] = folder[strings.LastIndex(folder, "-"):]
		}
	}
	return found
}

// Broker 1 is replaced while it is down. Only it has the last records of the topics "shorter" and "other".
func replaceAbsentBroker(t *testing.T, lose func(*lostQuorum)) {
	c := startLostQuorum(t, 3, 1)
	for _, topic := range []string{"same", "trimmed", "shorter", "other"} {
		c.CreateTopic(topic, map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
		c.write(topic)
	}
	c.Stop(2)
	c.write("shorter")
	c.write("other")
	c.Stop(1)
	lose(c)
	for _, topic := range []string{"same", "other", "other"} {
		c.write(topic)
	}
	deleted, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"trimmed": {0: {Topic: "trimmed", At: 2}}})
	c.Must(err)
	c.Must(deleted.Error())
	expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
	c.Stop(3)
	c.Restart(1)
	time.Sleep(25 * time.Second)
	if got := c.foldersOf(1); len(got) != 4 {
		t.Fatalf("while a replica is down, broker 1 keeps only %v", got)
	}
	c.Restart(3, 1)
	c.Until("all are compared", func() bool {
		return c.Logged("Keeping a stray replica") >= 2 && c.Logged("Deleted a stray replica") >= 2
	})
	if got := c.foldersOf(1); len(got) != 2 || got["shorter"] != "-stray" || got["other"] != "-stray" {
		t.Fatalf("broker 1 keeps %v", got)
	}
}

func TestReplacedReplicasAreComparedAfterAnUncleanElection(t *testing.T) {
	rig.Run(t, func(t *testing.T) { replaceAbsentBroker(t, func(c *lostQuorum) { c.Restart(2) }) })
}

func TestReplacedReplicasAreComparedAfterARecovery(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		replaceAbsentBroker(t, func(c *lostQuorum) {
			c.Kill(4)
			c.recoverOn(4, nil)
			c.Restart(4, 2, 3)
			expectOutput(c.Rig, 2, "doctor", `have the replicas: 1\. \[no-leader`)
			expectOutput(c.Rig, 2, "unregister 1", `it has 4 replicas\. 4 partitions have no leader[^']*--force[^']*$`)
			expectOutput(c.Rig, 2, "unregister 1 --force --execute", "<nil>")
			c.resumeRetention(2)
			c.Await(func() error { return matchOutput(c.Rig, 2, "doctor", `^[^\n]*not registered.*cluster drain ID`) })
		})
	})
}

// The broker finds the move either in the metadata log, or only in a snapshot.
func TestReplacedReplicasAreRemoved(t *testing.T) {
	const line = "Deleted a stray replica"
	for _, keptBytes := range []string{"100000000", "0"} {
		t.Run(keptBytes, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := &lostQuorum{rig.Start(t, rig.Options{Nodes: 3, Controllers: 1, NodeProperties: map[int]map[string]string{
					4: {"metadata.log.segment.ms": "1000", "metadata.log.max.snapshot.interval.ms": "1000", "metadata.max.retention.bytes": keptBytes}}}), map[string][]string{}}
				c.CreateTopic("t", nil, []int32{1, 2})
				c.write("t")
				c.Stop(1)
				expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
				time.Sleep(35 * time.Second) // the controller applies its retention
				c.Restart(1)
				c.Until(line, func() bool { return c.Logged(line) > 0 && len(c.foldersOf(1)) == 0 })
				c.Await(func() error { return matchOutput(c.Rig, 2, "doctor", "Nothing is wrong") })
				c.verify()
			})
		})
	}
}

// goBackTo gives the controller an old copy of its metadata, and starts all nodes but broker 1.
func (c *lostQuorum) goBackTo(old savedDisk) {
	c.Kill(3, 4)
	c.dropMetadata(c.IDs()...)
	c.Must(c.WithFiles(rig.Disk{Node: 4, LogDir: -1}, old.writeTo))
	c.Restart(4, 2, 3)
	for range 4 { // the leader epoch passes that of broker 1
		c.LeaderOf("t", 0)
		c.Restart(2)
	}
	c.LeaderOf("t", 0)
}

// keepsInStray reports whether a stray folder of broker 1 has the text.
func (c *lostQuorum) keepsInStray(text string) bool {
	for name, b := range c.save(1, 1) {
		if strings.Contains(name, "-stray/") && strings.Contains(string(b), text) {
			return true
		}
	}
	return false
}

func (c *lostQuorum) awaitCompactionOf(offset int64) {
	c.Until("the record is compacted", func() bool {
		reader := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(offset)}}))
		defer reader.Close()
		got := reader.PollFetches(c.Ctx).Records()
		return len(got) > 0 && got[0].Offset > offset
	})
}

// The old metadata has broker 2 as the last leader, so its election and the move look clean.
func TestReplacedReplicaKeepsWhatOldMetadataHides(t *testing.T) {
	for _, leader := range []string{"shorter", "other", "compacted"} {
		t.Run(leader, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c, config := startLostQuorum(t, 3, 1), map[string]string{"min.insync.replicas": "1"}
				if leader == "compacted" {
					config["cleanup.policy"], config["internal.segment.bytes"] = "compact", "100"
				}
				c.CreateTopic("t", config, []int32{1, 2})
				writer := c.NewClient(kgo.DisableIdempotentWrite())
				write := func(keys ...string) {
					for _, key := range keys {
						c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("v")}).FirstErr())
					}
				}
				write("on both")
				c.Stop(1)
				old := c.metadataOf(4)[0]
				c.Restart(1)
				c.Must(c.WaitInSync(c.Ctx))
				c.Stop(2)
				if write("last copy"); leader == "compacted" {
					time.Sleep(6 * time.Second) // the high watermark is stored
				}
				c.Kill(1)
				if c.goBackTo(old); leader != "shorter" {
					write("k", "k", "k")
				}
				if leader == "compacted" {
					c.awaitCompactionOf(1)
				}
				expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
				c.Restart(1)
				c.Until("it is compared", func() bool { return c.Logged("Deleted a stray replica") > 0 })
				if last, copied := c.keepsInStray("last copy"), c.keepsInStray("on both"); !last || copied {
					t.Errorf("the last copy is kept: %v; the record that the leader has is kept: %v", last, copied)
				}
			})
		})
	}
}

// The old metadata has broker 2 as the last leader, although broker 1 has later records.
func TestReplacedReplicasAreComparedAfterTheMetadataWentBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 3, 1)
		c.CreateTopic("t", map[string]string{"min.insync.replicas": "1"}, []int32{1, 2})
		c.write("t")
		c.Stop(1)
		old := c.metadataOf(4)[0]
		c.Restart(1)
		c.Must(c.WaitInSync(c.Ctx))
		c.Stop(2)
		c.write("t")
		c.Stop(1)
		c.goBackTo(old)
		c.write("t")
		expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
		c.Restart(1)
		c.Until("it stays", func() bool { return c.Logged("may contain the only copy") > 0 && c.foldersOf(1)["t"] == "-stray" })
	})
}

// The leader was cut off with a record that nobody copied, and the others have compacted an earlier one since.
func TestReplacedLeaderKeepsOnlyItsTailDespiteCompaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 3, 1)
		c.CreateTopic("t", map[string]string{"min.insync.replicas": "1", "cleanup.policy": "compact", "internal.segment.bytes": "100"}, []int32{1, 2})
		writer := c.NewClient(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
		write := func(key string) {
			c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("v")}).FirstErr())
		}
		write("compacted")
		write("on both")
		time.Sleep(6 * time.Second) // the high watermark is stored
		c.Must(c.Cut(1, 2))
		write("the tail")
		c.Kill(1)
		for range 3 {
			write("compacted")
		}
		c.awaitCompactionOf(0)
		c.Must(c.Heal())
		expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
		c.Restart(1)
		c.Until("it is deleted", func() bool {
			return c.Logged("Deleted a stray replica") > 0 && !c.keepsInStray("compacted") && !c.keepsInStray("on both") && c.keepsInStray("the tail")
		})
	})
}

// The old disk of a broker has the last copy of a partition that has moved, because its new replicas have lost their disks.
func TestReplayedMoveDeletesNoLastCopy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := &lostQuorum{rig.Start(t, rig.Options{Nodes: 2, Controllers: 1}), map[string][]string{}}
		c.CreateTopic("t", map[string]string{"min.insync.replicas": "1"}, []int32{1})
		c.write("t")
		c.Stop(1)
		old := c.save(1, 1)
		c.Restart(1)
		expectOutput(c.Rig, 2, "drain 1 --execute", "Broker 1 is empty")
		c.Kill(1, 2)
		c.Must(c.WipeDisk(rig.Disk{Node: 2, LogDir: 1}))
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, old.writeTo))
		c.Restart(1, 2)
		time.Sleep(time.Minute)
		if got := c.foldersOf(1); got["t"] != "-stray" {
			t.Fatalf("broker 1 keeps %v", got)
		}
	})
}

func (d savedDisk) writeTo(fsys vfs.FS, dir string) (err error) {
	for name, b := range d {
		name = filepath.Join(dir, name)
		err = errors.Join(err, fsys.MkdirAll(filepath.Dir(name)), partlog.ReplaceFile(fsys, name, b))
	}
	return err
}
