package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

// producer sends numbered records to a stream. One goroutine uses it.
type producer struct {
	*stream
	load.Producer
	cl    *kgo.Client
	rnd   *rand.Rand
	shape func(*kgo.Record) // may set the key, or make the record a tombstone
	gap   time.Duration     // that produce waits in addition to each tick
	// isAhead makes produce slow down until the readers have caught up. It may be nil.
	isAhead func(sent int) bool
}

// newProducer returns a producer without a client.
func (s *stream) newProducer(name string, g load.Guarantee) *producer {
	p := &producer{stream: s, rnd: random(s.r.seed, s.topic+name)}
	p.Producer = load.Producer{ID: s.r.ids.Add(1), Guarantee: g, Now: s.r.now, NewRecord: p.newRecord, Seen: load.Seen,
		Edit: s.edit, Unanswered: &s.r.unanswered}
	return p
}

// connect gives the producer a new client, with a random codec. The caller closes it.
func (p *producer) connect(opts ...kgo.Opt) {
	codecs := codecs
	if p.r.size.on(virtual) { // franz-go closes its zstd decoders in a finalizer, which runs outside the bubble
		codecs = codecs[:len(codecs)-1]
	}
	opts = append([]kgo.Opt{kgo.ProducerBatchMaxBytes(int32(p.batchBytes)), kgo.ProducerBatchCompression(codecs[p.rnd.IntN(len(codecs))]),
		kgo.MaxBufferedRecords(1 << 30), kgo.StopProducerOnDataLossDetected()}, opts...)
	if p.Guarantee != load.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if p.Guarantee == load.AcksOne {
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	p.cl = p.r.newClient(opts...)
}

func (p *producer) newRecord(v history.Value, partition int32) *kgo.Record {
	record := load.NewRecord(v, partition)
	record.Topic, record.Value = p.topic, p.r.value(p.rnd, p.valueBytes)
	if p.shape != nil {
		p.shape(record)
	}
	return record
}

// send sends the next record. It calls done with the answer.
func (p *producer) send(partition int32, done func(history.Send, error)) {
	p.Send(context.Background(), p.cl, partition, done)
}

const (
	tick = 20 * time.Millisecond
	// maxUnanswered is the number of records that wait for one partition. The producer goes on with the other partitions.
	maxUnanswered = 20
)

// produce starts to send records to all partitions in turn, at least the given number in each tick. Every partition must
// make progress.
func (p *producer) produce(perTick int) {
	if p.written == nil {
		p.written = p.watchAll("writes to")
	}
	who := fmt.Sprintf("producer %d of %s", p.ID, p.topic)
	own, written := p.r.watch(&progress{name: who}), p.written
	perTick = max(perTick, len(p.parts)/100, len(p.parts)*int(p.r.stretched(tick).Milliseconds())/15_000) // a turn must not look like a stall
	limit := int32(maxUnanswered)
	if p.tiered && p.Guarantee == load.Idempotent { // a replica that begins after remote segments knows only the producer's last batch in them
		limit = 1
	}
	p.r.write(func(ctx context.Context) {
		p.connect()
		defer p.cl.Close()
		waiting := make([]atomic.Int32, len(p.parts))
		for turn, sent := 0, 0; ctx.Err() == nil; p.r.rest(ctx, tick) {
			for range perTick {
				turn++
				partition := int32(turn % len(p.parts))
				if waiting[partition].Load() >= limit {
					continue
				}
				waiting[partition].Add(1)
				sent++
				p.send(partition, func(s history.Send, err error) {
					waiting[partition].Add(-1)
					if p.r.unexpected(who, err); err == nil {
						own.mark(s.Invoked)
					}
					if s.Outcome == history.OK {
						written[partition].mark(s.Invoked)
					}
				})
			}
			if p.isAhead != nil && p.isAhead(sent) {
				load.Pause(ctx, time.Second)
			}
			if p.gap > 0 {
				load.Pause(ctx, p.gap)
			}
		}
		_ = p.cl.Flush(p.r.reading) // it fails only if the run gives up its clients
	})
}

// produceAndWait replaces ProduceSync, which may never return after the client's context has ended.
func produceAndWait(ctx context.Context, cl *kgo.Client, records ...*kgo.Record) error {
	answers := make(chan error, len(records))
	for _, record := range records {
		cl.Produce(ctx, record, func(_ *kgo.Record, err error) { answers <- err })
	}
	for range records {
		select {
		case err := <-answers:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
