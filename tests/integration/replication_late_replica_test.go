package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli/offline"
)

// startReplicated starts three brokers and a controller. The topic t has the given replicas, and three records.
func startReplicated(t *testing.T, replicas ...int32) *lostQuorum {
	c := startLostQuorum(t, 3, 1)
	c.CreateTopic("t", map[string]string{"min.insync.replicas": "2"}, replicas)
	c.write("t")
	return c
}

// Broker 1 is killed, and keeps its records. The others go on without it, and then lose power before a sync. They elect a
// leader before broker 1 returns.
func TestLateReplicaKeepsTheOnlyCopyOfItsRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startReplicated(t, 1, 2, 3)
		c.Stop(1, 2, 3) // the first records are on all disks
		c.Restart(1, 2, 3)
		c.Must(c.WaitInSync(c.Ctx))
		before := map[int]savedDisk{2: c.save(2, 1), 3: c.save(3, 1)}
		c.write("t")
		c.Kill(1)
		c.Until("broker 1 is fenced", func() bool { return c.Logged("Fencing a broker") > 0 })
		c.Kill(2, 3)
		for id, files := range before {
			c.Must(c.WithFiles(rig.Disk{Node: id, LogDir: 1}, files.writeTo))
		}
		c.Restart(2, 3)
		c.Until("the recovery ends its wait", func() bool { return c.Logged("Unclean election") > 0 })
		c.write("t")
		c.Restart(1)
		c.Must(c.WaitInSync(c.Ctx))
		time.Sleep(30 * time.Second) // the broker compares its strays with the leader

		advice := regexp.MustCompile(`'gregor dump (\S+/t-0\.\w+-stray) --records'`)
		stray := advice.FindStringSubmatch(awaitDoctorText(c.Rig, advice.String()))[1]
		var values []string
		for _, m := range regexp.MustCompile(`value[=: ]+"?(\d)`).FindAllStringSubmatch(c.dump(1, stray), -1) {
			values = append(values, m[1])
		}
		if got := strings.Join(values, " "); got != "3 4 5" {
			t.Errorf("the stray has the records %q:\n%s", got, c.dump(1, stray))
		}

		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, _ string) error { return fsys.RemoveAll(stray) }))
		c.awaitNoStray()
	})
}

// dump returns the output of gregor dump for a copy of a directory on a simulated disk.
func (c *lostQuorum) dump(node int, dir string) string {
	copied := filepath.Join(c.T.TempDir(), filepath.Base(dir))
	c.Must(os.Mkdir(copied, 0o700))
	for name, content := range c.save(node, 1) {
		if filepath.Dir(name) == filepath.Base(dir) {
			c.Must(os.WriteFile(filepath.Join(copied, filepath.Base(name)), content, 0o600))
		}
	}
	var out bytes.Buffer
	cmd := offline.DumpCommand()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{copied, "--records"})
	c.Must(cmd.Execute())
	return out.String()
}

// A leader that crashes has records that no follower has copied. Its successor has all committed records.
func TestFailoverLeavesNoStray(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startReplicated(t, 1, 2, 3)
		c.Must(c.Cut(1, 2))
		c.Must(c.Cut(1, 3))
		producer := c.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		c.Kill(1)
		c.write("t")
		c.Must(c.Heal()) // only now, because the links still hold the response with the record
		c.Restart(1)
		c.Must(c.WaitInSync(c.Ctx))
		c.Until("the truncation", func() bool { return c.Logged("Truncated records") > 0 })
		for name := range c.save(1, 1) {
			if strings.Contains(name, "-stray") {
				t.Errorf("broker 1 has %s", name)
			}
		}
		c.awaitNoStray()
	})
}
