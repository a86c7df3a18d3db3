//go:build synctests

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestRestoreUntilAsksAboutARecreatedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		c.run("backup --execute", 0, ``)
		good := later()
		c.run("topic delete t", 0, ``)
		c.CreateTopic("t", nil, []int32{1})
		replayed := &kgo.Record{Topic: "t", Value: []byte("replayed"), Timestamp: time.Now().Add(-time.Hour)}
		c.Must(c.NewClient().ProduceSync(c.Ctx, replayed).FirstErr())
		c.write(c.NewClient(), "new")
		c.run("backup --execute", 0, ``)
		for _, what := range []string{"t --replace", "t --as u", ""} {
			c.run("restore --execute --until "+good+" "+what, 1, `^folder.*created again.*--run 1 instead of --until.*add --run 2`)
		}
		c.want("t", "0 0:replayed 1:new 2")
		c.run("restore t --as u --execute --run 2 --until "+good, 1, `restored.*created again`)
		c.want("u", "0 0:replayed 1")
		c.run("restore t --replace --execute --run 1", 0, `restored`)
		c.want("t", "0 0:a 1:b 2")
	})
}

func TestEveryRestoreChecksForLosses(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.CreateTopic("intact", nil, []int32{1})
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "intact"}).FirstErr())
		c.write(c.Client, "a b c")
		c.commit("g", 1)
		c.run("backup --execute", 0, ``)
		c.deleteBefore(3)
		c.run("backup --execute", 0, `has lost`)
		tooLate := later()
		c.run("backup --execute", 0, ``)
		c.run("restore t intact --replace", 1, `choose one with --run 1 or --run 3`)
		c.run("restore t --as u --until "+tooLate, 1, `--run 1 instead of --until.*add --run 3`)
		c.run("restore t --as u --run 3 --until "+tooLate, 0, `t has lost up to 3 records`)
		c.run("restore t --offsets-only --replace", 0, `t has lost up to 3 records.*continues at the log start`)
	})
}

func TestBackupPruneKeepsAWindowAfterAPause(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.CreateTopic("intact", nil, []int32{1})
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "intact"}).FirstErr())
		c.run("backup --execute", 0, ``)
		c.write(c.Client, "a")
		c.run("backup --execute", 0, ``)
		time.Sleep(time.Minute)
		c.run("topic delete t", 0, ``)
		c.run("backup --execute", 0, ``)
		c.run("backup prune --keep 6m --execute", 2, `write 186d for months, or 6min`)
		c.run("backup prune --keep 6min", 0, `\n0 +3 `)
		c.run("backup prune --keep 30s --execute", 0, `^The runs since 2000-\S+ are kept.*1, up to run 1 +2 .*Run 2-\S+ is kept`)
		c.run("restore t --execute", 0, `restored`)
		c.want("t", "0 0:a 1")
		time.Sleep(time.Minute)
		c.run("backup prune --keep 30s --execute", 0, `1, up to run 2 +1 `)
	})
}

func TestBackupAfterARestoreReportsOnlyRealLosses(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		c.run("backup --execute", 0, "")
		c.run("restore t --replace --execute", 0, "restored")
		if out, err := c.try(c.Ctx, "backup --execute"); err != nil || strings.Contains(out, "has lost") {
			t.Fatalf("want no loss after a complete restore:\n%s", out)
		}
		c.run("restore t --replace --execute", 0, "restored")
		c.deleteBefore(2)
		c.run("backup --execute", 0, "has lost")
	})
}
