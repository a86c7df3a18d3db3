package integration

import (
	"context"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// flood repeats a request on one connection until ctx ends. It does not wait for responses, so the broker alone
// decides how many requests it handles.
func flood(ctx context.Context, c *rig.Rig, writers *sync.WaitGroup, request []byte) net.Conn {
	nc, err := c.Dial(ctx, c.Addr(1))
	c.Must(err)
	context.AfterFunc(ctx, func() { nc.Close() })
	writers.Go(func() {
		for {
			if _, err := nc.Write(request); err != nil {
				return
			}
		}
	})
	return nc
}

// nextBaseOffset reads the next response to a Produce.
func nextBaseOffset(c *rig.Rig, nc net.Conn, req *kmsg.ProduceRequest) int64 {
	raw, err := frame.ReadWhole(nc)
	c.Must(err)
	resp, err := frame.DecodeResponse(req, raw[4:])
	c.Must(err)
	p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	c.Must(kerr.ErrorForCode(p.ErrorCode))
	return p.BaseOffset
}

// The offsets show how many batches the broker stores between two of the shop. In the order of arrival, each connection
// would store one. The test runs in real time, because work takes no virtual time.
func TestManyConnectionsGetNoMoreTurnsAtProduce(t *testing.T) {
	slow.Test(t, "it keeps a node busy in real time")
	racetest.Skip(t, "its checks would take too long")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the number of slots follows from it
	const connections, samples = 24, 7
	for name, work := range map[string]struct {
		settings map[string]string
		codec    batch.Codec
		records  int64
	}{
		"decompression": {nil, batch.Gzip, 200_000},
		"compression":   {map[string]string{"compression.type": "gzip"}, batch.None, 60_000},
		"schema ids":    {map[string]string{"confluent.value.schema.validation": "true"}, batch.Gzip, 200_000},
		"payloads":      {validatesPayloads, batch.None, 60_000},
	} {
		t.Run(name, func(t *testing.T) {
			c := registries{Rig: rig.StartOnSockets(t, rig.Options{Nodes: 1, SchemaRegistry: true})}
			topic, record := c.CreateTopic("t", work.settings, []int32{1}), withSchemaID(1, "1")
			c.registerJSON("t-value", `{"type":"integer"}`)
			c.produceBatch(1, topic, batch.Options{}, "stored", record)
			b := batch.NewBuilder(batch.Options{Codec: work.codec})
			for range work.records {
				b.Append(1, nil, record.Value, nil)
			}
			records, err := b.Bytes()
			c.Must(err)
			req := &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
				{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}

			var writers sync.WaitGroup
			defer writers.Wait()
			ctx, stop := context.WithCancel(c.Ctx)
			defer stop()
			var careless []net.Conn
			for range connections {
				careless = append(careless, flood(ctx, c.Rig, &writers, frame.AppendRequest(nil, req, 1, "careless")))
			}
			for _, nc := range careless {
				nextBaseOffset(c.Rig, nc, req)
			}
			shop := flood(ctx, c.Rig, &writers, frame.AppendRequest(nil, req, 1, "shop"))
			var gaps []int64
			for previous := nextBaseOffset(c.Rig, shop, req); len(gaps) < samples; {
				offset := nextBaseOffset(c.Rig, shop, req)
				gaps = append(gaps, (offset-previous)/work.records-1)
				previous = offset
			}
			slices.Sort(gaps)
			t.Log("batches between two of the shop:", gaps)
			if median := gaps[samples/2]; median >= connections/2 {
				t.Errorf("the shop waits for %d batches of an application with %d connections", median, connections)
			}
		})
	}
}
