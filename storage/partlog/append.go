package partlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// AppendAsLeader appends one batch. If origin is Raft or Backup, it appends one or more batches. `now` is the
// current time in ms. The sender may be nil.
//
// The bytes of the argument are changed: AppendAsLeader sets the offset, the leader epoch and, if the
// topic uses LogAppendTime, the timestamps. A batch that must be recompressed is stored as a copy.
//
// A batch with the sequence numbers of one of its producer's last five batches is not an error: AppendInfo
// has the offsets of the stored batch. FindRetried compares their records, and also finds older batches.
// Errors are those of this package and of package producers. An I/O error is
// wrapped in ErrFailed and stops the log, unless the log could be restored (disk full).
//
// No append flushes. A caller that acknowledges records must ask SyncDue and FlushDue first.
func (l *Log) AppendAsLeader(batches []byte, epoch ids.LeaderEpoch, origin Origin, now int64, from *Sender) (AppendInfo, error) {
	info := AppendInfo{FirstOffset: ids.NoOffset, LastOffset: ids.NoOffset, MaxTimestamp: batch.NoTimestamp, LogAppendTime: batch.NoTimestamp}
	cfg := l.config.Load()
	if origin == Raft {
		return l.appendRaft(batches, epoch, info, cfg)
	}
	if origin == Backup {
		return l.appendRestored(batches, epoch, info)
	}
	checker := Checker{l, cfg}
	checked := checker.check(batches, origin, now, from)
	v, err := checked.batch, checked.refusal
	if err != nil {
		if origin == Client && checker.storedBeforeRefusal(batches, err, &info) {
			return info, nil
		}
		info.RecordErrors, info.LogStartOffset = checked.recordErrors, l.StartOffset()
		return info, l.errf("append", err)
	}
	checked.setTimestamps(now)
	if cfg.LogAppendTime {
		info.LogAppendTime = now
	}
	defer vfs.OldPagesOf(l.dir.FS).BeginAppend(len(batches)).End()
	l.wmu.Lock()
	defer l.wmu.Unlock()
	h, reason := segment.ParseHeader(v)
	if reason != "" {
		return info, l.errf("append", fmt.Errorf("%w: %s", ErrCorrupt, reason))
	}
	end := l.endForWriter()
	var pb producers.Batch
	if h.ProducerID >= 0 {
		pb = producerBatch(&h, v, end)
		if dup, err := l.checkProducer(&pb, origin, from, &info); dup || err != nil {
			return info, err
		}
	}
	if l.space.refuses(origin, len(v)) { // this check is after checkProducer, because a duplicate needs no space
		return info, l.errf("append", ErrDiskFull)
	}
	v.SetBaseOffset(end)
	v.SetLeaderEpoch(epoch)
	h.Last, h.Base, h.Epoch = end+h.Last-h.Base, end, epoch
	info.FirstOffset, info.LastOffset, info.MaxTimestamp = h.Base, h.Last, h.MaxTimestamp
	if err := l.checkSegmentSize(v, cfg); err != nil {
		return info, err
	}
	err = l.store(v, append(l.noHeaders(), h), &info, cfg, now, &pb)
	return info, err
}

// noHeaders returns an empty list, to which one header can be added without an allocation. The caller holds wmu.
func (l *Log) noHeaders() []segment.Header {
	if l.one == nil {
		l.one = new([1]segment.Header)
	}
	return l.one[:0]
}

// endForWriter returns the end offset. The caller holds wmu, so that the offset cannot change.
func (l *Log) endForWriter() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

func (l *Log) appendRaft(buf []byte, epoch ids.LeaderEpoch, info AppendInfo, cfg *Config) (AppendInfo, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	next := l.endForWriter()
	info.FirstOffset = next
	var hs []segment.Header
	for rest := buf; len(rest) > 0; {
		v, tail, err := batch.Next(rest)
		if err == nil {
			err = v.Check()
		}
		if err != nil {
			return info, l.errf("append", fmt.Errorf("%w: %w", ErrCorrupt, err))
		}
		v.SetBaseOffset(next)
		v.SetLeaderEpoch(epoch)
		h, reason := segment.ParseHeader(v)
		if reason != "" {
			return info, l.errf("append", fmt.Errorf("%w: %s", ErrCorrupt, reason))
		}
		hs, rest, next = append(hs, h), tail, h.Next()
		info.MaxTimestamp = max(info.MaxTimestamp, h.MaxTimestamp)
	}
	if len(hs) == 0 {
		return info, l.errf("append", fmt.Errorf("%w: no batch", ErrInvalidRecord))
	}
	if l.space.refuses(Raft, len(buf)) {
		return info, l.errf("append", ErrDiskFull)
	}
	if err := l.checkSegmentSize(buf, cfg); err != nil {
		return info, err
	}
	info.LastOffset = next - 1
	return info, l.store(buf, hs, &info, cfg, info.MaxTimestamp, nil)
}

