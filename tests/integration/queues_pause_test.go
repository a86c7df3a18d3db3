package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/transfer"
)

func TestQueueIsSteeredThroughAnOutage(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3})
		c.share("create workers jobs --dead-letter-topic none")
		c.produce("abcdef")
		all := []int64{0, 1, 2, 3, 4, 5}
		c.take("x", all...)
		c.ack("x", kgo.AckRelease, all...)
		c.wantDoctor("")
		c.share("retry workers --all --dry-run", "6 jobs would be made due")
		c.nothing("x")
		c.share("retry workers --all -o json", `"delayed":6`)
		c.take("x", all...)
		c.ack("x", kgo.AckRelease, all...)
		c.wantDoctor("gregor share pause workers")

		c.share("pause workers", "workers: paused")
		c.share("create workers jobs --retry-delay 1h --max-retry-delay 1h")
		c.share("list", "Empty,Paused")
		c.share("describe workers -o json", `"paused":true`)
		c.share("jobs workers", "workers is paused", "delayed")
		c.produce("g")
		c.nothingFor("x", 5*time.Second)
		c.wantDoctor("")
		c.leave("x")
		c.share("retry workers --all", "6 jobs made due", "is paused")
		c.killLeader()
		c.nothingFor("x", 20*time.Second)
		c.share("resume workers", "workers: resumed")
		c.take("x", append(all, 6)...)
		c.share("jobs workers", "a locked x 3", "g locked x 1")
		c.share("pause nobody", "error: ", "no such group")
	})
}

func TestDoctorNotesOnlyThePauseOfAQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, maxDelaySetting, "3600000", delaySetting, "3600000")
		c.produce("ab")
		c.take("x", 0)
		c.ack("x", kgo.AckRelease, 0)
		c.leave("x")
		c.share("pause workers")
		time.Sleep(16 * time.Minute)
		out, err := c.CommandAt(1, cli.DoctorCommand())
		if err != nil || !strings.Contains(out, "it is paused") || strings.Contains(out, "no members") {
			t.Fatalf("doctor: %v\n%s", err, out)
		}
	})
}

// Each job has its last delivery when the pause begins. One is released, one expires, one is accepted, and one is rejected.
func TestPauseCountsNoDeliveries(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{"Kafka's dispatch": nil, "no order": {orderSetting, "none"}, "order": {orderSetting, "key"}} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, restarts), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c := startOrder(t, rig.Options{}, append(settings, "share.delivery.count.limit", "2")...)
					c.produce("abcd")
					c.take("x", 0, 1, 2, 3)
					c.ack("x", kgo.AckRelease, 0, 1, 2, 3)
					for offset, member := range []string{"a", "b", "c", "d"} {
						c.take(member, int64(offset))
					}
					c.share("pause workers")
					c.ack("a", kgo.AckRelease, 0)
					c.ack("c", kgo.AckAccept, 2)
					c.ack("d", kgo.AckReject, 3)
					c.nothingFor("x", time.Minute)
					if restarts {
						c.Restart(1)
						clear(c.epochs)
						c.nothingFor("x", time.Minute)
					}
					c.share("resume workers")
					c.take("y", 0)
					c.take("z", 1)
					c.share("jobs workers", "a locked y 2", "b locked z 2")
					c.ack("y", kgo.AckRelease, 0)
					c.ack("z", kgo.AckRelease, 1)
					c.awaitStats(func(s extensions.ShareStats) bool { return s.Start == 4 })
				})
			})
		}
	}
}

// The leader of an ordered queue cannot tell the delayed jobs of its predecessor from running ones.
func TestRetryAllLoadsThePartitionAndRetriesStoppedJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --order key --block-key --delivery-limit 2 --retry-delay 1h --max-retry-delay 1h")
		c.produce("a")
		for _, want := range []string{`"delayed":1`, `"stopped":1`} {
			c.take("x", 0)
			c.ack("x", kgo.AckRelease, 0)
			c.share("retry workers --all -o json", want)
		}
		c.Restart(1)
		clear(c.epochs)
		c.share("retry workers --all -o json", `"inherited":1`)
		c.nothingFor("x", 20*time.Second)
		c.take("x", 0)
	})
}

func TestRetryAllReportsAPartialResult(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3})
		other := c.LeaderOf("jobs", 0)%3 + 1
		c.CreateTopic("single", nil, []int32{int32(other)})
		c.share("create workers jobs single --retry-delay 1h --max-retry-delay 1h")
		c.produce("a")
		c.take("x", 0)
		c.ack("x", kgo.AckRelease, 0)
		c.Stop(other)
		c.share("retry workers --all", "error: ", "1 job made due", "single-0")
		c.take("x", 0)
	})
}

func TestResumeWakesAWaitingFetch(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, "gregor.share.paused", "true")
		c.produce("a")
		c.nothing("x")
		fetched := make(chan []int64, 1)
		go func() {
			got, _ := c.exchange("x", 1, time.Hour, 0)
			fetched <- got
		}()
		time.Sleep(time.Second)
		if len(fetched) > 0 {
			t.Fatal("the fetch has not waited")
		}
		c.share("resume workers")
		select {
		case got := <-fetched:
			if !slices.Equal(got, []int64{0}) {
				t.Fatalf("the fetch got %v", got)
			}
		case <-time.After(time.Minute):
			t.Fatal("the fetch still waits")
		}
		c.leave("x")
		c.share("pause workers")
		c.share("delete workers --execute")
		c.share("resume workers", "error: ", "no such group")
	})
}

// The group q has no other setting, so it is not listed after its resume.
func TestMirrorCopiesAPauseAndItsEnd(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old, standby := startSites(t, withTopicT(), rig.Options{})
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t"}}))
		standby.ConfigureGroup("own", "gregor.share.paused", "true")
		standby.follow("")
		settings := func(group string) transfer.Settings {
			return transfer.ReadGroupSettings(standby.Ctx, standby.Client, []string{group})[group]
		}
		for _, isPaused := range []bool{true, false, true} {
			_, err := share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (share.PauseChange, error) {
				return share.SetPaused(ctx, cl, g, isPaused, false)
			})(old.Ctx, old.Client, "q")
			old.Must(err)
			standby.Until("the copy follows", func() bool { return settings("q").IsPaused == isPaused })
		}
		standby.mirror("promote --source other --execute", 0, `promoted`)
		if q, own := settings("q"), settings("own"); !q.IsPaused || !own.IsPaused || len(q.Own) > 0 {
			t.Errorf("the copy has %+v, and the destination's own group %+v", q, own)
		}
	})
}
