package system

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A node hands off the polling of the network before it writes to a file that has been slow. No size makes a write slow
// on every machine, so the test pauses the node during a large write, and tries again if all pauses have missed it.
//
// Go's execution trace names the functions that start a goroutine, as each hand-off does. The trace covers only one
// small write, because that of a busy node would name these functions for other reasons too.
func TestSlowWritesHandOffTheNetwork(t *testing.T) {
	t.Parallel()
	const largeBytes, pause = 16 << 20, 25 * time.Millisecond // a write of this size counts as slow after 18 ms
	srv := rig.StartNode(t, map[string]string{"gregor.http.listener": "127.0.0.1:0", "message.max.bytes": "20000000"})
	cl := rig.Client(t, srv, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("slow"), kgo.ProducerBatchMaxBytes(20_000_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(size int) error {
		return cl.ProduceSync(rig.Context(t), &kgo.Record{Value: make([]byte, size)}).FirstErr()
	}
	rig.Must(t, produce(1))
	for range 10 {
		writing, written := context.WithCancel(t.Context())
		produced := make(chan error, 1)
		go func() {
			produced <- produce(largeBytes)
			written()
		}()
		rig.Must(t, srv.Throttle(writing, pause, time.Millisecond))
		rig.Must(t, <-produced)

		trace, err := http.Get(rig.HTTPAddress(t, srv) + "/debug/pprof/trace?seconds=4") // returns with the first events, after a second
		rig.Must(t, err)
		rig.Must(t, produce(1))
		seen, err := io.ReadAll(trace.Body)
		rig.Must(t, err)
		rig.Must(t, trace.Body.Close())
		if bytes.Contains(seen, []byte("netpoll.Begin")) && bytes.Contains(seen, []byte("netpoll.HandOff")) {
			return
		}
	}
	t.Fatal("no trace has a hand-off")
}
