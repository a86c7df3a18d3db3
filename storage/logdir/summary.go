package logdir

import (
	"errors"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"io/fs"
)

// Summarize returns the summary of a partition that is not open, and its directory; see
// partlog.Summarize. ok is false if the partition is open or does not exist. An I/O
// error takes the directory offline.
func (s *Set) Summarize(tp ids.TopicPartition, c *partlog.Config) (g partlog.Summary, in *Dir, ok bool) {
	s.mu.Lock()
	d, doubted := s.found[tp], len(s.Retired.evidence[tp]) > 0
	s.mu.Unlock()
	if d == nil || d.Err() != nil || s.checkMayOpen(tp) != nil {
		return g, nil, false
	}
	d.checkpointMu.Lock()
	start, flushed := d.starts[tp], d.recovery[tp]
	d.checkpointMu.Unlock()
	var clean ids.Offset
	if c.Compact {
		clean = d.CleanerOffset(tp)
	}
	g, err := partlog.Summarize(d.fs, d.Path+"/"+tp.String(), start, clean, c)
	if err != nil {
		if ioFailure(err) && !errors.Is(err, fs.ErrNotExist) { // the partition may have been deleted in the meantime
			s.FailDir(d, err)
		}
		return g, nil, false
	}
	g.HasWork = g.HasWork || doubted                           // opening removes the directory of a deleted topic of this name
	g.HasWork = g.HasWork || g.Bytes == 0 && flushed > g.Start // and reports the records that an empty one has lost
	return g, d, true
}
