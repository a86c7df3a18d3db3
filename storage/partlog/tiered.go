package partlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A tiered log (KIP-405) begins before its first segment. The older records are in remote storage, of
// which this package knows only two offsets:
//
//	log start            local start        deletable                end
//	    ├──── only remote ────┼───── both ─────┼────── only local ──────┤
//
// The leader-epoch history reaches back to the log start.

// ErrRemote means that an offset belongs to the log, but is stored only in remote storage.
var ErrRemote = fmt.Errorf("%w of the local segments", ErrOffsetOutOfRange)

// LocalStartOffset returns the first offset that Read can return. It equals StartOffset unless the log is tiered.
func (l *Log) LocalStartOffset() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// EpochHistory returns the leader epochs from the log start on. The caller must not change them.
func (l *Log) EpochHistory() []epochs.Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.epochs.Entries())
}

// SetDeletableEnd allows local retention to delete the segments that end at or before an offset. A hole there counts as
// deleted at once, so the local start passes it. `truncations` is the TruncationCount from before the caller examined the
// log: after a truncation, other records may have these offsets. The result says whether the offset was taken.
func (l *Log) SetDeletableEnd(end ids.Offset, truncations int64) bool {
	gaps := l.Defects().Has(defects.Hole)
	if gaps { // the local start must not pass a segment while Refill installs it
		l.wmu.Lock()
		defer l.wmu.Unlock()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if truncations != l.truncations || !l.config.Load().Tiered {
		return false
	}
	l.deletableEnd = end
	for _, m := range l.defects.holes() {
		if gaps && m.To <= end { // remote storage has the records, and all before them
			l.moveStart(m.To)
		}
	}
	return true
}

// SegmentInfo describes a local segment.
type SegmentInfo struct {
	Base, Next ids.Offset
	Size       int64
	Active     bool
	Incomplete bool // its size and timestamp change when Refill brings its records back
}

// SegmentInfos describes all local segments, in order. It opens no file.
func (l *Log) SegmentInfos() ([]SegmentInfo, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, l.errf("describe a segment", ErrClosed)
	}
	out := make([]SegmentInfo, len(l.segs))
	for i, s := range l.segs {
		size, err := s.Size()
		if err != nil {
			return nil, l.diskErr("describe a segment", err)
		}
		out[i] = SegmentInfo{Base: s.Base, Next: l.end, Size: size, Active: i+1 == len(l.segs), Incomplete: l.defects.holeIn(s) != nil}
		if !out[i].Active {
			out[i].Next = l.segs[i+1].Base
		}
	}
	return out, nil
}

// SegmentTimestamp returns the largest timestamp of the segment with a base offset, in ms. That is the time of the last
// write if the records have none, and -1 for an empty segment. The first call after a start reads the segment's files.
// The error is ErrChanged if the log no longer has the segment.
func (l *Log) SegmentTimestamp(base ids.Offset) (_ int64, err error) {
	defer func() { // runs without mu
		if err != nil && !errors.Is(err, ErrChanged) {
			err = l.readFailed("describe a segment", err)
		}
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, ErrClosed
	}
	i := l.segs.floor(base)
	if i < 0 || l.segs[i].Base != base {
		return 0, ErrChanged
	}
	s, cfg := l.segs[i], l.config.Load()
	ageless, err := l.hasNoAge(s, cfg) // it may release mu, so i is no longer valid
	switch {
	case err != nil:
		return 0, err
	case ageless:
		return l.retainedSince(l.segs[l.segs.floor(base):], cfg, l.env.Clock())
	case sizeOf(s) == 0:
		return -1, nil
	}
	return l.newest(s, cfg)
}

// SealedFiles are the files of a sealed segment. They stay readable until Close is called, even if the segment is deleted.
type SealedFiles struct {
	Log                    io.ReaderAt // reports its errors to the log
	Size                   int64       // of Log
	OffsetIndex, TimeIndex []byte
	TxnIndex               []byte // nil if the segment aborts no transaction
	Producers              []byte // the producer snapshot at the segment's end
	Epochs                 []byte // the leader epoch checkpoint up to the segment's end
	release                func()
}

