//go:build synctests

package integration

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
)

const impairedLine = "loses the leadership"

// stallLinks stalls the open connections of a node, or of all nodes for the id 0.
func (c *silentCluster) stallLinks(node int, d time.Duration) {
	c.eachLink(func(a, b int) error {
		if node != 0 && a != node && b != node {
			return nil
		}
		return c.StallConnections(a, b, d)
	})
}

// inSync returns the reason why a node would fail /insyncz after the given time.
func (c *silentCluster) inSync(within time.Duration) error {
	ctx, cancel := context.WithTimeout(c.Ctx, within)
	defer cancel()
	return c.WaitInSync(ctx)
}

func TestLinksAreKeptWhileNoNewOnesWork(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		fault  faultnet.DialFault
		stalls func(*silentCluster) int
	}{
		"broker":        {faultnet.DialsFail, func(c *silentCluster) int { return c.victim }},
		"hanging dials": {faultnet.DialsHang, func(c *silentCluster) int { return c.victim }},
		"controller":    {faultnet.DialsFail, func(c *silentCluster) int { return c.active }},
		"all":           {faultnet.DialsFail, func(*silentCluster) int { return 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, func(c *silentCluster, limit time.Duration) {
				stall := 1700 * time.Millisecond
				if limit > 3*time.Second { // the default timeouts
					stall = 6 * time.Second
				}
				c.pace *= 2 // saves CPU
				stop := c.load()
				for _, id := range c.IDs() {
					c.Must(c.BreakDials(id, x.fault))
				}
				c.stallLinks(x.stalls(c), stall)
				time.Sleep(stall + limit + time.Second)
				c.expectPauses(stall + limit)
				stop()
				time.Sleep(20 * time.Second)
				if c.Logged(impairedLine) > 0 {
					c.T.Error("a broker counts as impaired")
				}
				c.Must(c.Heal())
				c.awaitReturn()
			})
		})
	}
}

func TestLinksThatAreSlowCarryLargeFetches(t *testing.T) {
	t.Parallel()
	for name, properties := range map[string][]string{"defaults": nil, "own timeout": {"replica.socket.timeout.ms", "2000"}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSilent(t, rig.Options{}, properties...)
				c.healthy = 1
				replicas := make([][]int32, 15)
				for p := range replicas {
					replicas[p] = []int32{1, 2, 3}
				}
				c.CreateTopic("large", nil, replicas...)
				c.Stop(3)
				cl := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
				for p := range replicas {
					c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "large", Partition: int32(p), Value: make([]byte, 990_000)}).FirstErr())
				}
				c.Must(c.SetLink(1, 3, faultnet.Link{Latency: time.Millisecond, BytesPerSecond: 250_000}))
				c.Restart(3)
				c.Must(c.inSync(70 * time.Second))
			})
		})
	}
}

// The quorum needs the controller with the slow link, because another one is down.
func TestLinksThatAreSlowCarryTheMetadata(t *testing.T) {
	t.Parallel()
	for name, properties := range map[string][]string{
		"log":         nil,
		"own timeout": {"controller.quorum.request.timeout.ms", "1000"},
		"snapshot":    {"metadata.log.segment.ms", "500", "metadata.log.max.snapshot.interval.ms", "2000", "metadata.max.retention.bytes", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSilent(t, rig.Options{}, properties...)
				c.Stop(c.victim)
				large := map[string]string{"leader.replication.throttled.replicas": strings.Repeat("0:1,", 7000) + "0:1"}
				for i := range 20 {
					c.CreateTopic(fmt.Sprint("large", i), large, []int32{int32(c.active)})
				}
				time.Sleep(10 * time.Second)
				c.Stop(c.other)
				c.eachLink(func(a, b int) error { return c.SetLink(a, b, faultnet.Link{BytesPerSecond: 40_000}) })
				c.Restart(c.victim)
			})
		})
	}
}

func TestLinksThatFailTogetherImpairNobody(t *testing.T) {
	t.Parallel()
	for name, cuts := range map[string]func(a, b int) bool{
		"all":             func(_, _ int) bool { return true },
		"between brokers": func(a, b int) bool { return a <= 3 && b <= 3 },
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, func(c *silentCluster, limit time.Duration) {
				for i, outage := range []time.Duration{limit * 3 / 5, limit, 2 * limit, limit, limit * 3 / 5, limit} {
					c.eachLink(func(a, b int) error {
						if !cuts(a, b) {
							return nil
						}
						return c.Cut(a, b)
					})
					time.Sleep(outage)
					last := 1 + i%3 // its links recover a little later
					c.Must(c.BreakDials(last, faultnet.DialsHang))
					c.stallLinks(last, 700*time.Millisecond)
					c.Must(c.Heal())
					time.Sleep(limit + time.Duration(i)*130*time.Millisecond)
				}
				if c.Logged(impairedLine) > 0 {
					c.T.Error("a broker counts as impaired")
				}
				if !rig.Within(10*time.Second, func() bool {
					return c.partition(0).Leader == 1 && c.partition(1).Leader == 2 && c.partition(2).Leader == 3
				}) {
					c.T.Error("a broker does not get its partitions back")
				}
			})
		})
	}
}

// The other nodes resolve the name of each restarted node to its former address for 20 s.
func TestLinksToARestartedNodeComeFirst(t *testing.T) {
	inEachLayout(t, func(c *silentCluster, _ time.Duration) {
		for _, id := range c.IDs() {
			c.healthy = 1 + id%3
			before := c.elections()
			c.Stop(id)
			c.Must(c.BreakDials(id, faultnet.DialsHang))
			c.Restart(id)
			want := regexp.MustCompile(fmt.Sprintf("still waits for a connection|cannot connect to controller %d ", id))
			if err := c.inSync(20 * time.Second); err == nil || !want.MatchString(err.Error()) {
				c.T.Errorf("node %d cannot be reached, and its check returns %v", id, err)
			}
			if n := c.elections() - before; n > 1 {
				c.T.Errorf("%d elections: node %d has led before it could be reached", n, id)
			}
			for p := range 3 {
				c.Must(c.write(p, 1, time.Second))
			}
			c.Must(c.Heal())
			c.Must(c.inSync(2 * time.Second))
			time.Sleep(4 * time.Second)
			if id <= 3 && int(c.partition(id-1).Leader) != id {
				c.T.Errorf("broker %d does not lead again", id)
			}
		}
	})
}
