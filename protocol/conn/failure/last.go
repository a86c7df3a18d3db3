// Package failure remembers why the requests of a node to another node fail, and names the fix. A loop that retries
// uses it to report the last real answer instead of the timeout that has ended the loop.
package failure

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/conn"
)

const (
	// causeLifetime is the time for which a timeout does not replace a more specific error.
	causeLifetime = time.Minute
	// longestPause is the time without an attempt after which a failure begins a new series.
	longestPause = 2 * time.Minute
	// currentTime is the time for which a failure counts as current. Loops that retry pause for at most 10 s.
	currentTime = 12 * time.Second
)

// Series describes attempts that have all failed. The zero value means that the last attempt has succeeded.
type Series struct {
	Err   error     // the last cause, with its fix if one is known
	Since time.Time // of the first failure, by time.Now

	failedAt time.Time // of the last failure
}

// IsCurrent reports whether attempts still fail. A loop that is no longer needed ends without a success.
func (s Series) IsCurrent() bool { return s.Err != nil && time.Since(s.failedAt) < currentTime }

// Last stores the current Series of one loop. The zero value is ready, and safe for concurrent use.
type Last struct {
	logged conn.LogLimit

	mu      sync.Mutex
	series  Series
	causeAt time.Time
}

// Record stores the result of an attempt. A nil error ends the series, and a cancelled attempt changes nothing.
func (l *Last) Record(err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.series = Series{}
		return
	}
	now := time.Now()
	if l.series.Err == nil || now.Sub(l.series.failedAt) > longestPause {
		l.series = Series{Since: now}
	}
	l.series.failedAt = now
	hasRecentCause := l.series.Err != nil && !isOnlyTimeout(l.series.Err) && now.Sub(l.causeAt) < causeLifetime
	if !hasRecentCause || !isOnlyTimeout(err) {
		l.series.Err, l.causeAt = WithFix(err), now
	}
}

// Series returns the current series.
func (l *Last) Series() Series {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.series
}

// ToLog returns the cause if the caller should log it now, and otherwise nil. A refusal is due at once, and any other
// cause when the series has lasted for the given time. Each kind of cause is returned at most once per minute.
func (l *Last) ToLog(after time.Duration) error {
	s := l.Series()
	if s.Err == nil || (!IsRefusal(s.Err) && time.Since(s.Since) < after) {
		return nil
	}
	kind := fix(s.Err) // the text of the error may contain a port or a time that differs in each attempt
	if code, ok := errors.AsType[*kerr.Error](s.Err); ok {
		kind = code.Message
	}
	if !l.logged.Due(kind, time.Now()) {
		return nil
	}
	return s.Err
}

func isOnlyTimeout(err error) bool {
	isTimeout := conn.IsTimeout(err) || errors.Is(err, conn.ErrSilent) || errors.Is(err, conn.ErrUnanswered)
	return isTimeout && !IsAnswer(err)
}
