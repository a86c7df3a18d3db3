package integration

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// damageFirstSegment restarts node 1 with changed bytes in the topic t, and without its producer snapshots.
func damageFirstSegment(c *tieredCluster, change func([]byte)) {
	c.Stop(1)
	c.Must(c.WithFiles(cluster.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		name := dir + "/t-0/00000000000000000000.log"
		b, err := vfs.ReadFile(fsys, name, 1<<20)
		c.Must(err)
		f, err := fsys.OpenFile(name, os.O_RDWR)
		c.Must(err)
		change(b)
		_, err = f.WriteAt(b, 0)
		return errors.Join(err, f.Sync(), f.Close(), damageFiles(fsys, dir+"/t-0/", "", ".snapshot", false))
	}))
	c.Restart(1)
}

func TestBadSectorsInTheActiveSegmentAreRepaired(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3)
		c.create("t", []int32{1, 2}, "remote.storage.enable", "false", "internal.segment.bytes", "1048576")
		c.produce("t", 200)
		damageFirstSegment(c, func(b []byte) { clear(b[4096 : 17*4096]) })
		c.moveTo("t", 1, 2)
		c.produce("t", 1)
		c.Stop(2)
		c.expectRecords("t", 0)
	})
}

func TestDamagedTimestampMakesNoRecordsExpire(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "remote.storage.enable", "false")
		c.produce("t", 1)
		damageFirstSegment(c, func(b []byte) { clear(b[27:43]) })
		for range 2 { // the second process finds an index that was built from the damaged log
			c.offset("t", 0) // opens the log
			time.Sleep(time.Minute)
			c.Restart(1)
		}
		c.awaitOffset("t", -2, 0)
	})
}

func TestOnlyReplicaWithDamagedRecordsAcceptsNewOnes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "remote.storage.enable", "false")
		c.produce("t", 10)
		damageFirstSegment(c, func(b []byte) { b[500] ^= 1 })
		c.produce("t", 10)
		c.awaitOffset("t", -1, 20)
	})
}

func TestOnlyReplicaWithADamagedMarkerWaitsForItsDeletion(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "remote.storage.enable", "false")
		w := *c
		w.Client = c.NewClient(kgo.TransactionalID("x"))
		w.begin(1)
		c.Must(w.Client.EndTransaction(c.Ctx, kgo.TryAbort))
		c.awaitOffset("t", -1, 2)
		c.next["t"] = 2
		c.produce("t", 10)
		damageFirstSegment(c, func(b []byte) { b[recordBytes+70+69] ^= 1 })
		stable := func() int64 {
			ends, _ := c.Admin.ListCommittedOffsets(c.Ctx, "t")
			return ends["t"][0].Offset
		}
		if time.Sleep(time.Minute); stable() > 0 {
			t.Fatal("the transaction counts as decided")
		}
		var o kadm.Offsets
		o.AddOffset("t", 0, 2, -1)
		res, err := c.Admin.DeleteRecords(c.Ctx, o)
		c.Must(errors.Join(err, res.Error()))
		c.Until("the other records are stable", func() bool { return stable() == 12 })
		c.produce("t", 1)
		c.expectRecords("t", 2)
	})
}
