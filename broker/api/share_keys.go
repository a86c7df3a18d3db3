package api

import (
	"errors"
	"hash/maphash"
	"io"
	"sync"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// keyReadBytes is the size of one read of keys. A larger batch is read whole.
const keyReadBytes = 1 << 20

// keySeed is random, so that a producer cannot choose keys that block each other.
var keySeed = maphash.MakeSeed()

// keyBuffers is the memory for reading keys, and for filtering batches.
type keyBuffers struct {
	file            []byte
	keys            []window.Key
	times           []window.Time
	record          batch.Record
	plain, filtered []byte
}

var keyBufferPool = sync.Pool{New: func() any { return new(keyBuffers) }}

// Committed implements sharegroup.KeyReader.
func (p *sharePart) Committed() bool { return p.options.Isolation == replica.Committed }

// ReadKeys implements sharegroup.KeyReader. The caller must call releaseKeys.
func (p *sharePart) ReadKeys(from, to ids.Offset) (sharegroup.LogKeys, error) {
	return p.readEach(from, to, (*keyBuffers).addKey)
}

// ReadTimes implements sharegroup.KeyReader. The caller must call releaseKeys.
func (p *sharePart) ReadTimes(from, to ids.Offset) (sharegroup.LogKeys, error) {
	return p.readEach(from, to, (*keyBuffers).addTime)
}

func (b *keyBuffers) addKey(off ids.Offset) {
	if key := b.record.Key; key != nil {
		key = key[:min(len(key), batch.CutKeyBytes)] // a key has the same hash in a record that is cut
		b.keys = append(b.keys, window.Key{Offset: off, Hash: maphash.Bytes(keySeed, key)})
	}
}

func (b *keyBuffers) addTime(off ids.Offset) {
	if t := window.HeaderTime(&b.record); t.Ms >= 0 || t.CanonicalMs >= 0 {
		t.Offset = off
		b.times = append(b.times, t)
	}
}

func (b *keyBuffers) full() bool { return len(b.keys)+len(b.times) == window.MaxKeys }

// readEach calls `each` with the offset of each record, which is in keyBuffers.record.
func (p *sharePart) readEach(from, to ids.Offset, each func(*keyBuffers, ids.Offset)) (r sharegroup.LogKeys, err error) {
	p.release()
	defer p.release()
	o := p.options
	o.From, o.MaxBytes, o.MinOneBatch = from, keyReadBytes, true
	p.res, err = p.replica.Read(o)
	r.LogStart, r.End = p.res.LogStart, from
	if errors.Is(err, partlog.ErrOffsetOutOfRange) {
		return r, nil
	}
	if err != nil || p.res.Slice.Len == 0 {
		return r, err
	}
	b, s := p.buffers(), &p.res.Slice
	log := segment.NewReader(s.File, s.Off, s.Off+int64(s.Len), b.file)
	log.ReadAhead = 32 << 10
	aborted := partlog.NewAbortedBatches(p.res.Aborted)
	for b.keys, b.times = b.keys[:0], b.times[:0]; r.End < to && !b.full(); {
		h, v, pos, err := log.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return r, s.ReportError(err)
		}
		if p.rememberHeader(&h, pos); aborted.Contain(&h) || h.Control() {
			r.End = h.Next()
		} else {
			r.End = p.addBatch(&h, v, r.End, each)
		}
	}
	b.file, r.Keys, r.Times = log.Buffer(), b.keys, b.times
	return r, nil
}

// addBatch adds the keys or times of a batch from an offset on, up to window.MaxKeys. It returns the offset after the
// last record that it has read. Records that cannot be decoded have no key: no member can process them, and they must
// not stop the group.
func (p *sharePart) addBatch(h *segment.Header, v batch.View, from ids.Offset, each func(*keyBuffers, ids.Offset)) ids.Offset {
	b := p.keys
	it := replica.SlotsOf(p.replica).Scanner(p.owner)
	defer it.Release()
	if it.Reset(v) != nil {
		return h.Next()
	}
	for r := &b.record; it.Next(r); {
		off := h.Base + ids.Offset(r.OffsetDelta)
		if off < from || off > h.Last {
			continue
		}
		if b.full() {
			return off
		}
		each(b, off)
		from = off + 1
	}
	return h.Next()
}

func (p *sharePart) buffers() *keyBuffers {
	if p.keys == nil {
		p.keys = keyBufferPool.Get().(*keyBuffers)
	}
	return p.keys
}

func (p *sharePart) releaseKeys() {
	if p.keys != nil {
		p.keys.record = batch.Record{}
		keyBufferPool.Put(p.keys)
		p.keys = nil
	}
}
