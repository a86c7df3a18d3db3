package topiccopy

import (
	"cmp"
	"context"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

const (
	// laneFlushBytes is the size from which a lane sends its batches, while it builds the next ones.
	laneFlushBytes = 4 << 20
	// builtBytes keeps the memory of a batch below what a builder recycles.
	builtBytes = 768 << 10
	// recordOverhead and headerOverhead are upper bounds for the lengths and deltas of a record, in bytes.
	recordOverhead, headerOverhead = 36, 10
)

var builders = sync.Pool{New: func() any { return new(batch.Builder) }}

// producer builds the batches of an idempotent producer. Only one goroutine may use it.
type producer struct {
	target        *target
	id            batch.Producer
	flushBytes    int
	maxBatchBytes int

	logs         []*log // by partition
	touched      []*log // since the last flush
	pendingBytes int
	sent         chan error // nil unless a flush is running
}

// log is a partition of the target.
type log struct {
	partition int32
	producer  batch.Producer // with the sequence of the next batch
	open      *batch.Builder
	ready     []readyBatch
	isTouched bool
}

// readyBatch is a batch with the offset that it must get.
type readyBatch struct {
	view    batch.View
	offset  int64
	builder *batch.Builder // gets the memory back; nil for a batch of the source
}

func newProducer(t *target, id batch.Producer, flushBytes int) *producer {
	limit := cmp.Or(number(t.provisional, t.defaults, prop.MaxMessageBytes.Name()), builtBytes)
	return &producer{target: t, id: id, flushBytes: flushBytes, maxBatchBytes: int(limit), logs: make([]*log, t.partitions)}
}

func (p *producer) touch(partition int32) *log {
	l := p.logs[partition]
	if l == nil {
		l = &log{partition: partition, producer: p.id}
		p.logs[partition] = l
	}
	if !l.isTouched {
		l.isTouched, p.touched = true, append(p.touched, l)
	}
	return l
}

// add adds a record. A batch has the codec of its first record.
func (p *producer) add(ctx context.Context, partition int32, r *batch.Record, codec batch.Codec) error {
	l, size := p.touch(partition), recordOverhead+len(r.Key)+len(r.Value)
	for _, h := range r.Headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	if l.open != nil && l.open.Len()+size > min(builtBytes, p.maxBatchBytes*7/8) { // a codec can enlarge random data
		if err := p.closeBatch(l); err != nil {
			return err
		}
	}
	if l.open == nil {
		l.open = builders.Get().(*batch.Builder)
		l.open.Reset(batch.Options{Codec: codec, LeaderEpoch: -1, Producer: &l.producer})
	}
	l.open.Append(r.Timestamp, r.Key, r.Value, r.Headers)
	return p.count(ctx, size)
}

// addBatch adds a copy of a batch that has a record for each offset.
func (p *producer) addBatch(ctx context.Context, partition int32, v batch.View) error {
	l := p.touch(partition)
	if err := p.closeBatch(l); err != nil {
		return err
	}
	v = append(batch.View(nil), v...)
	v.SetBaseOffset(0)
	v.SetLeaderEpoch(-1)
	v.SetProducer(l.producer)
	p.enqueue(l, v, nil)
	return p.count(ctx, len(v))
}

func (p *producer) count(ctx context.Context, bytes int) error {
	if p.pendingBytes += bytes; p.pendingBytes < p.flushBytes {
		return nil
	}
	return p.flush(ctx)
}

func (p *producer) closeBatch(l *log) error {
	if l.open == nil {
		return nil
	}
	v, err := l.open.Bytes()
	if err == nil {
		p.enqueue(l, v, l.open)
	}
	l.open = nil
	return err
}

func (p *producer) enqueue(l *log, v batch.View, builder *batch.Builder) {
	end := &p.target.ends[l.partition]
	l.ready = append(l.ready, readyBatch{v, *end, builder})
	l.producer.Sequence = batch.AddSequence(l.producer.Sequence, v.Count())
	*end += int64(v.Count())
}

// recycle drops memory that was mostly unused. Otherwise each of a thousand builders could keep that of a full batch.
func (b readyBatch) recycle() {
	if b.builder != nil && len(b.view) >= cap(b.view)/4 {
		b.builder.Recycle(b.view)
		builders.Put(b.builder)
	}
}

// flush waits for the previous flush, and begins to send all records.
func (p *producer) flush(ctx context.Context) error {
	s := sender{target: p.target}
	for _, l := range p.touched {
		if err := p.closeBatch(l); err != nil {
			return err
		}
		s.queues = append(s.queues, &queue{l.partition, l.ready})
		l.ready, l.isTouched = nil, false
	}
	p.touched, p.pendingBytes = p.touched[:0], 0
	if err := cmp.Or(p.wait(), ctx.Err()); err != nil {
		return err
	}
	sent := make(chan error, 1)
	go func() { sent <- s.run(ctx) }()
	p.sent = sent
	return nil
}

// wait returns the result of the running flush.
func (p *producer) wait() (err error) {
	if p.sent != nil {
		err, p.sent = <-p.sent, nil
	}
	return err
}
