//go:build synctests

package integration

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli/consume"
)

// slowLines takes so long for each line that consume commits after each fetch.
type slowLines struct {
	count    int
	atSecond func()
}

func (s *slowLines) Write(data []byte) (int, error) {
	for range bytes.Count(data, []byte("\n")) {
		if s.count++; s.count == 2 {
			s.atSecond()
		}
		time.Sleep(6 * time.Second)
	}
	return len(data), nil
}

func (c undeleteCluster) consumeInto(out io.Writer, args ...string) error {
	return executeInto(c.Rig, consume.Command(), out, args...)
}

func TestConsumeTakesTheStartOfANewPartitionForNoCommit(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.write("t", "a")
		c.Must(c.consumeInto(io.Discard, "t", "--group", "g", "--follow", "-n", "1"))
		c.run("add-partitions t --to 2 --execute", "")
		producer := c.NewClient()
		for range 3 {
			c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
		}
		c.wantCommitted("g", "t=1g t=0")
		c.Must(c.consumeInto(&slowLines{atSecond: func() {
			_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"t": {1: {Topic: "t", Partition: 1, At: 2}}})
			c.Must(err)
			c.wantCommitted("g", "t=1g t=0")
		}}, "t", "--group", "g", "--partition", "1"))
		c.wantCommitted("g", "t=1g t=3")
	})
}

func TestConsumeKeepsTheCommitOfAnotherProgram(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.CreateTopic("other", nil, []int32{1})
		producer := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 4 { // each needs its own fetch
			c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr())
		}
		for _, each := range []struct {
			group, topic  string
			offset        int64
			lines         int
			wantCommitted string
		}{
			{"unrelated", "other", 0, 4, "other=0m t=4"},
			{"reset", "t", 0, 2, "t=0m"},
			{"overtaken", "t", 4, 2, "t=4m"},
		} {
			out := &slowLines{atSecond: func() { c.commit(each.group, each.topic, each.offset) }}
			err := c.consumeInto(out, "t", "--group", each.group)
			if isRefused := err != nil && strings.Contains(err.Error(), "another program has committed"); isRefused != (each.topic == "t") || out.count != each.lines {
				t.Errorf("%s: %d lines, and %v", each.group, out.count, err)
			}
			c.wantCommitted(each.group, each.wantCommitted)
		}

		err := c.consumeInto(&slowLines{atSecond: func() {
			_, err := c.Admin.DeleteGroup(c.Ctx, "deleted")
			c.Must(err)
		}}, "t", "--group", "deleted")
		if err == nil || !strings.Contains(err.Error(), "its offsets were deleted") {
			t.Errorf("a deleted group: %v", err)
		}
		c.wantCommitted("deleted", "")
	})
}