// Close gives back the log file.
func (f SealedFiles) Close() {
	if f.release != nil {
		f.release()
	}
}

// OpenSealed returns the files of the sealed segment with this base offset. It first makes the segment
// durable, so that no crash can put other records at offsets that remote storage has.
func (l *Log) OpenSealed(base ids.Offset) (SealedFiles, error) {
	l.mu.Lock()
	s, err := l.sealed(base)
	var next ids.Offset
	var doubtful bool
	var prefetch func()
	if err == nil {
		next, doubtful = l.nextBase(s), (s.Recovered || s.Aborts > 0) && s.TxnIndex < segment.TxnIndexComplete
		prefetch = l.segs.sealedPrefetch(s, next, &l.dir, l.Config())
		if m := l.defects.holeIn(s); m != nil {
			err = l.errf("open a sealed segment", errHole(m))
		}
	}
	l.mu.Unlock()
	if err == nil {
		prefetch()
		_, err = l.flushTo(next)
	}
	if err == nil && doubtful {
		_, err = l.checkTxnIndex(s)
	}
	if err != nil {
		return SealedFiles{}, err
	}
	f, err := l.sealedFiles(base)
	if err != nil {
		return SealedFiles{}, l.readFailed("open a sealed segment", err)
	}
	return f, nil
}

