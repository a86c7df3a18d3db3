package node

import (
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
)

// Limits for the lines of one minute. A subject is one group or transactional id, and these are the two kinds.
const (
	linesPerSubject = 100
	linesPerKind    = 2000
)

// limitedCore limits the broker's INFO lines that a client can cause in a loop. It omits no warning and no error.
type limitedCore struct {
	zapcore.Core
	counts *lineCounts
}

// With implements zapcore.Core.
func (c limitedCore) With(fields []zapcore.Field) zapcore.Core {
	return limitedCore{c.Core.With(fields), c.counts}
}

// Check implements zapcore.Core. Only Write sees the fields of a line.
func (c limitedCore) Check(e zapcore.Entry, to *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if e.Level == zapcore.InfoLevel && strings.HasPrefix(e.LoggerName, brokerLogger) && c.Enabled(e.Level) {
		return to.AddCore(e, c)
	}
	return c.Core.Check(e, to)
}

// Write implements zapcore.Core.
func (c limitedCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	s, hasSubject := subjectOf(fields)
	if !hasSubject {
		return c.Core.Write(e, fields)
	}
	isAllowed, exhausted := c.counts.add(s, e.Time)
	if !isAllowed {
		return nil
	}
	if err := c.Core.Write(e, fields); err != nil || exhausted == nil {
		return err
	}
	e.Message = "Similar lines are suppressed for up to a minute; " +
		"'gregor top' and 'gregor doctor' show what clients do"
	return c.Core.Write(e, []zapcore.Field{zap.String(exhausted.kind, exhausted.name)})
}

// logSubject is the key and the value of the field that says whom a line is about.
type logSubject struct{ kind, name string }

func subjectOf(fields []zapcore.Field) (_ logSubject, found bool) {
	for _, f := range fields {
		if f.Key == "group" || f.Key == "transactional_id" {
			return logSubject{f.Key, usage.Shorten(f.String)}, true
		}
	}
	return logSubject{}, false
}

// lineCounts counts the written lines of the present minute, so linesPerKind also bounds its memory.
type lineCounts struct {
	mu        sync.Mutex
	since     time.Time
	bySubject map[logSubject]int
	byKind    map[string]int
}

// add counts a line. If the line is the last one that a limit allows, add also returns the subject of that limit.
func (l *lineCounts) add(s logSubject, now time.Time) (isAllowed bool, exhausted *logSubject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= time.Minute {
		l.since, l.bySubject, l.byKind = now, map[logSubject]int{}, map[string]int{}
	}
	if l.bySubject[s] == linesPerSubject || l.byKind[s.kind] == linesPerKind {
		return false, nil
	}
	l.bySubject[s]++
	l.byKind[s.kind]++
	switch {
	case l.byKind[s.kind] == linesPerKind:
		return true, &logSubject{s.kind, usage.Several}
	case l.bySubject[s] == linesPerSubject:
		return true, &s
	}
	return true, nil
}
