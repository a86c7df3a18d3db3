package integration

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

const deliverAtSetting = "gregor.share.deliver.at.enable"

// produceAt writes a record for each letter, with the same value in the header gregor-deliver-at.
func (c *orderCluster) produceAt(keys string, value any) {
	records := orderRecords(keys)
	for _, r := range records {
		r.Headers = []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: fmt.Append(nil, value)}}
	}
	c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
}

func (c *orderCluster) wantLag(n int) {
	c.T.Helper()
	c.share("list -o json", fmt.Sprintf(`"lag":%d,"partitions"`, n))
}

// Jobs have random times, and the leader is killed while most of them wait.
func TestQueueDeliversOnSchedule(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, rnd := startOrder(t, rig.Options{Nodes: 3}, deliverAtSetting, "true"), rand.New(rand.NewPCG(1, 1))
		records, due := orderRecords(strings.Repeat("-", 300)), map[int64]time.Time{}
		for i, r := range records {
			at := time.UnixMilli(time.Now().UnixMilli() + rnd.Int64N(60_000))
			text := []string{fmt.Sprint(at.UnixMilli()), at.In(time.FixedZone("", 3600)).Format(time.RFC3339Nano)}[i%2]
			due[int64(i)], r.Headers = at, []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: []byte(text)}}
		}
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
		var recovered time.Time
		for len(due) > 0 {
			c.Must(c.Ctx.Err())
			got, _ := c.exchange("x", 1+rnd.Int32N(5), time.Minute, 0)
			for _, job := range got {
				if late := time.Since(due[job]); due[job].IsZero() || late < 0 || late > time.Second && due[job].After(recovered) {
					t.Fatalf("job %d is %v late", job, late)
				}
				c.ack("x", kgo.AckAccept, job)
				delete(due, job)
			}
			if len(due) < 200 && recovered.IsZero() {
				c.killLeader()
				recovered = time.Now().Add(5 * time.Second)
			}
			time.Sleep(time.Millisecond)
		}
	})
}

func TestQueueDelaysAllJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --delay 20s --max-age 15s", "gregor.share.delivery.delay.ms")
		c.produceAt(strings.Repeat("-", 30_000), "a header that the group ignores")
		c.wantLag(0)
		c.nothingFor("x", 19*time.Second)
		c.wantDoctor("")
		c.leave("x")
		time.Sleep(time.Second)
		c.wantLag(30_000)
		c.take("x", 0, 1)
	})
}

func TestQueueScheduleMeetsOrder(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --scheduled --order key --records-per-key 5 --dead-letter-topic dlq.jobs")
		c.produceAt("ab", "9999-01-01T00:00:00Z")
		c.produceAt("c", "tomorrow")
		c.produceAt("d", "2030-01-01 10:00:00")
		c.produce("abc")
		c.wantLag(5)
		c.poll("x", 6)
		c.wantLetters("cd", "gregor-deliver-at is neither")
		c.share("jobs workers", "0 0 a scheduled")
		c.share("retry workers jobs 0 0", "error: ", "not due")
		c.share("skip workers jobs 0 0 --execute")
		c.poll("x", 4)
		c.ConfigureGroup(c.group, deliverAtSetting, "false")
		c.poll("x", 1, 5)
	})
}

func TestQueueReportsAFullSchedule(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, later := startOrder(t, rig.Options{}, deliverAtSetting, "true", orderSetting, "key"), time.Now().Add(48*time.Hour).UnixMilli()
		c.produceAt(strings.Repeat("-", 19_999), later)
		c.produce("-")
		c.poll("x", 19_999)
		c.ack("x", kgo.AckAccept, 19_999)
		c.wantDoctor("")
		c.produceAt("---", later)
		c.nothing("x")
		c.wantDoctor("limit of waiting jobs")
	})
}