// ScrubSegment is Scrub for the whole sealed segment with this base offset. It reports whether the segment is damaged.
func (l *Log) ScrubSegment(base ids.Offset) (damaged bool, err error) {
	for at, more := (ScrubPoint{base: base}), true; more && at.base == base; {
		if at, _, more, err = l.Scrub(at, math.MaxInt32); err != nil {
			return false, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.defects.list.In(base, defects.Damage) != nil, nil
}

// sealed returns the sealed segment with this base offset. Callers hold mu.
func (l *Log) sealed(base ids.Offset) (*segment.Segment, error) {
	if l.closed {
		return nil, l.errf("read", ErrClosed)
	}
	if i := l.segs.floor(base); i >= 0 && i+1 < len(l.segs) && l.segs[i].Base == base {
		return l.segs[i], nil
	}
	return nil, l.errf("read", fmt.Errorf("%w: no sealed segment begins at %d", ErrOffsetOutOfRange, base))
}

func (l *Log) sealedFiles(base ids.Offset) (f SealedFiles, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, err := l.sealed(base)
	if err != nil {
		return f, err
	}
	s.UsedSinceTick = true
	l.markUsed()
	interval, next := l.config.Load().IndexIntervalBytes, l.nextBase(s)
	times, err1 := s.SealedTimes(interval) // it may complete the offset index too
	offsets, err2 := s.Index(interval)
	txns, err3 := l.producers.txnsOf(s)
	state, err4 := l.producers.snapshotAt(next)
	file, err5 := s.Log()
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return f, err
	}
	if m := l.defects.holeIn(s); m != nil { // opening the files may just have shown it
		return f, errHole(m)
	}
	if m := l.defects.holes(); len(m) > 0 && m[0].Segment < base && !slices.Contains(l.producers.snapshots, base) { // the index may be built across the gap
		return f, errHole(&m[0])
	}
	if m := l.defects.holes(); len(m) > 0 && m[len(m)-1].Segment > base { // a copy says that its transactions have ended
		if err := l.producers.checkMarkersKnown(l.segs[l.segs.floor(m[len(m)-1].Segment)], max(base, l.start), next); err != nil {
			return f, err
		}
	}
	if l.producers.lacksRemoteTransactions() {
		return f, fmt.Errorf("%w: the transactions that are open at offset %d are not known yet", ErrRemote, l.start)
	}
	for _, t := range txns {
		f.TxnIndex = segment.AppendAbortedTxn(f.TxnIndex, t)
	}
	history := *l.epochs
	history.TruncateEnd(next)
	f.OffsetIndex, f.TimeIndex, f.Producers, f.Epochs = slices.Clone(offsets), slices.Clone(times), state, history.Encode()
	f.Size, f.release = sizeOf(s), file.Release
	f.Log = reportingFile{l.dir.sequential(file.Acquire(), f.Size), f.Size, s}
	return f, nil
}

// ProducerBatch describes a valid batch for producers.State. The result is false if the batch has no producer id.
func ProducerBatch(v batch.View) (producers.Batch, bool) {
	h, invalid := segment.ParseHeader(v)
	if invalid != "" || h.ProducerID < 0 {
		return producers.Batch{}, false
	}
	return producerBatch(&h, v, h.Base), true
}

// RemotePart is what a log must know of the records before its local start.
type RemotePart struct {
	Start, End ids.Offset // the log start, and the local start
	Epochs     []epochs.Entry
	Producers  []byte // the producer snapshot at End; empty if there is none
}

// RemotePart describes the records before the local start, so that another log can continue after them.
func (l *Log) RemotePart() (r RemotePart, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r = RemotePart{Start: l.logStart, End: l.start, Epochs: slices.Clip(l.epochs.Entries())}
	if r.Start < r.End && len(l.segs) > 0 {
		if r.Producers, err = l.producers.snapshotAt(l.start); err != nil {
			return r, l.diskErr("read the producer state", err)
		}
		if l.producers.lacksRemoteTransactions() { // reading the snapshot may just have shown it
			r.Producers = nil
		}
	}
	return r, nil
}

// CopyAside copies the log files with offsets at or after `from` to a new directory, durably. Nothing may append meanwhile.
func (l *Log) CopyAside(from ids.Offset, dir string) error {
	infos, err := l.SegmentInfos()
	aside := &strayDir{l: l, newPath: func() string { return dir }}
	for _, info := range infos {
		if err != nil || info.Next <= from || info.Size == 0 {
			continue
		}
		name := "/" + segment.FileName(info.Base, segment.LogSuffix)
		l.mu.Lock()
		source := l.dir.Path + name
		l.mu.Unlock()
		var f vfs.File
		if f, err = l.dir.FS.OpenFile(source, os.O_RDONLY); err == nil {
			err = errors.Join(aside.copy(f, 0, info.Size, name), f.Close())
		}
	}
	if err != nil {
		_ = deletion.RemoveAll(l.dir.FS, dir, deletion.Unfinished) // each attempt would leave a part
	}
	return err
}

// RestartAfter empties the log. It then continues after records that are in remote storage.
func (l *Log) RestartAfter(r RemotePart) error {
	if len(r.Producers) > 0 {
		if _, err := producers.Parse(r.Producers, r.End); err != nil {
			return l.errf("continue after remote storage", err)
		}
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.dir.create(l.topicID); err != nil {
		return l.failUnlessTemporary("truncate", err)
	}
	return l.restart(r, nil)
}

// history returns the epochs of the records in remote storage.
func (r *RemotePart) history() *epochs.History {
	h := &epochs.History{}
	if r.Start < r.End {
		for _, e := range r.Epochs {
			h.Assign(e.Epoch, e.Start)
		}
		h.TruncateEnd(r.End)
		h.TruncateStart(r.Start)
	}
	return h
}

// retention is the rule by which local segments are deleted.
type retention struct {
	bytes, ms   int64      // -1: no limit
	before      ids.Offset // later segments are kept, unless they end before the local start
	fromArrival bool       // Config.CountsFromArrival applies to ms
}

// localRetention returns the rule for the local segments. A tiered log deletes only what is in remote
// storage, and what is durable: the epochs of its deleted records must be saved. Callers hold mu.
func (o *offsets) localRetention(cfg *Config) retention {
	switch {
	case cfg.Tiered:
		return retention{cfg.LocalRetentionBytes, cfg.LocalRetentionMs, min(o.deletableEnd, o.recovered), false}
	case cfg.Delete:
		return retention{cfg.RetentionBytes, cfg.RetentionMs, math.MaxInt64, cfg.CountsFromArrival}
	default:
		return retention{-1, -1, math.MaxInt64, false}
	}
}