// AppendAsFollower appends fetched batches and keeps their offsets and leader epochs. The parameter
// `epoch` is the epoch of the leader that has sent the batches.
//
// Batches of a later epoch are not appended: they arrived after this replica learned of another
// leader, and the next fetch returns them (KAFKA-18723). An incomplete batch at the end is ignored. A
// batch that overlaps the log causes ErrOutOfOrder.
func (l *Log) AppendAsFollower(batches []byte, epoch ids.LeaderEpoch) (AppendInfo, error) {
	info := AppendInfo{FirstOffset: ids.NoOffset, LastOffset: ids.NoOffset, MaxTimestamp: batch.NoTimestamp, LogAppendTime: batch.NoTimestamp}
	defer vfs.OldPagesOf(l.dir.FS).BeginAppend(len(batches)).End()
	l.wmu.Lock()
	defer l.wmu.Unlock()
	next := l.endForWriter()
	hs := l.noHeaders()
	size := 0
	var decoder segment.Decoder
	for size < len(batches) {
		h, _, err := decoder.Next(batches[size:])
		if errors.Is(err, batch.ErrIncomplete) {
			break
		}
		if err != nil {
			return info, l.errf("append", fmt.Errorf("%w: %w", ErrCorrupt, err))
		}
		if h.Epoch > epoch {
			break
		}
		if h.Base < next {
			// An empty log may start inside a batch, because records before its start were deleted. It then stores
			// the whole batch.
			if len(hs) > 0 || h.Last < next || !l.emptyForWriter() {
				return info, l.errf("append", fmt.Errorf("%w: batch %d-%d, log end %d", ErrOutOfOrder, h.Base, h.Last, next))
			}
		}
		hs, next = append(hs, h), h.Next()
		size += h.Size
		info.MaxTimestamp = max(info.MaxTimestamp, h.MaxTimestamp)
	}
	if len(hs) == 0 {
		return info, nil
	}
	if l.space.refuses(Coordinator, size) {
		return info, l.errf("append", ErrDiskFull)
	}
	if hs[0].Base < l.endForWriter() {
		if err := l.restartBefore(hs[0].Base); err != nil {
			return info, err
		}
	}
	info.FirstOffset, info.LastOffset = hs[0].Base, next-1
	return info, l.storeFetched(batches[:size], hs, &info)
}

// restartBefore lets an empty log begin at the base offset of its first batch. In a segment with a larger base
// offset, the batch would be considered damaged after a restart. The caller raises the log start offset again.
// Callers hold wmu.
func (l *Log) restartBefore(base ids.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.restartAt(base, nil)
}

// storeFetched stores fetched batches. Each write has as many batches as fit into a segment. A batch
// larger than segment.bytes gets its own segment: the leader stored it before the topic's
// configuration was altered. Callers hold wmu.
func (l *Log) storeFetched(buf []byte, hs []segment.Header, info *AppendInfo) error {
	cfg, now, changed, stored := l.config.Load(), l.env.Clock(), false, 0
	if slices.ContainsFunc(hs, func(h segment.Header) bool { return h.ProducerID >= 0 }) {
		if err := l.loadProducersToAppend(); err != nil {
			info.LastOffset = hs[0].Base - 1
			return err
		}
	}
	for len(hs) > 0 {
		n, size := 1, hs[0].Size
		for n < len(hs) && size+hs[n].Size <= int(cfg.SegmentBytes) && hs[n].Last-hs[0].Base < 1<<31 {
			size += hs[n].Size
			n++
		}
		if err := l.store(buf[:size], hs[:n], info, cfg, now, nil); err != nil {
			info.LastOffset = hs[0].Base - 1
			return err
		}
		changed = changed || info.FirstUnstableChanged
		buf, hs, stored = buf[size:], hs[n:], stored+size
	}
	info.Bytes, info.FirstUnstableChanged = stored, changed
	return nil
}

// checkSegmentSize returns ErrSegmentTooSmall for batches that do not fit into one
// segment.
func (l *Log) checkSegmentSize(buf []byte, cfg *Config) error {
	if len(buf) > int(cfg.SegmentBytes) {
		return l.errf("append", fmt.Errorf("%w: %d bytes, segment.bytes %d", ErrSegmentTooSmall, len(buf), cfg.SegmentBytes))
	}
	return nil
}

