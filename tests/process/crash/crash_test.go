// Package crash kills gregor while clients produce with acks=all, restarts it, and checks that every
// acknowledged record is stored exactly once, unchanged and at its offset.
//
// SIGKILL ends the process, but the operating system keeps the page cache. The tests in storage cover
// the loss of unflushed pages: they copy a simulated file system without its unflushed data (a crash
// clone), and continue with the copy.
package crash

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

const (
	kills      = 20
	partitions = 3
	valueBytes = 400
)

func TestMain(m *testing.M) {
	code := m.Run()
	node.Clean()
	os.Exit(code)
}

// acked holds the history of one topic, and counts the responses.
type acked struct {
	*load.History
	count   atomic.Int64
	refused sync.Map // the error messages, as keys
}

func (a *acked) add(_ history.Send, err error) {
	if err != nil {
		a.refused.Store(fmt.Sprintf("%T: %v", err, err), nil)
		return
	}
	a.count.Add(1)
}

// One producer per codec continues while the broker is killed and restarted several times. Each
// producer retries its in-flight records with their sequence numbers.
func TestAcknowledgedRecordsSurviveKills(t *testing.T) {
	seed := testseed.Get()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	bin, err := node.Build()
	if err != nil {
		t.Fatal(err)
	}
	srv, err := node.Run(node.Gregor(bin), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	promises := map[string]*acked{} // by codec
	producing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, codec := range clients.Codecs {
		createTopic(t, ctx, srv.Addr(), topicOf(codec))
		a := &acked{History: load.NewHistory(topicOf(codec), partitions)}
		promises[codec] = a
		wg.Add(1)
		go func() {
			defer wg.Done()
			produce(producing, ctx, t, srv.Addr(), codec, a)
		}()
	}
	for k := range kills {
		before := total(promises)
		time.Sleep(time.Duration(20+rng.IntN(150)) * time.Millisecond) // no event to wait for: the broker is killed at a random time
		if err := srv.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := srv.Start(); err != nil {
			t.Fatalf("restart after kill %d: %v", k+1, err)
		}
		awaitProgress(t, ctx, promises, before)
	}
	stop()
	wg.Wait()
	for codec, a := range promises {
		t.Run(codec, func(t *testing.T) { verify(t, ctx, srv.Addr(), topicOf(codec), codec, a) })
	}
	if t.Failed() {
		srv.Keep()
		t.Logf("kept %s", srv.Dir())
	}
}

func topicOf(codec string) string { return "crash-" + codec }

func createTopic(t *testing.T, ctx context.Context, addr, topic string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
}

// produce sends records until it is stopped, and then waits for the records in flight.
//
// If the broker is killed before it has answered the first request of a connection, franz-go assumes
// that the listener needs TLS or SASL. By default, franz-go then fails all records. With the option
// AlwaysRetryEOF, franz-go sends the records again.
func produce(producing, ctx context.Context, t *testing.T, addr, codec string, a *acked) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(clients.Kgo[codec]),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.MaxBufferedRecords(2000), kgo.ProducerLinger(time.Millisecond),
		kgo.AlwaysRetryEOF(), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Error(err)
		return
	}
	defer cl.Close()
	p := a.NewProducer(1, valueBytes)
	for n := int32(0); producing.Err() == nil; n++ {
		p.Send(ctx, cl, n%partitions, a.add)
	}
	if err := cl.Flush(ctx); err != nil {
		t.Errorf("%s: flush: %v", codec, err)
	}
}

func total(ps map[string]*acked) (n int) {
	for _, a := range ps {
		n += int(a.count.Load())
	}
	return n
}

// awaitProgress waits until records are acknowledged again.
func awaitProgress(t *testing.T, ctx context.Context, ps map[string]*acked, before int) {
	t.Helper()
	for total(ps) <= before+len(ps) {
		select {
		case <-ctx.Done():
			t.Fatalf("nothing is acknowledged any more: %d records", total(ps))
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// verify reads the whole topic and compares it with the acknowledged records.
func verify(t *testing.T, ctx context.Context, addr, topic, codec string, a *acked) {
	for what := range a.refused.Range {
		t.Errorf("records were refused for good: %s", what)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := int64(0)
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
	t.Logf("%s: %d acknowledged, %d in the log", codec, a.count.Load(), left)
	logs := make([]history.Log, partitions)
	for left > 0 {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatalf("%d records before the end: %v", left, err)
		}
		fs.EachRecord(func(r *kgo.Record) {
			left--
			log := &logs[r.Partition]
			log.Records, log.End = append(log.Records, load.Seen(r)), r.Offset+1
		})
	}
	for _, v := range a.Check(logs) {
		t.Error(v)
	}
}
