package load

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// Guarantee is what a producer asks for.
type Guarantee int

const (
	Idempotent Guarantee = iota
	AcksAll              // retries may store a record twice
	AcksOne              // records may be lost
)

// Producer sends numbered records, and describes each attempt in the form that tests/history checks. The caller chooses
// the client, the partitions and the pace. Only one goroutine may use a Producer.
type Producer struct {
	ID        int32
	Guarantee Guarantee    // must agree with the options of the client
	Now       func() int64 // the clock of the history
	// NewRecord returns the record for a value, and Seen finds the value in a record. Most tests use the functions of this
	// package with the same names.
	NewRecord func(v history.Value, partition int32) *kgo.Record
	Seen      func(*kgo.Record) history.Record
	// Edit changes the history of a partition under a lock, like History.Edit. If Edit is nil, the sends are not stored.
	Edit func(partition int32, change func(*history.Partition))
	// Unanswered counts the records that wait for a response. It may be nil.
	Unanswered *atomic.Int64

	last int64 // the number of the latest record
}

// Next returns the next record, and adds it to the history. The caller sends the record and passes the response to finish.
func (p *Producer) Next(partition int32) (_ *kgo.Record, finish func(offset int64, err error) history.Send) {
	p.last++
	record := p.NewRecord(p.Last(), partition)
	s := history.Send{Value: p.Last(), Content: p.Seen(record).Content, Invoked: p.Now(),
		AcksAll: p.Guarantee != AcksOne, Idempotent: p.Guarantee == Idempotent}
	var index int
	p.store(partition, +1, func(h *history.Partition) { // readers may see the record before the response
		index, h.Sends = len(h.Sends), append(h.Sends, s)
	})
	return record, func(offset int64, err error) history.Send {
		s.Completed = p.Now()
		if err == nil && s.AcksAll { // the offset of a record with acks=1 may be given to another record
			s.Outcome, s.Offset = history.OK, offset
		}
		p.store(partition, -1, func(h *history.Partition) { h.Sends[index] = s })
		return s
	}
}

func (p *Producer) store(partition int32, unanswered int64, change func(*history.Partition)) {
	if p.Edit != nil {
		p.Edit(partition, change)
	}
	if p.Unanswered != nil {
		p.Unanswered.Add(unanswered)
	}
}

// Last returns the value of the latest record.
func (p *Producer) Last() history.Value { return history.Value{Producer: p.ID, N: p.last} }

// Send sends the next record, and later calls done with the response. The client must use kgo.ManualPartitioner.
func (p *Producer) Send(ctx context.Context, cl *kgo.Client, partition int32, done func(history.Send, error)) {
	record, finish := p.Next(partition)
	cl.Produce(ctx, record, func(record *kgo.Record, err error) { done(finish(record.Offset, err), err) })
}

// NewRecord returns a record without a topic, key or value. A header identifies the record, so the caller may set all three.
func NewRecord(v history.Value, partition int32) *kgo.Record {
	return &kgo.Record{Partition: partition, Timestamp: time.Now(), Headers: Identify(v)}
}

// Identify returns the header from which Seen reads a value.
func Identify(v history.Value) []kgo.RecordHeader {
	id := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(v.Producer)), uint64(v.N))
	return []kgo.RecordHeader{{Key: "id", Value: id}}
}

var hashSeed = maphash.MakeSeed()

// Seen returns a record in the form that tests/history compares. Without the header of NewRecord it has the zero Value, which no
// producer sends.
func Seen(r *kgo.Record) history.Record {
	h := history.Record{Offset: r.Offset, Content: history.Content{Sum: maphash.Bytes(hashSeed, r.Value), Timestamp: r.Timestamp.UnixMilli(), Tombstone: r.Value == nil}}
	if r.Key != nil {
		h.Key = maphash.Bytes(hashSeed, r.Key)
	}
	if len(r.Headers) > 0 && len(r.Headers[0].Value) == 12 {
		id := r.Headers[0].Value
		h.Value = history.Value{Producer: int32(binary.BigEndian.Uint32(id)), N: int64(binary.BigEndian.Uint64(id[4:]))}
	}
	return h
}