func (l *Log) emptyForWriter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start == l.end
}

// store writes batches to the active segment and adds them to the log. Callers hold wmu.
func (l *Log) store(buf []byte, hs []segment.Header, info *AppendInfo, cfg *Config, now int64, pb *producers.Batch) error {
	s, err := l.segmentFor(len(buf), hs, info, cfg, now)
	if err != nil {
		return err
	}
	fileSize := s.FileSize()
	err = s.Append(buf)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		if undone := new(segment.AppendError); errors.As(err, &undone) {
			return l.failUnlessTemporary("append", err)
		}
		return l.fail("append", err)
	}
	l.recordWrite(s, len(buf), fileSize)
	return l.addBatches(s, buf, hs, info, cfg, pb)
}

// addBatches is called after batches were written. It updates the indexes, the epochs, the producer
// state and the end offset. Callers hold wmu and mu.
func (l *Log) addBatches(s *segment.Segment, buf []byte, hs []segment.Header, info *AppendInfo, cfg *Config, pb *producers.Batch) error {
	l.markUsed()
	unstable, was := l.producers.unstableOffset()
	pos, hidden := 0, false
	for i := range hs {
		h := &hs[i]
		l.remember(h.Base, s, sizeOf(s))
		s.AddBatch(h, cfg.IndexIntervalBytes)
		l.end = h.Next()
		if h.Epoch >= 0 {
			if last, ok := l.epochs.Latest(); !ok || h.Epoch != last.Epoch {
				l.epochs.Assign(h.Epoch, h.Base)
				l.epochsDirty = true
			}
		}
		if err := l.producers.applyAppended(s, h, buf[pos:pos+h.Size], pb); err != nil && l.defects.report(err) {
			l.producers.state, hidden = nil, true // an older batch is damaged: the state is loaded again after its repair
		} else if err != nil {
			return l.fail("append", err)
		}
		pos += h.Size
	}
	l.unflushed += int64(len(buf))
	info.Bytes, info.LogStartOffset = len(buf), l.logStart
	now, is := l.producers.unstableOffset()
	info.FirstUnstableChanged = hidden || was != is || was && now != unstable
	return nil
}

// segmentFor returns the segment for an append of `size` bytes. It creates or rolls the active segment
// if necessary. Callers hold wmu.
func (l *Log) segmentFor(size int, hs []segment.Header, info *AppendInfo, cfg *Config, now int64) (*segment.Segment, error) {
	first, last := &hs[0], hs[len(hs)-1].Last
	for len(hs) > 1 && hs[0].IsPlaceholder() { // it says nothing about the age of the records
		hs = hs[1:]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return nil, err
	}
	if err := l.syncTruncationToWrite(); err != nil {
		return nil, err
	}
	s, err := l.activeForAppend(cfg)
	if err != nil {
		return nil, err
	}
	if s != nil && !l.rollDue(s, size, hs[0].MaxTimestamp, last, cfg, now) {
		return s, nil
	}
	info.Rolled = info.Rolled || s != nil
	base := max(l.end, first.Base)
	if len(l.segs) == 0 && last-l.end < 1<<31 {
		base = l.end // the log starts here, even if the leader's compaction has removed its first records
	}
	return l.rollTo(base, cfg, now)
}

// ReadyForAppend reports whether the active segment exists and is loaded.
func (l *Log) ReadyForAppend() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segs.active()
	return s != nil && s.Active
}

// activeForAppend loads the active segment for appends. It returns nil if there is no active segment.
// Callers hold wmu and mu. It may release mu, see maxTimestampOf.
func (l *Log) activeForAppend(cfg *Config) (*segment.Segment, error) {
	s := l.segs.active()
	if s == nil {
		return nil, nil
	}
	if !l.untouched && s.Loaded() && s.Active {
		return s, nil
	}
	var end ids.Offset
	_, err := s.Log() // a loaded segment keeps the indexes that maxTimestampOf reads
	if err == nil {
		_, err = l.maxTimestampOf(s)
	}
	if err == nil {
		end, err = s.End(cfg.IndexIntervalBytes)
	}
	if err != nil {
		return nil, l.failUnlessTemporary("open the active segment", err)
	}
	if l.untouched && end != l.end {
		return nil, l.fail("open the active segment", &segment.CorruptError{Path: s.Path(),
			Reason: fmt.Sprintf("it ends at offset %d, the clean shutdown said %d", end, l.end)})
	}
	l.untouched, s.Active = false, true
	return s, nil
}
