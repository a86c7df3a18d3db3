//go:build unix

package integration

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
)

// BenchmarkRegistryStart measures the time from the start of a node with 100,000 schemas to its first answer.
func BenchmarkRegistryStart(b *testing.B) {
	const count = 100_000
	c := startRegistries(b, rig.Options{Dir: b.TempDir(), Topics: []rig.Topic{{Name: ids.SchemasTopic}}}, kgo.ProducerBatchMaxBytes(1000)) // a batch for each
	var fields []string
	for i := range 10 {
		fields = append(fields, fmt.Sprintf(`{"name":"field_%d","type":"string"}`, i))
	}
	for i := range count {
		place := fmt.Sprintf(`"subject":"topic-%d-value","version":%d`, i%(count/10), i/(count/10)+1)
		schema := fmt.Sprintf(`{"type":"record","name":"Event","doc":"%d","fields":[%s]}`, i, strings.Join(fields, ","))
		c.Client.Produce(c.Ctx, &kgo.Record{Topic: ids.SchemasTopic, Key: fmt.Appendf(nil, `{"keytype":"SCHEMA",%s,"magic":1}`, place),
			Value: fmt.Appendf(nil, `{%s,"id":%d,"schema":%q,"deleted":false}`, place, i+1, schema)}, nil)
	}
	c.Must(c.Client.Flush(c.Ctx))
	var cpu time.Duration
	for b.Loop() {
		b.StopTimer()
		c.Stop(1)
		runtime.GC()
		b.StartTimer()
		cpu -= processCPU()
		c.Restart(1)
		c.expect(fmt.Sprintf("GET /schemas/ids/%d → 200 …", count))
		cpu += processCPU()
	}
	b.ReportMetric(cpu.Seconds()/float64(b.N), "cpu-s/op")
}

// BenchmarkRegistryIDCheck sends the same lz4 batch to a topic without validation and to one with it, in turns. The CPU time
// includes the sender's system calls, but no compression.
func BenchmarkRegistryIDCheck(b *testing.B) {
	for _, size := range []int{100, 1000} {
		b.Run(fmt.Sprint(size, "B"), func(b *testing.B) {
			names := []string{"plain", "checked"}
			c := registries{Rig: rig.StartOnSockets(b, rig.Options{Dir: b.TempDir(), SchemaRegistry: true,
				Topics: []rig.Topic{{Name: names[0]}, {Name: names[1], Configs: map[string]string{"confluent.value.schema.validation": "true"}}}})}
			id, random, records := c.register(1, "checked-value", 1), rand.New(rand.NewPCG(1, 1)), batch.NewBuilder(batch.Options{Codec: batch.Lz4})
			for range 64 << 10 / size {
				value := schemas.AppendID(nil, int32(id))
				for len(value) < size {
					value = fmt.Appendf(value, "customer-%d,item-%d,", random.IntN(1e6), random.IntN(1e3))
				}
				records.Append(time.Now().UnixMilli(), nil, value[:size], nil)
			}
			view, err := records.Bytes()
			c.Must(err)
			nc, err := c.Dial(c.Ctx, c.Addr(1))
			c.Must(err)
			defer nc.Close()
			peer, err := conn.NewNodeExchange(c.Ctx, nc, "bench")
			c.Must(err)
			var cpu [2]time.Duration
			const batches = 50
			for b.Loop() {
				for i, name := range names {
					cpu[i] -= processCPU()
					for range batches {
						resp, err := peer.Do(c.Ctx, &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: view}}}}})
						c.Must(err)
						c.Must(kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
					}
					cpu[i] += processCPU()
				}
			}
			b.ReportMetric(float64(cpu[0].Microseconds())/float64(b.N*batches), "plain-cpu-µs/batch")
			b.ReportMetric(100*float64(cpu[1]-cpu[0])/float64(cpu[0]), "%-more-cpu")
		})
	}
}

func processCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
