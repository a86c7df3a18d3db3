//go:build synctests

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestQueueOfShareCreateHonoursThePollSize(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.mode = 0
		c.produce(strings.Repeat("-", 100))
		pollSize := func() int {
			got, err := c.exchange("x", 10, time.Second, 0)
			c.Must(err)
			return len(got)
		}
		if n := pollSize(); n != 100 {
			t.Fatalf("a group with Kafka's dispatch has delivered %d jobs, want the batch of 100", n)
		}
		c.share("create workers jobs", "workers: created")
		c.produce(strings.Repeat("-", 100))
		if n := pollSize(); n != 10 {
			t.Fatalf("the queue has delivered %d jobs, want 10", n)
		}
	})
}

// franz-go releases the job when it closes, and other clients leave it without an answer.
func TestQueueCloseGivesAJobBackThreeTimes(t *testing.T) {
	for _, flags := range []string{"--order none", "--order key", "--job-timeout 1h", "--scheduled"} {
		t.Run(flags, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{})
				c.share("create workers jobs --retry-delay 20s --delivery-limit 2 --dead-letter-topic dlq.jobs " + flags)
				c.produce("a")
				c.poll("x", 0)
				c.leave("x")
				for i, want := range []int32{1, 1, 1, 2} {
					if want == 2 {
						c.nothingFor("y", 19*time.Second)
					}
					worker := c.worker()
					got := c.pollFor(worker, 15*time.Second)
					if len(got) != 1 || got[0].DeliveryCount() != want {
						t.Fatalf("after %d closes, a worker has got %d jobs, want one in delivery %d", i+1, len(got), want)
					}
					worker.Close()
				}
				c.awaitStats(func(s extensions.ShareStats) bool { return s.DeadLetters == 1 })
			})
		})
	}
}

func TestQueueCloseKeepsAnswers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, delaySetting, "60000")
		c.produce("abc")
		worker := c.worker()
		got := c.pollFor(worker, 15*time.Second)
		got[0].Ack(kgo.AckRelease)
		c.Must(worker.FlushAcks(c.Ctx))
		got[1].Ack(kgo.AckAccept)
		worker.Close()
		c.poll("y", 2)
		c.awaitStats(func(s extensions.ShareStats) bool {
			return s.Delayed == 1 && s.Acknowledged == 1 && s.Redeliveries == 0
		})
	})
}

// useKafkaDispatch removes the setting with which gregor share create selects gregor's dispatch.
func (c *orderCluster) useKafkaDispatch() {
	_, err := c.CommandAt(1, cli.ConfigCommand(), "unset", "group", c.group, "--execute",
		orderSetting, "gregor.share.retry.backoff.ms", "gregor.share.queue")
	c.Must(err)
	c.ConfigureGroup(c.group, "share.renew.acknowledge.enable", "true") // waits until all brokers have both changes
}
