//go:build synctests

package integration

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestRecoveryFromAnOldCopySuspendsItsRetention(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "log.cleaner.backoff.ms", "100")
		quorum := &lostQuorum{Rig: &c.Rig}
		small := func(settings ...string) map[string]string {
			return rig.WithDefaults(map[string]string{"internal.segment.bytes": "4500"}, settings...)
		}
		c.CreateTopic("aged", small("retention.ms", "10000"), []int32{1})
		c.CreateTopic("sized", small("retention.bytes", "1"), []int32{1})
		c.CreateTopic("compacted", small("cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0"), []int32{1})
		c.CreateTopic("unaffected", small(), []int32{1})
		c.create("tiered", []int32{1}, "retention.ms", "10000")
		older := quorum.metadataOf(1)
		affected := []string{"aged", "sized", "compacted", "tiered"}
		for _, name := range append(affected, "unaffected") {
			c.Must(c.alter(name, "retention.ms", "-1", "retention.bytes", "-1", "cleanup.policy", "delete"))
			for offset := range int64(3 * segmentRecords) {
				c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: name, Key: []byte("k"), Value: []byte(valueAt(offset))}).FirstErr())
			}
			c.next[name] = 3 * segmentRecords
		}

		if plan := quorum.recoverFromOlder(older, 1, 20*time.Second); !strings.Contains(plan, "Retention and compaction are suspended") {
			t.Error("the plan does not mention the suspension")
		}
		time.Sleep(time.Minute)
		c.Restart(1)
		time.Sleep(time.Minute)
		for _, name := range affected {
			c.expectRecords(name, 0)
		}
		if said, _ := c.CommandAt(1, cli.DoctorCommand()); !strings.Contains(said, "unset broker gregor.retention.suspended") {
			t.Errorf("doctor says\n%s", said)
		}

		resume := []string{"unset", "broker", "gregor.retention.suspended"}
		said, err := c.CommandAt(1, cli.ConfigCommand(), resume...)
		namesTopics := regexp.MustCompile(`(?s)of aged.*12 records.*of compacted.*of sized.*of tiered`).MatchString(said)
		if err == nil || !namesTopics || strings.Contains(said, "unaffected") {
			t.Fatalf("without --execute: %v\n%s", err, said)
		}
		c.Must(c.alter("aged", "retention.ms", "-1"))
		_, err = c.CommandAt(1, cli.ConfigCommand(), append(resume, "--execute")...)
		c.Must(err)
		for _, name := range affected[1:] {
			c.Until(name+" loses its first record", func() bool {
				reader := c.NewClient(kgo.ConsumeTopics(name))
				defer reader.Close()
				c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: name, Key: []byte("k")}).FirstErr())
				records := reader.PollFetches(c.Ctx).Records()
				return len(records) > 0 && records[0].Offset > 0
			})
		}
		c.expectRecords("aged", 0)
	})
}
