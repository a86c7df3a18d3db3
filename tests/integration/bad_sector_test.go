package integration

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// clearThirdSector overwrites 4 KiB of a topic's first segment on node 1 with zeros.
func clearThirdSector(c *tieredCluster, topic string) {
	c.Must(c.WithFiles(cluster.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		f, err := fsys.OpenFile(dir+"/"+topic+"-0/00000000000000000000.log", os.O_RDWR)
		c.Must(err)
		_, err = f.WriteAt(make([]byte, 4096), 2*4096)
		return errors.Join(err, f.Sync(), f.Close())
	}))
}

func commitForG(c *tieredCluster, offset int64) {
	var o kadm.Offsets
	o.AddOffset("t", 0, offset, -1)
	c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, "g", o) })
}

func TestBadSectorAmongCommittedOffsetsIsRepaired(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3, "offsets.topic.num.partitions", "1", "offsets.topic.replication.factor", "3")
		c.create("t", []int32{1}, "remote.storage.enable", "false")
		for i := range int64(200) {
			commitForG(c, i)
		}
		c.Stop(1)
		clearThirdSector(c, "__consumer_offsets")
		c.Restart(1)
		c.moveTo("__consumer_offsets", 1, 2, 3)
		time.Sleep(10 * time.Second)
		got, err := c.Admin.FetchOffsets(c.Ctx, "g")
		if c.Must(err); got["t"][0].At != 199 {
			t.Fatalf("the offsets are %v", got)
		}
	})
}

// DeleteRecords is refused for internal topics, so the guide has another fix for them.
func TestGroupsContinueWithoutTheirOnlyDamagedReplica(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "offsets.topic.num.partitions", "1")
		c.create("t", []int32{1}, "remote.storage.enable", "false")
		for i := range int64(200) {
			commitForG(c, i)
		}
		c.Stop(1)
		clearThirdSector(c, "__consumer_offsets")
		c.Restart(1)
		if got, err := c.Admin.FetchOffsets(c.Ctx, "g"); err == nil {
			t.Fatalf("a part of the log gives the offsets %v", got)
		}
		c.Await(func() error { return matchOutput(&c.Rig, 1, "doctor", `of __consumer_offsets-0.*records-damaged`) })
		c.Stop(1)
		c.Must(c.WithFiles(cluster.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir + "/__consumer_offsets-0") }))
		c.Restart(1)
		commitForG(c, 150)
		got, err := c.Admin.FetchOffsets(c.Ctx, "g")
		if c.Must(err); got["t"][0].At != 150 {
			t.Fatalf("the offsets are %v", got)
		}
	})
}

func TestOnlyReplicaAcceptsRecordsAfterABadSectorIsDeleted(t *testing.T) {
	for _, start := range []int64{12, 30, 40} {
		t.Run(fmt.Sprint(start), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startTiered(t, 1, "log.flush.offset.checkpoint.interval.ms", "1000")
				c.create("t", []int32{1}, "remote.storage.enable", "false", "internal.segment.bytes", "1048576", "flush.ms", "500")
				c.produce("t", 40)
				time.Sleep(time.Minute) // the recovery point reaches the log end
				c.Kill(1)
				clearThirdSector(c, "t")
				c.Restart(1)
				time.Sleep(15 * time.Second)
				var o kadm.Offsets
				o.AddOffset("t", 0, start, -1)
				res, err := c.Admin.DeleteRecords(c.Ctx, o)
				c.Must(errors.Join(err, res.Error()))
				c.Until("all records are stable", func() bool {
					ends, _ := c.Admin.ListCommittedOffsets(c.Ctx, "t")
					return ends["t"][0].Offset == 40
				})
				c.produce("t", 1)
				c.expectRecords("t", start)
			})
		})
	}
}
