// Package compact is the log cleaner (cleanup.policy=compact). It keeps the newest record of every key
// and removes the older ones. Offsets and the order of records do not change.
//
// Clean first reads the dirty part of the log, which was written since the last cleaning, into a map
// from key to newest offset. It then rewrites the sealed segments up to the end of the dirty part. It
// leaves out each record whose key has a newer offset in the map. Small segments are merged. Each new
// segment replaces the old ones atomically (partlog.Replace).
//
// These records are kept besides the newest ones:
//   - Records in the active segment, at or after the last stable offset, or younger than
//     min.compaction.lag.ms.
//   - A tombstone (null value) that is the newest record of its key, until
//     delete.retention.ms after the first cleaning that read it. This time is stored as the
//     base timestamp of the batch (KIP-534).
//   - A transaction marker, until delete.retention.ms after the first cleaning that found no
//     batch of its transaction. Records of aborted transactions are removed.
//   - The last batch of a producer, without records if necessary, because it has the
//     producer's sequence. The last batch of the cleaned range is kept in the same way.
//
// With max.compaction.lag.ms, records and tombstones are removed in time even if nothing is appended (deadlines.go).
//
// The cleaner keeps the same batches as Kafka's, which tests/interop checks.
//
// A cleaning allocates nothing per record. A batch that loses no records is copied unchanged. Messages of the formats 0
// and 1 become batches of format 2, as in Kafka 4 (KIP-724).
//
// To test a change: go test ./storage/compact, then make test-subject SUBJECT=compaction.
package compact

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/throttle"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ErrTooManyKeys is returned when the keys of one batch exceed MaxKeys.
var ErrTooManyKeys = errors.New("the cleaner's key map is too small for a batch")

// ErrStopped is returned when Stopped returned true. The log is unchanged.
var ErrStopped = errors.New("the cleaner stops")

// Options are the arguments of Clean.
type Options struct {
	CodecSlots *batch.Slots // the node's; may be nil

	FirstDirty ids.Offset // end of the last cleaning, from the cleaner checkpoint
	Stable     ids.Offset // last stable offset: later records are kept
	Now        int64      // ms
	// Uncertainty is the time in ms by which Now may be ahead. Tombstones and min.compaction.lag.ms last that much longer.
	Uncertainty int64
	// KeepDeletions keeps all tombstones and transaction markers, and does not start their delete.retention.ms.
	KeepDeletions bool
	// OnlyTombstones rewrites the log before FirstDirty. The dirty records wait, because their tombstones would cause the next
	// such cleaning, whatever min.cleanable.dirty.ratio says.
	OnlyTombstones bool
	MaxKeys        int // limit of keys in the map, 0 for none
	Slots          int // limit of slots in the map, of SlotBytes each
	// Buffer is the size of each read and write, in bytes; 0 means 1 MiB. A larger batch is read whole.
	Buffer   int
	Throttle *throttle.Throttle  // may be nil
	Share    *throttle.DutyCycle // limits the CPU time of the cleaning, between its Begin and End; may be nil
	// Stopped is called before every batch, see Cleaner; may be nil.
	Stopped func() bool
}

// Stats is the result of a cleaning.
type Stats struct {
	FirstDirty              ids.Offset // where the next cleaning begins, for the checkpoint
	BytesRead, BytesWritten int64
	RecordsRead, Records    int64
	MapUse                  float64 // the share of Options.MaxKeys that was used; 0 without that limit
	// TombstonesDue is the time, in ms, from which a cleaning can remove a tombstone before FirstDirty, or must start its
	// delete.retention.ms. It is math.MaxInt64 without tombstones, and unknownDue if not all segments were read.
	TombstonesDue int64
}

// DirtyRatio returns the dirty share of the log's cleanable bytes, and the age in ms of the oldest
// dirty segment. The age is 0 if no segment is dirty.
func DirtyRatio(sealed partlog.Sealed, o Options, cfg *partlog.Config) (ratio float64, age int64) {
	var clean, dirty int64
	for _, s := range cleanable(sealed, o, cfg) {
		if s.Next <= o.FirstDirty {
			clean += s.Size
			continue
		}
		if dirty == 0 {
			age = o.Now - s.Oldest
		}
		dirty += s.Size
	}
	if clean+dirty == 0 {
		return 0, 0
	}
	return float64(dirty) / float64(clean+dirty), age
}

// cleanable returns the segments that may be compacted.
func cleanable(sealed partlog.Sealed, o Options, cfg *partlog.Config) []partlog.SealedSegment {
	for i, s := range sealed.Segments {
		if s.Next > o.Stable || cfg.MinCompactionLagMs > 0 && s.MaxTimestamp > o.Now-o.Uncertainty-cfg.MinCompactionLagMs {
			return sealed.Segments[:i]
		}
	}
	return sealed.Segments
}

