package partlog

import "github.com/gregorbroker/gregor/storage/segment"

// writebackUnit is the number of bytes that StartWriteback passes to the disk at a time.
const writebackUnit = 2 << 20

// StartWriteback begins to write the last n bytes of the log to the disk. It makes nothing durable. A writer that appends
// fast calls it after each append. Otherwise the flush after a roll would write a whole segment at once, and delay the
// appends to all other logs on the disk.
func (l *Log) StartWriteback(n int) {
	if f, from, to := l.completedUnits(n); f != nil {
		defer f.Release()
		f.StartWriteback(from, to-from)
	}
}

// completedUnits returns the range of the units that the last n bytes have completed, and a reference to their file. The
// file is nil if there are none.
func (l *Log) completedUnits(n int) (f *segment.File, from, to int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segs.active()
	if s == nil || l.usable() != nil {
		return nil, 0, 0
	}
	size, err := s.Size()
	from, to = max(0, size-int64(n))&^(writebackUnit-1), size&^(writebackUnit-1)
	if err != nil || from == to {
		return nil, 0, 0
	}
	if f, err = s.Log(); err != nil { // the next append reports it
		return nil, 0, 0
	}
	return f.Acquire(), from, to
}
