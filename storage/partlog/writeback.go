package partlog

import (
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// AppendedOld is called after an append of n bytes of old records, as when a replica catches up. They are written to the disk
// early, and count as vfs.OldPages. It makes nothing durable.
func (l *Log) AppendedOld(n int) {
	var f *segment.File
	var size int64
	l.mu.Lock()
	if s := l.segs.active(); s != nil && l.usable() == nil {
		if open, err := s.Log(); err == nil { // the next append reports an error
			f, size = open.Acquire(), sizeOf(s)
		}
	}
	l.mu.Unlock()
	if f != nil {
		defer f.Release()
		vfs.OldPagesOf(l.dir.FS).Written(f, max(size-int64(n), 0), size)
	}
}
