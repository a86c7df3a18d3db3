package integration

import (
	"errors"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/tests/rig"
)

const (
	firstSegment = "/00000000000000000000.log"
	oldStray     = "t-0.0123456789abcdef0123456789abcdef-stray"
)

// afterPowerCut writes six batches to two replicas, and kills broker 1. It starts the broker with the files that the function
// returns for the bytes of its segment, in which all batches have the same size.
func afterPowerCut(t *testing.T, files func(segment []byte, batchSize int) savedDisk) *lostQuorum {
	c := startLostQuorum(t, 2, 1)
	c.CreateTopic("t", map[string]string{"min.insync.replicas": "1"}, []int32{2, 1})
	c.write("t")
	c.write("t")
	c.Kill(1)
	segment := c.save(1, 1)["t-0"+firstSegment]
	c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, files(segment, len(segment)/6).writeTo))
	c.Restart(1)
	c.Must(c.WaitInSync(c.Ctx))
	return c
}

func (c *lostQuorum) awaitNoStray() {
	c.T.Helper()
	undeleteCluster{c.Rig}.awaitFolders(1, "-stray", 0)
	c.Await(func() error { return matchOutput(c.Rig, 2, "doctor", "Nothing is wrong") })
}

// zeroed returns a copy in which the bytes [from, to) were not written.
func zeroed(b []byte, from, to int) []byte {
	return slices.Concat(b[:from], make([]byte, to-from), b[to:])
}

func TestPowerCutLeavesNoStray(t *testing.T) {
	const log, id = "t-0" + firstSegment, "t-0/" + partlog.MetadataFile
	for name, files := range map[string]func(b []byte, n int) savedDisk{
		"empty files":       func([]byte, int) savedDisk { return savedDisk{log: nil, id: nil} },
		"files of zeros":    func(b []byte, _ int) savedDisk { return savedDisk{log: make([]byte, len(b)), id: make([]byte, 43)} },
		"no topic id":       func([]byte, int) savedDisk { return savedDisk{id: nil} },
		"no id, a torn end": func(b []byte, n int) savedDisk { return savedDisk{log: zeroed(b, 5*n-4, 5*n+20), id: nil} },
		"no id, no batch":   func(b []byte, n int) savedDisk { return savedDisk{log: b[:n-3], id: nil} },
		"a lost block":      func(b []byte, n int) savedDisk { return savedDisk{log: zeroed(b, n+30, 3*n+10)} },
		"a segment after a gap": func(b []byte, n int) savedDisk {
			return savedDisk{log: b[:2*n], "t-0/00000000000000000004.log": b[4*n:]}
		},
		"an empty stray of an earlier start": func([]byte, int) savedDisk { return savedDisk{oldStray + firstSegment: nil} },
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := afterPowerCut(t, files)
				c.awaitNoStray()
				c.Stop(2)
				c.verify()
			})
		})
	}
}

func TestStrayWithoutATopicIDKeepsTheLastCopy(t *testing.T) {
	// unique returns a batch for an offset at which the leader has another one.
	unique := func(t *testing.T) []byte {
		b := batch.NewBuilder(batch.Options{BaseOffset: 5})
		b.Append(1, nil, []byte("last copy"), nil)
		v, err := b.Bytes()
		rig.Must(t, err)
		return v
	}
	for name, contents := range map[string]func(b, unique []byte, n int) []byte{
		"a whole batch":       func(b, unique []byte, n int) []byte { return slices.Concat(b[:5*n], unique) },
		"after invalid bytes": func(b, unique []byte, n int) []byte { return slices.Concat(zeroed(b, n, 2*n)[:5*n-7], unique) },
		"a torn batch":        func(b, unique []byte, n int) []byte { return slices.Concat(b[:5*n], zeroed(unique, 0, 30)) },
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := afterPowerCut(t, func(b []byte, n int) savedDisk {
					return savedDisk{oldStray + "/00000000000000000000.from-byte-0.cut": contents(b, unique(t), n)}
				})
				c.Until("the comparison", func() bool { return c.Logged(" a stray replica") > 0 })
				if !c.keepsInStray("last copy") {
					t.Error("the stray is gone, and want it kept")
				}
				c.Must(matchOutput(c.Rig, 2, "doctor", "data-set-aside"))
			})
		})
	}
}

// The new log start is durable, but the last records before it are not.
func TestPowerCutAfterDeleteRecordsLeavesNoStray(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLostQuorum(t, 2, 1)
		c.CreateTopic("t", map[string]string{"min.insync.replicas": "1"}, []int32{1})
		c.write("t")
		c.Restart(1) // flushes the log
		c.write("t")
		deleted, err := c.Admin.DeleteRecords(c.Ctx, offsetInT(6))
		c.Must(errors.Join(err, deleted.Error()))
		c.PowerOff(1)
		c.Restart(1)
		c.acknowledged["t"] = nil
		c.verify()
		c.awaitNoStray()
	})
}
