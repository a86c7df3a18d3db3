package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// PackBytes is the size up to which a pack is filled. Only a single larger batch exceeds it.
const PackBytes = 16 << 20

// Chunk is a part of a pack, with batches for all offsets in [Start, End) of a partition. Empty batches replace aborted
// records, markers, and what compaction has removed.
type Chunk struct {
	Partition int32 `json:"partition"`
	Copy      int   `json:"copy,omitempty"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	Bytes     int64 `json:"bytes"`
	NewestMs  int64 `json:"newestMs"`
}

// Summary describes some batches.
type Summary struct {
	Bytes    int64 `json:"bytes"`
	Records  int64 `json:"records"`
	OldestMs int64 `json:"oldestMs"` // the smallest MaxTimestamp of a batch; 0 if none has one
	NewestMs int64 `json:"newestMs"`
	Copy     int   `json:"copy,omitempty"` // the highest
}

func (s *Summary) add(more Summary) {
	s.Bytes += more.Bytes
	s.Records += more.Records
	s.OldestMs = min(cmp.Or(s.OldestMs, more.OldestMs), cmp.Or(more.OldestMs, s.OldestMs))
	s.NewestMs = max(s.NewestMs, more.NewestMs)
	s.Copy = max(s.Copy, more.Copy)
}

// Pack is an object that is being filled. It has chunks of one topic, and then their table. Topics share no pack, so that
// the records of one do not keep those of another from being pruned. The zero value is empty.
type Pack struct {
	data    []byte
	chunks  []Chunk
	summary Summary
}

// Len returns the size of the batches so far.
func (p *Pack) Len() int { return len(p.data) }

// Reset empties the pack, and keeps its memory.
func (p *Pack) Reset() { *p = Pack{data: p.data[:0], chunks: p.chunks[:0]} }

// Add appends a batch with records to a partition, and moves the partition's end.
func (p *Pack) Add(partition int32, at *Partition, v batch.View) {
	at.End = min(at.End, int64(v.BaseOffset())) // a log can start inside a batch
	p.Skip(partition, at, int64(v.BaseOffset()))
	if len(p.data) > 1<<20 { // one allocation instead of many
		p.data = slices.Grow(p.data, max(PackBytes-len(p.data), 0))
	}
	added := Summary{Bytes: int64(len(v)), Records: int64(v.Count()), NewestMs: v.MaxTimestamp()}
	if added.NewestMs >= 0 {
		added.OldestMs = max(added.NewestMs, 1)
	}
	if v.IsTransactional() {
		at.TransactionalEnd = int64(v.NextOffset())
	}
	p.data = append(p.data, v...)
	p.extend(partition, at, int64(v.NextOffset()), added)
}

// Skip appends empty batches to a partition, so that it ends at an offset.
func (p *Pack) Skip(partition int32, at *Partition, end int64) {
	if at.End >= end {
		return
	}
	before := len(p.data)
	p.data = AppendEmpty(p.data, at.End, end)
	p.extend(partition, at, end, Summary{Bytes: int64(len(p.data) - before)})
}

func (p *Pack) extend(partition int32, at *Partition, end int64, added Summary) {
	last := len(p.chunks) - 1
	if last < 0 || p.chunks[last].Partition != partition || p.chunks[last].Copy != at.Copy {
		p.chunks = append(p.chunks, Chunk{Partition: partition, Copy: at.Copy, Start: at.End})
	}
	c := &p.chunks[len(p.chunks)-1]
	c.End, c.Bytes, c.NewestMs = end, c.Bytes+added.Bytes, max(c.NewestMs, added.NewestMs)
	at.End, added.Copy = end, at.Copy
	p.summary.add(added)
}

// AppendEmpty appends batches without records for the offsets in [from, to). A gap would look like lost records to the recovery of
// a log that is not compacted, and would hide a damaged base offset, which no checksum covers.
func AppendEmpty(dst []byte, from, to int64) []byte {
	const span = 1 << 30 // an offset delta has 31 bits
	for from < to {
		next := min(to, (from/span+1)*span)
		dst, from = append(dst, batch.Empty(ids.Offset(from), ids.Offset(next), 0, batch.HeaderSize)...), next
	}
	return dst
}

// Upload writes a pack, which must then be reset.
func (w *Writer) Upload(ctx context.Context, t *Topic, p *Pack) (_ Ref, err error) {
	if p.data, err = encode(p.data, p.chunks); err != nil {
		return Ref{}, err
	}
	ref := Ref{Name: w.objectName(t), Size: int64(len(p.data)), Summary: p.summary}
	return ref, w.store.put(ctx, t.key(ref), p.data)
}

// chunks reads the table of a pack.
func (s *Store) chunks(ctx context.Context, t *Topic, pack Ref) (chunks []Chunk, _ error) {
	if pack.isSegment() {
		return []Chunk{pack.Segment}, nil
	}
	key, table := s.prefix+t.key(pack), make([]byte, max(pack.Size-pack.Bytes, 0))
	if err := s.objects.Get(ctx, key, pack.Bytes, table); err != nil {
		return nil, err
	}
	if err := decode(key, table, &chunks); err != nil {
		return nil, err
	}
	rest := pack.Bytes
	for _, c := range chunks {
		rest -= c.Bytes
	}
	if rest != 0 {
		return nil, fmt.Errorf("%s: %w: it has the table of another pack", key, ErrDamaged)
	}
	return chunks, nil
}

// needs reports whether a chunk has offsets of a partition.
func (l *Logs) needs(c Chunk) bool {
	if c.Partition < 0 || int(c.Partition) >= len(l.Partitions) {
		return false
	}
	p := &l.Partitions[c.Partition]
	return c.Copy == p.Copy && max(c.Start, p.Start) < min(c.End, p.End)
}

// eachBatch verifies the batches of a chunk, and calls f for them.
func (c Chunk) eachBatch(key string, data []byte, f func(batch.View) error) error {
	for next := c.Start; next < c.End; {
		v, rest, err := batch.Next(data)
		if err == nil {
			err = v.VerifyCRC()
		}
		if err != nil {
			return fmt.Errorf("%s: %w: the batch at offset %d has a wrong length or checksum", key, ErrDamaged, next)
		}
		if int64(v.BaseOffset()) != next {
			return fmt.Errorf("%s: %w: it has no batch at offset %d", key, ErrDamaged, next)
		}
		data, next = rest, int64(v.NextOffset())
		if err := f(v); err != nil {
			return err
		}
	}
	return nil
}
