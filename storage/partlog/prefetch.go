package partlog

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// txnPrefetch returns a function that brings the pages into the page cache which a search for aborts in s will read. Callers hold
// mu, and run the function without it. The result does nothing if s has left the log.
func (all segments) txnPrefetch(s *segment.Segment, cfg *Config) func() {
	if !all.contains(s) || !s.TxnsNeedFiles() {
		return func() {}
	}
	i := all.floor(s.Base)
	own, previous := s.Prefetcher(cfg.IndexIntervalBytes), all[max(i-1, 0)].Prefetcher(cfg.IndexIntervalBytes)
	return func() { own.Txns(previous) }
}

// sealedPrefetch is like txnPrefetch, for all that sealedFiles reads. The segment ends at the offset `next`.
func (all segments) sealedPrefetch(s *segment.Segment, next ids.Offset, dir *folder, cfg *Config) func() {
	indexes, snapshot := s.FilesToLoad(segment.IndexSuffix, segment.TimeSuffix), dir.snapshotName(next)
	prefetchTxns := all.txnPrefetch(s, cfg)
	return func() {
		indexes.Prefetch()
		vfs.Prefetch(dir.FS, snapshot, math.MaxInt64)
		prefetchTxns()
	}
}

// laterTxnIndexes returns the files that txnIndexOrdered will read for s. Callers hold mu.
func (all segments) laterTxnIndexes(s *segment.Segment) (files []segment.Files) {
	if s.TxnIndex >= segment.TxnIndexOrdered {
		return nil
	}
	for _, later := range all[all.floor(s.Base)+1:] {
		if later.TxnsNeedFiles() {
			files = append(files, later.FilesToLoad(segment.TxnSuffix))
		}
	}
	return files
}

// AppendNeedsDisk reports whether the next append would wait for the disk to read the indexes of the active segment.
func (l *Log) AppendNeedsDisk() bool {
	var files segment.Files
	l.mu.Lock()
	if s := l.segs.active(); s != nil {
		files = s.FilesToLoad(segment.IndexSuffix, segment.TimeSuffix)
	}
	l.mu.Unlock()
	return !files.Cached()
}

// indexEndsPrefetch returns a function that brings the last pages of a segment's index files into the page cache. The kernel must
// read them before it appends to them. That takes long only while loads fill the disk's queue. Callers hold mu.
func (d *folder) indexEndsPrefetch(base ids.Offset) func() {
	if !vfs.OldPagesOf(d.FS).Loading() {
		return func() {}
	}
	stem := d.Path + "/" + segment.FileName(base, "")
	return func() {
		for _, suffix := range segment.Suffixes[1:] {
			vfs.Prefetch(d.FS, stem+suffix, 1)
		}
	}
}

// sequential returns a view of a log file for a reader of the whole segment. It takes over the caller's reference.
func (d *folder) sequential(f *segment.File, size int64) *segment.File {
	return f.Through(vfs.OldPagesOf(d.FS).SequentialReader(f.File, size))
}
