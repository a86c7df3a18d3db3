package inprocess

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/node"
)

// Output is where nodes write their logs. The zero value discards them.
type Output struct {
	Core  zapcore.Core
	Level zapcore.Level
}

// SlogOutput returns the output to l, which may be nil. Its level is the lowest one that l has enabled now.
func SlogOutput(l *slog.Logger) Output {
	if l == nil {
		return Output{}
	}
	core := slogCore{l.Handler()}
	return Output{core, zapcore.LevelOf(core)}
}

// Open returns the log of one node. After mute has returned, nothing more is written: a test's log panics if it
// is written after the test.
func (o Output) Open(fields ...zapcore.Field) (log node.Log, mute func()) {
	if o.Core == nil {
		return node.Log{}, func() {}
	}
	s := &muteSwitch{}
	return node.NewLog(mutableCore{o.Core.With(fields), s, fields}, o.Level), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.muted = true
	}
}

type muteSwitch struct {
	mu    sync.RWMutex
	muted bool
}

type mutableCore struct {
	zapcore.Core
	s *muteSwitch
	// own are the fields that Open has added to every line. A line that names one of them must not have it twice.
	own []zapcore.Field
}

func (c mutableCore) With(f []zapcore.Field) zapcore.Core {
	return mutableCore{c.Core.With(f), c.s, c.own}
}

func (c mutableCore) Check(e zapcore.Entry, to *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return check(c, e, to)
}

func (c mutableCore) Write(e zapcore.Entry, f []zapcore.Field) error {
	c.s.mu.RLock()
	defer c.s.mu.RUnlock()
	if c.s.muted {
		return nil
	}
	isOwn := func(f zapcore.Field) bool {
		return slices.ContainsFunc(c.own, func(own zapcore.Field) bool { return own.Key == f.Key && own.Integer == f.Integer })
	}
	if slices.ContainsFunc(f, isOwn) {
		f = slices.DeleteFunc(slices.Clone(f), isOwn)
	}
	return c.Core.Write(e, f)
}

func check(c zapcore.Core, e zapcore.Entry, to *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return to.AddCore(e, c)
	}
	return to
}

// slogCore writes zap's entries to a handler of log/slog.
type slogCore struct{ h slog.Handler }

// slogLevel relies on both packages having info at 0. The levels of slog are 4 apart.
func slogLevel(l zapcore.Level) slog.Level { return 4 * slog.Level(min(l, zapcore.ErrorLevel)) }

func (c slogCore) Enabled(l zapcore.Level) bool {
	return c.h.Enabled(context.Background(), slogLevel(l))
}
func (c slogCore) Sync() error { return nil }

func (c slogCore) With(f []zapcore.Field) zapcore.Core { return slogCore{c.h.WithAttrs(attrs(f))} }

func (c slogCore) Check(e zapcore.Entry, to *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return check(c, e, to)
}

func (c slogCore) Write(e zapcore.Entry, f []zapcore.Field) error {
	r := slog.NewRecord(e.Time, slogLevel(e.Level), e.Message, 0)
	if e.LoggerName != "" {
		r.AddAttrs(slog.String("logger", e.LoggerName))
	}
	r.AddAttrs(attrs(f)...)
	// A slog.Logger ignores this error too. zap would print it to the standard error of the program.
	_ = c.h.Handle(context.Background(), r)
	return nil
}

func attrs(fields []zapcore.Field) []slog.Attr {
	out := make([]slog.Attr, 0, len(fields))
	values := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(values)
		if v, ok := values.Fields[f.Key]; ok {
			out = append(out, slog.Any(f.Key, v))
		}
	}
	return out
}
