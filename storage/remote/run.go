package remote

import (
	"encoding/binary"
	"math"
	"sort"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// run is a sequence of verified batches. It is immutable, and valid while its owner is pinned or in the cache.
type run struct {
	owner *entry
	bytes []byte
	rest  []byte // the unverified bytes of the owner after the batches
	// from and end.next bound the offsets that the run answers: no other batch of the segment has any of them.
	from          ids.Offset
	end           place
	marks         []mark
	transactional bool
}

// segmentEnd is the next offset of the place after a segment's last batch.
const segmentEnd = ids.Offset(math.MaxInt64)

// mark locates a batch in a run.
type mark struct {
	base ids.Offset
	at   int
}

const markInterval = 16 << 10

// verifyRun returns the valid batches at the start of buf, which has the segment's bytes from a place on. If there are
// none, it returns the error of the first batch, or else how many bytes buf must have. Without a history, it
// accepts every leader epoch.
func verifyRun(seg *catalog.Segment, history []epochs.Entry, at place, buf []byte) (r *run, needed int64, err error) {
	r = &run{from: at.next, end: at, rest: buf}
	for r.end.pos < seg.Size {
		var v stored
		if v, needed, err = verifyBatch(seg, history, r.end, r.rest); v == nil {
			break
		}
		if n := len(r.marks); n == 0 || len(r.bytes)-r.marks[n-1].at >= markInterval {
			r.marks = append(r.marks, mark{v.BaseOffset(), len(r.bytes)})
		}
		r.transactional = r.transactional || !batch.IsLegacy(v) && batch.View(v).IsTransactional()
		r.bytes, r.rest = buf[:len(r.bytes)+len(v)], r.rest[len(v):]
		r.end = place{r.end.pos + int64(len(v)), v.NextOffset()}
	}
	if len(r.bytes) == 0 {
		return nil, needed, err
	}
	if r.end.pos == seg.Size {
		r.end.next = segmentEnd
	}
	return r, 0, nil
}

// verifyBatch is verifyRun for one batch. `needed` is also set with an error: the damage is within so many bytes.
func verifyBatch(seg *catalog.Segment, history []epochs.Entry, at place, buf []byte) (v stored, needed int64, err error) {
	rest := seg.Size - at.pos
	if rest < batch.MinLegacySize {
		return nil, rest, at.invalid(endsInHeader)
	}
	if header := min(batch.HeaderSize, rest); int64(len(buf)) < header {
		return nil, header, nil
	}
	h, err := parseHeader(seg, at, buf)
	if err != nil {
		return nil, batch.HeaderSize, err
	}
	if history != nil && !hasEpochOf(buf, history) {
		return nil, batch.HeaderSize, at.invalid("its leader epoch is wrong")
	}
	// The checksum does not cover the base offset. So after a gap, only the next header shows whether compaction
	// made the gap or the offset is damaged.
	needed = int64(h.Size)
	if h.Base > at.next && rest-needed >= batch.HeaderSize {
		needed += batch.HeaderSize
	}
	if int64(len(buf)) < needed {
		return nil, needed, nil
	}
	if v = buf[:h.Size]; !batch.NewChecksum(batch.View(v)).Matches() {
		return nil, needed, at.invalid(wrongChecksum)
	}
	if needed > int64(h.Size) && batch.View(buf[h.Size:]).BaseOffset() <= h.Last {
		return nil, needed, at.invalid("its offsets overlap those of the next batch")
	}
	return v, needed, nil
}

func (r *run) covers(offset ids.Offset) bool { return r.from <= offset && offset < r.end.next }

// batchAt returns the batch at a position of the run, or nil at its end.
func (r *run) batchAt(at int) stored {
	if at == len(r.bytes) {
		return nil
	}
	end := at + batch.LogOverhead + int(binary.BigEndian.Uint32(r.bytes[at+lengthAt:]))
	return r.bytes[at:end:end]
}

// stored is a verified batch, or a message of format 0 or 1. A compressed message counts as its last record.
type stored []byte

func (s stored) BaseOffset() ids.Offset { return batch.View(s).BaseOffset() }
func (s stored) NextOffset() ids.Offset { return s.LastOffset() + 1 }

func (s stored) LastOffset() ids.Offset {
	if batch.IsLegacy(s) {
		return s.BaseOffset()
	}
	return batch.View(s).LastOffset()
}

// find returns the position of the first batch whose last offset is at least `offset`.
func (r *run) find(offset ids.Offset) int {
	i := sort.Search(len(r.marks), func(i int) bool { return r.marks[i].base > offset })
	at := r.marks[max(i-1, 0)].at
	for at < len(r.bytes) {
		v := r.batchAt(at)
		if v.LastOffset() >= offset {
			break
		}
		at += len(v)
	}
	return at
}

// hasBatch reports whether a batch starts at the position, and begins below the offset `to`.
func (r *run) hasBatch(at int, to ids.Offset) bool {
	return at < len(r.bytes) && r.batchAt(at).BaseOffset() < to
}

// take returns the batches from a position on that begin below `to` and fit into maxBytes, and the offset after them.
func (r *run) take(start int, to ids.Offset, maxBytes int) (b []byte, end ids.Offset) {
	// All batches before the mark i-1 are taken. The walk begins one mark earlier, so that it sees the last of them.
	i := sort.Search(len(r.marks), func(i int) bool { return r.marks[i].at-start > maxBytes || r.marks[i].base >= to })
	at := max(start, r.marks[max(i-2, 0)].at)
	for r.hasBatch(at, to) {
		v := r.batchAt(at)
		if at+len(v)-start > maxBytes {
			break
		}
		at, end = at+len(v), v.NextOffset()
	}
	return r.bytes[start:at:at], end
}
