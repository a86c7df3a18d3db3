package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// floodInflight is the number of unanswered requests on a connection: the limit of an idempotent producer.
const floodInflight = 5

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A sink takes requests with one batch for each of some partitions. It is a connection to a broker or to the floor.
type sink interface {
	send(partitions []led, batches [][]byte) error
	acknowledged() error // waits for the answer to the oldest request
}

// lane is the connection of one client to one leader. It writes to the leader's partitions in turn.
type lane struct {
	sink
	partitions []led
	batches    [][]byte
	sent       int // batches
}

// flood is a mode of kbench: -clients idempotent producers write prebuilt batches to all partitions of a topic, with
// acks=all and -per-request batches in a request.
func flood(ctx context.Context, o options) error {
	all, err := o.writeToEach(ctx)
	if err != nil {
		return err
	}
	return o.flood(ctx, all, func(addr string) (sink, error) { return dialProducer(ctx, addr) })
}

// flood writes for the time -warm, and until each client has written to each partition. Then it measures for the time
// -d, or until it has written -bytes.
func (o options) flood(ctx context.Context, all []led, dial func(addr string) (sink, error)) error {
	batches, records, err := o.prebuild()
	if err != nil {
		return err
	}
	var lanes []*lane
	for addr, of := range byLeader(all) {
		for i := range o.clients {
			s, err := dial(addr)
			if err != nil {
				return err
			}
			l, first := &lane{sink: s, batches: batches}, i*len(of)/o.clients
			l.partitions = slices.Concat(of[first:], of[:first]) // so that the clients do not move in step
			lanes = append(lanes, l)
		}
	}
	var sent atomic.Int64
	payload := int64(records * o.size)
	write := func(d time.Duration, bytes int64) error {
		sent.Store(0)
		end := time.Now().Add(d)
		return together(len(lanes), func(i int) error {
			l := lanes[i]
			return l.write(o.perRequest, &sent, func() bool {
				return ctx.Err() == nil && (l.sent < len(l.partitions) || time.Now().Before(end) && sent.Load()*payload < bytes)
			})
		})
	}
	if err := write(o.warm, o.bytes/4); err != nil {
		return err
	}
	u, err := o.measure(func() error { return write(o.duration, o.bytes) })
	if err != nil {
		return err
	}
	fmt.Printf("batch_bytes=%d stored_pct=%.1f ", len(batches[0]), 100*float64(len(batches[0]))/float64(payload))
	report("flood", o, sent.Load()*int64(records), u.took, u.cpu)
	return ctx.Err()
}

// write sends requests while more reports true, and waits for all answers.
func (l *lane) write(perRequest int, sent *atomic.Int64, more func() bool) error {
	n := min(perRequest, len(l.partitions))
	partitions, batches := make([]led, n), make([][]byte, n)
	for pending := 0; ; pending-- {
		for ; pending < floodInflight && more(); pending++ {
			for i := range n {
				partitions[i], batches[i] = l.partitions[l.sent%len(l.partitions)], l.batches[l.sent%len(l.batches)]
				l.sent++
			}
			if err := l.send(partitions, batches); err != nil {
				return err
			}
			sent.Add(int64(n))
		}
		if pending == 0 {
			return nil
		}
		if err := l.acknowledged(); err != nil {
			return err
		}
	}
}

// prebuild returns batches of about -batch bytes before compression, and the number of records in each.
func (o options) prebuild() (batches [][]byte, records int, err error) {
	codec, ok := batch.ParseCodec(o.codec)
	if !ok && o.codec != "none" {
		return nil, 0, fmt.Errorf("unknown codec %s", o.codec)
	}
	const recordOverhead = 10
	records = max(1, (o.batch-batch.HeaderSize)/(o.size+recordOverhead))
	rnd, now := rand.New(rand.NewPCG(1, 3)), time.Now().UnixMilli()
	for range max(4, 1<<20/o.batch) {
		b := batch.NewBuilder(batch.Options{Codec: codec})
		for range records {
			b.Append(now, nil, jsonValue(rnd, o.size), nil)
		}
		v, err := b.Bytes()
		if err != nil {
			return nil, 0, err
		}
		batches = append(batches, v)
	}
	return batches, records, nil
}

// jsonValue returns events of a web shop, cut to a size. Names and a few values repeat; ids, times and amounts do not.
func jsonValue(rnd *rand.Rand, size int) (v []byte) {
	one := func(of ...string) string { return of[rnd.IntN(len(of))] }
	for len(v) < size {
		v = fmt.Appendf(v, `{"id":"%016x","time":"2026-03-14T09:26:%02d.%03dZ","type":"%s","user":%d,"country":"%s","device":"%s",`+
			`"page":"/shop/%s/%d","amount":%d.%02d,"currency":"%s","status":"%s"}`,
			rnd.Uint64(), rnd.IntN(60), rnd.IntN(1000), one("page_view", "add_to_cart", "checkout", "search"), rnd.IntN(1_000_000),
			one("US", "DE", "IN", "BR", "JP", "FR"), one("android", "ios", "desktop"), one("books", "garden", "music", "toys", "shoes"),
			rnd.IntN(10_000), rnd.IntN(500), rnd.IntN(100), one("USD", "EUR"), one("ok", "ok", "ok", "failed"))
	}
	return v[:size]
}

// producer is an idempotent producer on one connection.
type producer struct {
	*wire
	id        int64
	epoch     int16
	sequences map[led]int32
	stamped   [][]byte
}

func dialProducer(ctx context.Context, addr string) (*producer, error) {
	w, err := dialWire(addr, "")
	if err != nil {
		return nil, err
	}
	p := &producer{wire: w, sequences: map[led]int32{}}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = 4
	return p, retry(ctx, func() error {
		r, err := w.do(req)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.InitProducerIDResponse)
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func (p *producer) send(partitions []led, batches [][]byte) error {
	if p.stamped == nil {
		p.stamped = make([][]byte, len(batches))
	}
	return p.write(produceTo(partitions, func(i int) []byte {
		p.stamped[i] = append(p.stamped[i][:0], batches[i]...)
		p.stamp(p.stamped[i], partitions[i])
		return p.stamped[i]
	}))
}

// stamp writes the producer and its next sequence number into a batch.
func (p *producer) stamp(b []byte, partition led) {
	const crcAt, attributesAt, producerAt, epochAt, sequenceAt = 17, 21, 43, 51, 53
	binary.BigEndian.PutUint64(b[producerAt:], uint64(p.id))
	binary.BigEndian.PutUint16(b[epochAt:], uint16(p.epoch))
	binary.BigEndian.PutUint32(b[sequenceAt:], uint32(p.sequences[partition]))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], castagnoli))
	p.sequences[partition] += batch.View(b).Count()
}

func (p *producer) acknowledged() error {
	r, err := p.read(&kmsg.ProduceRequest{Version: produceVersion})
	if err != nil {
		return err
	}
	return produceError(r)
}
