package integration

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A compacted partition is moved away from a broker that is absent, and back. The broker's old log must not bring a deleted key back.
func TestDeletedKeyStaysDeletedWhenItsPartitionMovesBack(t *testing.T) {
	stop, restart := func(c *rig.Rig) { c.Stop(3) }, func(c *rig.Rig) { c.Restart(3) }
	cut := func(c *rig.Rig) {
		c.Must(errors.Join(c.Isolate(3), c.Cut(3, 0)))
		c.Until("broker 3 is fenced", func() bool { return c.Logged("Fencing a broker") > 0 })
		// franz-go would go on sending admin requests to broker 3, if it has cached that one as the controller.
		c.Until("a new client does not know broker 3", func() bool {
			c.Client = c.NewClient(kgo.SeedBrokers(c.Addr(1)))
			c.Admin = kadm.NewClient(c.Client)
			brokers, err := c.Admin.ListBrokers(c.Ctx)
			c.Must(err)
			return !slices.Contains(brokers.NodeIDs(), 3)
		})
	}
	heal := func(c *rig.Rig) {
		c.Must(c.Heal())
		witness := kadm.NewClient(c.NewClient(kgo.SeedBrokers(c.Addr(5))))
		c.Until("broker 3 is back", func() bool {
			brokers, _ := witness.ListBrokers(c.Ctx)
			return slices.Contains(brokers.NodeIDs(), 3)
		})
	}
	for name, absence := range map[string]struct{ begin, end func(*rig.Rig) }{"stopped": {stop, restart}, "cut off": {cut, heal}} {
		t.Run(name, func(t *testing.T) { moveAwayAndBack(t, absence.begin, absence.end) })
		t.Run(name+" during a second move", func(t *testing.T) {
			moveAwayAndBack(t, absence.begin, func(c *rig.Rig) {
				resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: {1, 5, 3}}})
				c.Must(errors.Join(err, resp.Error()))
				absence.end(c)
			})
		})
		t.Run(name+" until there is no leader", func(t *testing.T) {
			moveAwayAndBack(t, absence.begin, func(c *rig.Rig) {
				c.Stop(1, 2, 4)
				absence.end(c)
				c.Restart(1, 2, 4)
			})
		})
	}
}

func moveAwayAndBack(t *testing.T, leave, comeBack func(*rig.Rig)) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 5, Controllers: 1, Properties: map[string]string{"log.cleaner.backoff.ms": "50"},
			Topics: []rig.Topic{{Name: "t", Partitions: 1, Configs: map[string]string{
				"cleanup.policy": "compact", "delete.retention.ms": "100", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}}}})
		c.Client = c.NewClient(kgo.SeedBrokers(c.Addresses(1).Client))
		c.Admin = kadm.NewClient(c.Client)
		put := func(key string, value []byte) {
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: value}).FirstErr())
		}
		move := func(meanwhile func(), replicas ...int32) {
			var req kadm.AlterPartitionAssignmentsReq
			req.Assign("t", 0, replicas)
			resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
			c.Must(errors.Join(err, resp.Error()))
			meanwhile()
			c.Until("the move ends", func() bool {
				moves, err := c.Admin.ListPartitionReassignments(c.Ctx, kadm.TopicsSet{"t": {0: {}}})
				c.Must(err)
				return len(moves) == 0
			})
			if slices.Contains(replicas, 3) {
				c.Must(c.WaitInSync(c.Ctx))
			}
		}
		nothing := func() {}
		hasKey := func() bool {
			reader := c.NewClient(kgo.ConsumeTopics("t"), kgo.SeedBrokers(c.Addresses(1).Client))
			defer reader.Close()
			for {
				fetches := reader.PollFetches(c.Ctx)
				if c.Must(fetches.Err()); fetches.NumRecords() > 0 {
					return slices.ContainsFunc(fetches.Records(), func(r *kgo.Record) bool { return string(r.Key) == "deleted" })
				}
			}
		}

		move(nothing, 1, 2, 3)
		put("deleted", []byte("v"))
		leave(c)
		move(nothing, 1, 2, 4)
		put("deleted", nil)
		for ; hasKey(); time.Sleep(110 * time.Millisecond) {
			put("other", []byte("v")) // the cleaner works only on rolled segments
		}
		time.Sleep(time.Second) // each follower has its own cleaner, and may still have the tombstone
		move(func() { comeBack(c) }, 1, 2, 3)
		move(nothing, 3)
		if hasKey() {
			t.Error("the deleted key has returned")
		}
	})
}

// compactedAtOnce are the configs of a topic in which each batch has its own segment.
var compactedAtOnce = map[string]string{"cleanup.policy": "compact", "internal.segment.bytes": "100", "min.cleanable.dirty.ratio": "0"}

// overwriteKey writes one key n times to a partition of the topic t, and waits until compaction has removed all but the last two values.
func overwriteKey(c *rig.Rig, partition int32, n int) {
	writer, last := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())), &kgo.Record{}
	for range n {
		last = &kgo.Record{Topic: "t", Partition: partition, Key: []byte("k"), Value: []byte("v")}
		c.Must(writer.ProduceSync(c.Ctx, last).FirstErr())
	}
	c.Until("the old values are removed", func() bool {
		reader := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {partition: kgo.NewOffset().AtStart()}}))
		defer reader.Close()
		records := reader.PollFetches(c.Ctx).Records()
		return len(records) > 0 && records[0].Offset >= last.Offset-1
	})
}

func TestOffsetsThatAreWrittenAgainAreCompactedAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "t", Configs: compactedAtOnce}}})
		overwriteKey(c, 0, 10)
		c.Stop(1)
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir + "/t-0") }))
		c.Restart(1)
		overwriteKey(c, 0, 10)
	})
}

func TestCompactionGoesOnBesideADiskThatHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{LogDirs: 2, Properties: map[string]string{"log.cleaner.backoff.ms": "50"},
			Topics: []rig.Topic{{Name: "t", Partitions: 2, Configs: compactedAtOnce}}})
		overwriteKey(c, 0, 3)
		overwriteKey(c, 1, 3)
		sick, disk := int32(0), rig.Disk{Node: 1, LogDir: 1}
		if c.WithFiles(disk, func(fsys vfs.FS, dir string) error { _, err := fsys.Stat(dir + "/t-0"); return err }) != nil {
			sick = 1
		}
		c.Must(c.SetDiskFault(disk, faultdisk.Fault{Hangs: true}))
		// The append keeps the log locked, so the cleaner waits when it looks at that log.
		c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).Produce(c.Ctx, &kgo.Record{Topic: "t", Partition: sick, Key: []byte("k")}, nil)
		time.Sleep(time.Second)
		overwriteKey(c, 1-sick, 3)
	})
}
