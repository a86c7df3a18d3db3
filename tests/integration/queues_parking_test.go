package integration

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// parkedJobs is a partition in which every second job is due at once. A few of the others are due within a minute, and
// the rest within days.
type parkedJobs struct {
	*orderCluster
	due  []int64 // by offset, in ms since 1970; -1 for a finished job
	soon int     // unfinished jobs that are due within the minute
}

func (c *parkedJobs) fill(waiting int) {
	rnd, now := rand.New(rand.NewPCG(1, 1)), time.Now().UnixMilli()
	for len(c.due) < 2*waiting {
		records := orderRecords(strings.Repeat("-", 2000))
		for i, r := range records {
			at := now
			if i == 0 || i == 1000 {
				at, c.soon = now+20_000+rnd.Int64N(40_000), c.soon+1
			} else if i%2 == 0 {
				at += 86_400_000 + rnd.Int64N(5*86_400_000)
			}
			if c.due = append(c.due, at); i%4 != 1 {
				r.Headers = []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: fmt.Append(nil, at)}}
			}
		}
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
	}
}

// work accepts n jobs. Those that are due after `calm` must come within a second.
func (c *parkedJobs) work(n int, calm time.Time) {
	c.T.Helper()
	for n > 0 {
		c.Must(c.Ctx.Err())
		got, err := c.exchange("x", int32(min(n, 500)), time.Minute, 0)
		if err != nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		for _, job := range got {
			if late := time.Now().UnixMilli() - c.due[job]; c.due[job] < 0 || late < 0 || late > 1000 && c.due[job] > calm.UnixMilli() {
				c.T.Fatalf("job %d with the time %d is %d ms late", job, c.due[job], late)
			}
			c.due[job], n = -1, n-1
		}
		c.ack("x", kgo.AckAccept, got...)
	}
}

// wantExactLag asks twice, because one request reads only a part of a large backlog.
func (c *parkedJobs) wantExactLag() {
	c.T.Helper()
	c.share("list")
	n, now := 0, time.Now().UnixMilli()
	for _, at := range c.due {
		if 0 <= at && at <= now {
			n++
		}
	}
	c.wantLag(n)
}

// finishSoon follows a change of the leader.
func (c *parkedJobs) finishSoon() {
	c.work(c.soon/3, time.Now().Add(5*time.Second))
	c.leave("x")
	time.Sleep(5 * time.Second)
	c.wantExactLag()
	c.work(c.soon-c.soon/3, time.Now())
	c.nothing("x")
	c.wantLag(0)
}

func TestQueueOvertakesManyWaitingJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const waiting = 60_000 // too many gaps for one record of the state
		c := &parkedJobs{orderCluster: startOrder(t, rig.Options{Nodes: 3}, deliverAtSetting, "true")}
		c.fill(waiting)
		c.wantExactLag()
		c.work(waiting/2, time.Now())
		c.share("jobs workers", "scheduled")
		c.share("retry workers jobs 0 1000", "error: ", "not due")
		c.share("skip workers jobs 0 1000 --execute")
		c.due[1000], c.soon = -1, c.soon-1
		c.work(waiting/4, time.Now())
		old := c.LeaderOf("jobs", 0)
		c.killLeader()
		c.work(waiting/4, time.Now().Add(5*time.Second))
		c.Restart(old)
		old = c.LeaderOf("jobs", 0)
		c.killLeader()
		c.Restart(old)
		c.finishSoon()

		_, err := kadm.NewClient(c.Client).DeleteRecords(c.Ctx, kadm.Offsets{"jobs": {0: {Topic: "jobs", At: 2*waiting - 2000}}})
		c.Must(err)
		c.nothing("x")
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Scheduled == 998 && s.Deleted == (waiting/1000-1)*998 })
		c.ConfigureGroup(c.group, deliverAtSetting, "false")
		for job, at := range c.due {
			c.due[job] = min(at, 0)
		}
		c.wantLag(998)
		c.work(998, time.Now())
		c.nothing("x")
		c.wantLag(0)
	})
}

func TestScaleAMillionWaitingJobs(t *testing.T) {
	slow.Scale(t)
	heapMiB := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	rig.Run(t, func(t *testing.T) {
		const waiting = 1_002_000
		c := &parkedJobs{orderCluster: startOrder(t, rig.Options{Dir: t.TempDir()}, deliverAtSetting, "true")} // files in memory would count
		c.fill(waiting)
		before := heapMiB()
		c.work(waiting, time.Now())
		queue := heapMiB() - before
		c.wantExactLag()
		all := heapMiB() - before
		if t.Logf("the heap has grown by %.1f MiB, and by %.1f MiB with the lag", queue, all); all > 64 {
			t.Error("that is more than 64 MiB")
		}
		c.Kill(1)
		c.Restart(1)
		clear(c.epochs)
		c.finishSoon()
	})
}
