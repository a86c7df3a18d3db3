package logdir

import (
	"github.com/gregorbroker/gregor/storage/partlog"
)

const (
	// saveBusyIntervalMs is the shortest time between two passes over the busy logs of a directory.
	saveBusyIntervalMs = 5 * 60_000
	// saveBusyBytes is the growth from which a busy log is saved. A recovery gets fewer bytes with one read.
	saveBusyBytes = 1 << 20
)

// busyPass is one pass over the logs of a directory that are in use.
type busyPass struct {
	began   int64                 // ms
	waiting map[*partlog.Log]bool // nil between two passes
}

// saveNextBusy saves at most one of the logs in use. A log that is never idle would otherwise be flushed only when it
// rolls, so a start after a crash would read its whole active segment, which may hold the records of a week. The kernel
// has written most of these records already. With one log per tick, the syncs do not grow with the number of partitions.
func (s *Set) saveNextBusy(d *Dir, awake []logInUse, now int64) {
	pass := &d.busy
	if pass.waiting == nil {
		if max(now-pass.began, pass.began-now) < saveBusyIntervalMs {
			return
		}
		pass.began, pass.waiting = now, map[*partlog.Log]bool{}
		for _, l := range awake {
			pass.waiting[l.log] = true
		}
	}
	for _, l := range awake {
		if !pass.waiting[l.log] || d.Err() != nil {
			continue
		}
		delete(pass.waiting, l.log)
		if tried, err := l.log.SaveIfGrown(saveBusyBytes); tried {
			s.report(l.log.TP(), d, err)
			return
		}
	}
	pass.waiting = nil
}
