//go:build unix

package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// BenchmarkOrder lets share groups with and without an order read the same partition in turn: 500,000 records of 256
// bytes with 10,000 random keys. The CPU time is that of the node and the members together.
func BenchmarkOrder(b *testing.B) {
	const total = 500_000
	c := startOrder(b, rig.Options{Dir: b.TempDir()})
	producer, rnd, value := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10)), rand.New(rand.NewPCG(1, 1)), make([]byte, 256)
	for range total {
		producer.Produce(c.Ctx, &kgo.Record{Key: []byte(strconv.Itoa(rnd.IntN(10_000))), Value: value}, nil)
	}
	c.Must(producer.Flush(c.Ctx))
	for _, members := range []int{1, 4} {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			wall, cpu := map[string]time.Duration{}, map[string]time.Duration{}
			for b.Loop() {
				for _, order := range []string{"none", "key"} {
					c.group += "+"
					c.ConfigureGroup(c.group, "share.auto.offset.reset", "earliest", orderSetting, order)
					took, used := c.drain(members, total)
					wall[order], cpu[order] = wall[order]+took, cpu[order]+used
				}
			}
			for order := range wall {
				b.ReportMetric(float64(b.N)*total/wall[order].Seconds()/1000, order+"-krec/s")
				b.ReportMetric(float64(cpu[order])/float64(b.N)/total, order+"-cpu-ns/rec")
			}
			b.ReportMetric(float64(wall["none"])/float64(wall["key"]), "ratio")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// drain accepts records, and returns the time and the CPU time from the first to the last one.
func (c *orderCluster) drain(members int, total int64) (wall, cpu time.Duration) {
	cpuTime := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	ctx, stop := context.WithCancel(c.Ctx)
	defer stop()
	var got atomic.Int64
	var first, last sync.Once
	var began time.Time
	var all sync.WaitGroup
	for range members {
		cl := c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(500), kgo.FetchMaxWait(500*time.Millisecond))
		all.Go(func() {
			defer cl.Close()
			for ctx.Err() == nil {
				n := int64(cl.PollFetches(ctx).NumRecords())
				if n > 0 {
					first.Do(func() { began, cpu = time.Now(), cpuTime() })
				}
				if got.Add(n) >= total {
					last.Do(func() { wall, cpu = time.Since(began), cpuTime()-cpu })
					stop()
				}
			}
		})
	}
	all.Wait()
	c.Must(c.Ctx.Err())
	return wall, cpu
}
