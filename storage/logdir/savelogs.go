package logdir

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/storage/partlog"
)

const (
	// closeIdleAfterMs is the time without use after which a log is flushed and its files are closed.
	closeIdleAfterMs = 30000
	// closeIdleBudgetMs is the time after which a Tick begins to close no further idle logs.
	closeIdleBudgetMs = tickMs / 2
	// closeIdleParallel is the number of idle logs that are closed in parallel: the disk combines their syncs.
	closeIdleParallel = 4
	// minTogether is the number of logs from which two syncs of the whole file system replace about eight syncs per log.
	// For fewer logs it does not pay, because it also writes the data of busy logs and of other programs.
	minTogether = 64
	// maxIdleTogether is the number of idle logs that are saved together. Their flushes wait meanwhile.
	maxIdleTogether = 2048
	// togetherIntervalMs is the time for which idle logs are collected before they are saved together.
	togetherIntervalMs = 10_000
)

// closeIdle closes the logs of a directory that were not used for closeIdleAfterMs.
func (s *Set) closeIdle(d *Dir, awake []logInUse, now int64) {
	until := s.o.Env.Clock() + closeIdleBudgetMs
	var idle []*partlog.Log
	for _, l := range awake {
		if d.Err() == nil && l.log.Idle(now, closeIdleAfterMs) {
			idle = append(idle, l.log)
		}
	}
	together := len(idle) >= minTogether && d.fs.CanSyncAll(d.Path)
	collecting := together && max(now-d.savedTogether, d.savedTogether-now) < togetherIntervalMs
	if !collecting && s.closeLogs(d, idle, now, until) && together {
		d.savedTogether = now
	}
	for _, l := range awake {
		s.inUse.settle(l.log)
	}
}

// closeLogs closes idle logs of a directory. It returns false if the clock has reached `until` first.
func (s *Set) closeLogs(d *Dir, idle []*partlog.Log, now, until int64) bool {
	for logs := range slices.Chunk(idle, maxIdleTogether) {
		if s.o.Env.Clock() >= until {
			return false
		}
		s.saveTogether(d, logs, closeIdleParallel)
		parallel.For(closeIdleParallel, len(logs), func(i int) {
			if l := logs[i]; d.Err() == nil && (s.o.Env.Clock() < until || !l.Unsaved()) {
				_, err := l.CloseIdle(now, closeIdleAfterMs)
				s.report(l.TP(), d, err)
			}
		})
	}
	return true
}

// saveTogether saves many logs of a directory with two syncs of its file system. It does nothing if there are only a few, or if
// the file system does not support this. The caller then closes each log: that saves it if this is still necessary, and
// returns the errors that do not stop the log. The others have taken the directory offline.
func (s *Set) saveTogether(d *Dir, logs []*partlog.Log, atOnce int) {
	logs = slices.DeleteFunc(slices.Clone(logs), func(l *partlog.Log) bool { return !l.Unsaved() })
	if len(logs) < minTogether || !d.fs.CanSyncAll(d.Path) {
		return
	}
	savings := make([]*partlog.Saving, len(logs))
	parallel.For(atOnce, len(logs), func(i int) {
		if !d.fs.CanSyncAll(logs[i].Dir()) { // a link to another disk
			return
		}
		if savings[i], _ = logs[i].BeginSave(); savings[i] != nil {
			savings[i].Write()
		}
	})
	savings = slices.DeleteFunc(savings, func(v *partlog.Saving) bool { return v == nil })
	err := d.fs.SyncAll()
	if err == nil {
		parallel.For(atOnce, len(savings), func(i int) { savings[i].Rename() })
		err = d.fs.SyncAll()
	}
	parallel.For(atOnce, len(savings), func(i int) { _ = savings[i].End(err) })
	if err != nil {
		s.FailDir(d, err) // also for a full disk: other logs may have lost writes too
	}
}

// closeAll saves and closes the open logs. It marks the directories in which this has failed.
func (s *Set) closeAll() []error {
	list, dirs := s.openLogs(), s.OnlineDirs()
	errs := make([]error, len(list), len(list)+len(dirs))
	parallel.For(len(dirs), len(dirs), func(i int) {
		var logs []*partlog.Log
		for _, e := range list {
			if e.dir == dirs[i] {
				logs = append(logs, e.log)
			}
		}
		s.saveTogether(dirs[i], logs, s.o.Parallel)
	})
	parallel.For(s.o.Parallel, len(list), func(i int) {
		if e := list[i]; e.dir.Err() == nil {
			if errs[i] = e.log.Close(true); errs[i] != nil || e.log.Err() != nil {
				e.dir.dirty.Store(true)
			}
		}
	})
	for _, d := range dirs {
		errs = append(errs, d.Err())
	}
	return errs
}