type cleaner struct {
	l     *partlog.Log
	o     Options
	cfg   *partlog.Config
	keys  *keyMap
	end   ids.Offset                          // the map covers [FirstDirty, end)
	last  map[int64]partlog.LastProducerBatch // the last batch of each producer, which is kept for its sequence and epoch
	txns  transactions
	stats Stats

	// These fields are used again for each batch, which saves allocations.
	it     batch.Scanner
	record batch.Record
	kept   batch.Selection // of the current batch
	batch  []byte
	in     []byte
	out    []byte // kept batches that are not written yet
	heads  []segment.Header
}

func newCleaner(l *partlog.Log, o Options) *cleaner {
	c := &cleaner{l: l, o: o, cfg: l.Config(), end: o.FirstDirty, it: o.CodecSlots.Scanner(nil)}
	c.it.DigestKeys = true
	if c.o.Buffer <= 0 {
		c.o.Buffer = 1 << 20
	}
	return c
}

// Clean compacts a log once. Only one cleaning of a log may run at a time.
func Clean(l *partlog.Log, o Options) (Stats, error) {
	if err := l.Flush(); err != nil { // without this flush, a crash could remove later records but keep the new segments
		return Stats{}, err
	}
	sealed, err := l.Sealed()
	if err != nil {
		return Stats{}, err
	}
	if t, open := l.OldestTransaction(); open { // a refill may just have found it
		o.Stable = min(o.Stable, t.First)
	}
	c := newCleaner(l, o)
	c.stats.FirstDirty, c.stats.TombstonesDue = o.FirstDirty, unknownDue
	segs := cleanable(sealed, o, c.cfg)
	if len(segs) == 0 || segs[len(segs)-1].Next <= o.FirstDirty && !o.OnlyTombstones {
		return c.stats, nil
	}
	if c.last, err = l.LastProducerBatches(); err != nil {
		return c.stats, err
	}
	// The marker that ends a transaction may be after the last sealed segment, so the index of the whole
	// log is needed.
	aborted, err := l.AbortedIndex()
	if err != nil {
		return c.stats, err
	}
	c.txns = newTransactions(aborted)
	c.keys = newKeyMap(o.Slots, o.MaxKeys)
	c.keys.superseded = superseded{first: o.FirstDirty, span: maxSupersededSpan}
	if err := c.buildMap(segs); err != nil {
		return c.stats, err
	}
	if o.MaxKeys > 0 {
		c.stats.MapUse = float64(c.keys.n) / float64(o.MaxKeys)
	}
	c.txns = newTransactions(aborted)
	c.stats.TombstonesDue = math.MaxInt64
	for len(segs) > 0 && segs[0].Base < c.end {
		n := group(segs, c.cfg, c.end)
		if err := c.rewrite(sealed, segs[:n]); err != nil {
			return c.stats, err
		}
		segs = segs[n:]
	}
	c.stats.FirstDirty = c.end
	return c.stats, nil
}

// group returns how many of the first segments fit into one new segment.
func group(segs []partlog.SealedSegment, cfg *partlog.Config, end ids.Offset) int {
	size := segs[0].Size
	n := 1
	for n < len(segs) && segs[n].Base < end && size+segs[n].Size <= int64(cfg.SegmentBytes) && segs[n].Next-segs[0].Base < 1<<31-1 {
		size += segs[n].Size
		n++
	}
	return n
}

