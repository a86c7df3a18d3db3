package system

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A node hands off the polling of the network before it writes to a file that has been slow. A write of 32 MiB is slow
// even in memory. Go's execution trace names the functions that start a goroutine, as each hand-off does.
func TestSlowWritesHandOffTheNetwork(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, map[string]string{"gregor.http.listener": "127.0.0.1:0", "message.max.bytes": "40000000"})
	cl := rig.Client(t, srv, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("slow"), kgo.ProducerBatchMaxBytes(40_000_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(size int) {
		if err := cl.ProduceSync(rig.Context(t), &kgo.Record{Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce(32 << 20)
	trace, err := http.Get(rig.HTTPAddress(t, srv) + "/debug/pprof/trace?seconds=60") // returns when the trace has begun
	if err != nil {
		t.Fatal(err)
	}
	defer trace.Body.Close()
	produce(1)
	var seen []byte
	for !bytes.Contains(seen, []byte("netpoll.Begin")) || !bytes.Contains(seen, []byte("netpoll.HandOff")) {
		part, err := io.ReadAll(io.LimitReader(trace.Body, 256))
		if len(part) == 0 {
			t.Fatalf("the trace has ended without a hand-off: %v", err)
		}
		seen = append(seen, part...)
	}
}
