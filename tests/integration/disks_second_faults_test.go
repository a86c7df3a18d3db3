//go:build synctests

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli/consume"
)

// startWithJournaledRecords writes ten records to each of the six partitions of t, in ten commits.
func startWithJournaledRecords(t *testing.T, nodes int) *rig.Rig {
	c := rig.Start(t, rig.Options{Nodes: nodes, Properties: map[string]string{"gregor.fsync.enable": "true"}})
	c.Ctx = t.Context()
	_, err := c.Admin.CreateTopic(c.Ctx, 6, -1, nil, "t")
	c.Must(err)
	writeRounds(c, 10)
	c.Must(c.WaitInSync(c.Ctx))
	return c
}

func writeRounds(c *rig.Rig, rounds int) {
	cl := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer cl.Close()
	for range rounds {
		var records []*kgo.Record
		for p := range int32(6) {
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: []byte("order")})
		}
		c.Must(cl.ProduceSync(c.Ctx, records...).FirstErr())
	}
}

func wantOrders(c *rig.Rig, broker, want int) {
	c.T.Helper()
	out, err := c.CommandAt(broker, consume.Command(), "t")
	if got := strings.Count(out, "order"); got != want || err != nil {
		c.T.Fatalf("%d of %d records: %v", got, want, err)
	}
}

func removeJournal(fsys vfs.FS, dir string) error {
	return errors.Join(fsys.Remove(dir+"/"+privatefile.JournalA), fsys.Remove(dir+"/"+privatefile.JournalB), fsys.SyncDir(dir))
}

func TestTwoOfThreeNodesServeAfterAPowerCut(t *testing.T) {
	for dead := 1; dead <= 3; dead++ {
		t.Run(fmt.Sprint("without node ", dead), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startWithJournaledRecords(t, 3)
				a, b := dead%3+1, (dead+1)%3+1
				c.PowerOff(1, 2, 3)
				c.Restart(a, b)
				time.Sleep(25 * time.Second)
				wantOrders(c, a, 60)
				writeRounds(c, 1)
				c.Restart(dead)
				c.Must(c.WaitInSync(c.Ctx))
				c.Await(func() error { return matchOutput(c, a, "doctor", "Nothing is wrong") })
			})
		})
	}
}

func TestPowerCutOfAllNodesCausesNoUncleanElection(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithJournaledRecords(t, 3)
		c.PowerOff(1, 2, 3)
		c.Restart(1, 2, 3)
		c.Must(c.WaitInSync(c.Ctx))
		wantOrders(c, 1, 60)
		if c.Logged("had synced all committed records") == 0 || c.Logged("were compared")+c.Logged("Unclean election") > 0 {
			t.Error("not all elections were clean")
		}
	})
}

func TestDoctorReportsALostJournal(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithJournaledRecords(t, 1)
		time.Sleep(6 * time.Second) // the high watermarks are saved, but the segments are not
		c.PowerOff(1)
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, removeJournal))
		c.Restart(1)
		c.Await(func() error {
			return matchOutput(c, 1, "doctor", `damaged journal.*continued without offsets 1 to 9 of t-`)
		})
	})
}

func TestRunningNodeReplacesItsJournal(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithJournaledRecords(t, 1)
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, removeJournal))
		time.Sleep(2 * time.Second)
		writeRounds(c, 10)
		c.PowerOff(1)
		c.Restart(1)
		wantOrders(c, 1, 120)
		if c.Logged("the journal is created again") != 1 || c.Logged("the journal is damaged") > 0 {
			t.Error("the log must have one line, about the removal")
		}
	})
}

func TestDoctorNamesADiskWithSlowSyncs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithJournaledRecords(t, 1)
		writeRounds(c, 64)
		c.Must(matchOutput(c, 1, "doctor", "Nothing is wrong"))
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{SyncDelay: 150 * time.Millisecond}))
		writeRounds(c, 40)
		c.Must(matchOutput(c, 1, "doctor", `takes \d{3} ms for a sync`))
	})
}