// each(base, f) calls f for every batch of a segment, in the order of the offsets.
func (c *cleaner) each(base ids.Offset, f func(h *segment.Header, v batch.View) error) error {
	file, err := c.l.OpenSegment(base)
	if err != nil {
		return err
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil {
		return err
	}
	r := segment.NewReader(file, 0, size, c.in)
	r.ReadAhead = c.o.Buffer
	defer func() { c.in = r.Buffer() }()
	for {
		h, v, _, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if c.o.Stopped != nil && c.o.Stopped() || !c.o.Throttle.Wait(h.Size) || !c.o.Share.Step() {
			return ErrStopped
		}
		if err == nil {
			err = f(&h, v)
		}
		if err != nil {
			return err
		}
	}
}

var errFull = errors.New("the key map is full")

// buildMap reads the dirty segments into the key map.
func (c *cleaner) buildMap(segs []partlog.SealedSegment) error {
	for _, s := range segs {
		if s.Next <= c.o.FirstDirty || c.o.OnlyTombstones {
			continue
		}
		err := c.each(s.Base, c.mapBatch)
		if errors.Is(err, errFull) {
			if c.end == c.o.FirstDirty {
				return fmt.Errorf("partition %s: %w: %d", c.l.TP(), ErrTooManyKeys, c.o.MaxKeys)
			}
			return nil
		}
		if err != nil {
			return err
		}
		c.end = s.Next
	}
	return nil
}

func (c *cleaner) mapBatch(h *segment.Header, v batch.View) error {
	discard := c.txns.addBatch(h)
	if h.Last < c.o.FirstDirty {
		return nil
	}
	if !h.Control() && !discard {
		if err := c.mapRecords(v); err != nil {
			return err
		}
	}
	c.end = h.Next()
	return nil
}

// mapRecords adds the keys of a batch to the map. If the map becomes full, mapRecords stops in the
// middle of the batch, and the cleaned range ends before this batch. The keys that were already added
// do no harm, because they only remove older records.
func (c *cleaner) mapRecords(v batch.View) error {
	defer c.it.Release()
	if err := c.it.Reset(v); err != nil {
		return err
	}
	r := &c.record
	entries := make([]slot, 0, 64)
	for c.it.Next(r) {
		if r.Key != nil && r.Offset >= c.o.FirstDirty {
			entries = append(entries, c.keys.entry(r.Key, r.Offset))
		}
		if len(entries) < cap(entries) {
			continue
		}
		if !c.keys.putAll(entries) {
			return errFull
		}
		entries = entries[:0]
	}
	if !c.keys.putAll(entries) {
		return errFull
	}
	return c.it.Err()
}

// rewrite compacts a group of segments into one.
func (c *cleaner) rewrite(sealed partlog.Sealed, segs []partlog.SealedSegment) error {
	dir := c.l.CleanedDir()
	base := segs[0].Base
	out, err := segment.Create(dir, base, c.o.Now, 0)
	if err != nil {
		return c.unlessRenamed(dir, err)
	}
	defer out.Unload()
	old := make([]ids.Offset, len(segs))
	c.out, c.heads = c.out[:0], c.heads[:0]
	for i, s := range segs {
		old[i] = s.Base
		if err = c.each(s.Base, func(h *segment.Header, v batch.View) error { return c.write(out, h, v) }); err != nil {
			break
		}
		c.stats.BytesRead += s.Size
	}
	if err == nil {
		err = c.flush(out)
	}
	if err == nil {
		c.keepArrival(out, segs)
		err = errors.Join(out.Save(true, true), out.SyncTxns())
	}
	if err != nil {
		return errors.Join(c.unlessRenamed(dir, err), segment.Remove(dir, base, "", deletion.Unfinished))
	}
	return c.l.Replace(sealed, base, old)
}

// keepArrival gives a new segment the arrival of the old ones, so that cleanings do not postpone its retention.
func (c *cleaner) keepArrival(out *segment.Segment, old []partlog.SealedSegment) {
	var arrival int64
	for _, s := range old {
		arrival = max(arrival, c.l.ArrivalAt(s.Base))
	}
	if arrival < c.o.Now {
		_ = c.l.CleanedDir().FS.SetModTime(out.Path(), time.UnixMilli(arrival)) // a later arrival deletes nothing
	}
}

// unlessRenamed returns the error err. If a file is missing because the log's directory was renamed
// during the cleaning, it returns ErrChanged. The directory is renamed when the log is deleted.
func (c *cleaner) unlessRenamed(dir *segment.Dir, err error) error {
	if errors.Is(err, fs.ErrNotExist) && c.l.Dir() != dir.Path {
		return partlog.ErrChanged
	}
	return err
}

// write writes a batch without the records that compaction removes. If nothing remains, it writes
// nothing.
func (c *cleaner) write(out *segment.Segment, h *segment.Header, v batch.View) error {
	c.stats.RecordsRead += int64(h.Count)
	gone := h.Control() && h.Transactional() && !c.txns.met[h.ProducerID]
	kept, err := c.filter(h, v)
	if err != nil || kept == nil {
		return err
	}
	nh, reason := segment.ParseHeader(kept)
	if reason != "" {
		return fmt.Errorf("partition %s: cleaned batch %d: %s", c.l.TP(), h.Base, reason)
	}
	if len(c.out)+len(kept) > c.o.Buffer {
		if err := c.flush(out); err != nil {
			return err
		}
	}
	c.heads = append(c.heads, nh)
	if len(kept) <= c.o.Buffer {
		c.out = append(c.out, kept...)
	} else if err := c.store(out, kept); err != nil { // saves the copy of a large batch
		return err
	}
	c.stats.BytesWritten += int64(len(kept))
	c.stats.Records += int64(nh.Count)
	// A marker needs no entry in the transaction index if the log has no other batch of its transaction.
	if t, ok := c.txns.abortedAt(h); ok && !gone {
		return out.AddTxn(t)
	}
	return nil
}

// flush writes the kept batches to the file.
func (c *cleaner) flush(out *segment.Segment) error {
	batches := c.out
	c.out = c.out[:0]
	return c.store(out, batches)
}

// store writes the batches that c.heads describes.
func (c *cleaner) store(out *segment.Segment, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	if !c.o.Throttle.Wait(len(batches)) {
		return ErrStopped
	}
	size, _ := out.Size()
	if size+int64(len(batches)) > math.MaxInt32 { // small messages of the old formats grow
		return fmt.Errorf("partition %s: the cleaned segment %d would exceed 2 GiB: lower segment.bytes, and copy the replica again", c.l.TP(), out.Base)
	}
	if err := out.Append(batches); err != nil {
		return err
	}
	for i := range c.heads {
		out.AddBatch(&c.heads[i], c.cfg.IndexIntervalBytes)
	}
	file, err := out.Log()
	if err != nil {
		return err
	}
	vfs.OldPagesOf(c.l.CleanedDir().FS).Written(file, size, size+int64(len(batches)))
	c.heads = c.heads[:0]
	return nil
}
