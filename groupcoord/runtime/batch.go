package runtime

import (
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// recordOverhead is the largest size of a record without its key and value, in bytes. This includes
// the attributes, and varints for the length of the record, its deltas, the lengths of key and value,
// and the number of headers.
const recordOverhead = 1 + 5 + 10 + 5 + 5 + 5 + 1

// sizeOf returns an upper bound of the bytes that records take in a batch.
func sizeOf(records []Record) int {
	n := 0
	for _, r := range records {
		n += recordOverhead + len(r.Key) + len(r.Value)
	}
	return n
}

// fitting returns how many of the first records fit into one batch with the given limit in bytes. The
// result is at least 1.
func fitting(records []Record, limit int) int {
	size := batch.HeaderSize
	for n := range records {
		if size += sizeOf(records[n : n+1]); size > limit {
			return max(n, 1)
		}
	}
	return len(records)
}

// batchedOperation is an operation whose outcome is in the open batch.
type batchedOperation struct {
	done       func(now int64, err error)
	out        Outbox
	hasRecords bool // the operation fails if the batch is not appended
}

// openBatch is the batch of operations that are decided and not yet appended.
type openBatch struct {
	// The fields `producer` and `marker` are set only if the batch contains a single operation, see
	// Outcome.
	producer *batch.Producer
	marker   *Marker

	codec   batch.Codec
	records []Record
	bytes   int
	// scopes has the scopes with records in the batch. Operations of Do wait until these records are
	// appended. Operations of DoCommuting wait only if the value is true.
	scopes     map[string]bool
	shardWide  bool // the batch has records of operations on the whole shard
	operations []batchedOperation
	builder    *batch.Builder
}

// conflicts returns true if an operation with the given scope depends on records in the batch. The
// batch must then be appended before the operation runs.
func (g *openBatch) conflicts(scope string, commutes bool) bool {
	if len(g.records) == 0 {
		return false
	}
	matters, dirty := g.scopes[scope]
	return scope == "" || g.shardWide || matters || dirty && !commutes
}

// size returns an upper bound of the batch's bytes before compression.
func (g *openBatch) size() int { return batch.HeaderSize + g.bytes }

// isEmpty reports whether there is nothing to append.
func (g *openBatch) isEmpty() bool { return len(g.records) == 0 && g.marker == nil }

func (g *openBatch) add(o Outcome, scope string) {
	g.producer, g.marker = o.Producer, o.marker
	if len(o.Records) > 0 {
		g.records = append(g.records, o.Records...)
		g.bytes += sizeOf(o.Records)
		if scope == "" {
			g.shardWide = true
		} else {
			if g.scopes == nil {
				g.scopes = map[string]bool{}
			}
			g.scopes[scope] = g.scopes[scope] || !o.Commutes
		}
	}
	if o.Done != nil {
		g.operations = append(g.operations, batchedOperation{o.Done, o.Out, len(o.Records) > 0 || o.marker != nil})
	}
}

// build encodes the batch.
func (g *openBatch) build(now int64) (batch.View, error) {
	opts := batch.Options{Codec: g.codec, Producer: g.producer, Transactional: g.producer != nil}
	if g.marker != nil {
		opts = g.marker.options()
	}
	if g.builder == nil {
		g.builder = batch.NewBuilder(opts)
	} else {
		g.builder.Reset(opts)
	}
	if g.marker != nil {
		g.marker.appendTo(g.builder, now)
	}
	for _, r := range g.records {
		g.builder.Append(now, r.Key, r.Value, nil)
	}
	return g.builder.Bytes()
}

// fail ends the operations whose records were not appended. Operations without records remain in the
// batch.
func (g *openBatch) fail(now int64, err error, outboxes *outboxes) {
	waiting := g.operations
	g.operations = nil
	for _, w := range waiting {
		if w.hasRecords {
			w.done(now, err)
			outboxes.add(w.out)
			continue
		}
		g.operations = append(g.operations, w)
	}
}

// maxKeptBytes is the size of a batch up to which its memory is used again. A broker has up to 150 shards, and one
// deletion of many groups would leave megabytes in each.
const maxKeptBytes = 64 << 10

func (g *openBatch) reset() {
	if g.bytes > maxKeptBytes {
		g.records, g.builder = nil, nil
	}
	clear(g.records)
	if clear(g.scopes); len(g.operations) > 1024 {
		g.scopes = nil // clear takes time for the largest size that a map has ever had
	}
	clear(g.operations)
	g.records, g.operations, g.bytes, g.shardWide = g.records[:0], g.operations[:0], 0, false
	g.producer, g.marker = nil, nil
}

// parkedOperation is an operation that waits until its records are committed.
type parkedOperation struct {
	offset   ids.Offset // the records are committed when the high watermark is at least this offset
	deadline int64
	done     func(now int64, err error)
	out      Outbox
}

// outboxes is a list of outboxes that have received replies and have not been told to send them yet.
type outboxes []Outbox

// add adds an outbox, unless it equals the last one. This avoids most duplicates, because operations
// of one connection mostly follow each other.
func (p *outboxes) add(o Outbox) {
	if n := len(*p); o != nil && (n == 0 || (*p)[n-1] != o) {
		*p = append(*p, o)
	}
}

func (p *outboxes) send() {
	for _, o := range *p {
		o.Send()
	}
	clear(*p)
	*p = (*p)[:0]
}

// parkedOperations is the queue of parked operations. Offsets and deadlines increase from
// front to back, so only the front is examined.
type parkedOperations struct {
	queue    []parkedOperation
	front    int
	outboxes outboxes // of the operations that have ended
}

func (p *parkedOperations) add(w parkedOperation) { p.queue = append(p.queue, w) }

func (p *parkedOperations) due(hw ids.Offset) bool {
	return p.front < len(p.queue) && p.queue[p.front].offset <= hw
}

func (p *parkedOperations) deadline() (int64, bool) {
	if p.front == len(p.queue) {
		return 0, false
	}
	return p.queue[p.front].deadline, true
}

// release ends all operations whose records are before the given high watermark, and are therefore
// committed.
func (p *parkedOperations) release(hw ids.Offset, now int64) {
	for p.due(hw) {
		p.end(now, nil)
	}
}

// timeOut ends the operations whose commit timeout has passed.
func (p *parkedOperations) timeOut(now int64) {
	for p.front < len(p.queue) && p.queue[p.front].deadline <= now {
		p.end(now, ErrCommitTimeout)
	}
}

func (p *parkedOperations) shift(ms int64) {
	for i := p.front; i < len(p.queue); i++ {
		p.queue[i].deadline += ms
	}
}

func (p *parkedOperations) failAll(now int64, err error) {
	for p.front < len(p.queue) {
		p.end(now, err)
	}
}

// end() removes the first operation of the queue and reports the operation's result.
func (p *parkedOperations) end(now int64, err error) {
	w := p.pop()
	w.done(now, err)
	p.outboxes.add(w.out)
}

// pop removes the first operation. When half of the queue's memory is unused, it moves the remaining
// operations to the beginning.
func (p *parkedOperations) pop() parkedOperation {
	w := p.queue[p.front]
	p.queue[p.front] = parkedOperation{}
	p.front++
	if p.front == len(p.queue) {
		p.queue, p.front = p.queue[:0], 0
	} else if p.front >= 1024 && p.front*2 >= len(p.queue) {
		n := copy(p.queue, p.queue[p.front:])
		clear(p.queue[n:])
		p.queue, p.front = p.queue[:n], 0
	}
	return w
}
