package conn

import (
	"sync"
	"time"
)

// LogLimit allows one line per minute about each subject, such as a peer. Most peers try again at once after a refusal.
// The zero value is ready, and safe for concurrent use.
type LogLimit struct {
	mu   sync.Mutex
	last map[string]time.Time // by subject
}

const (
	logInterval = time.Minute
	maxLogged   = 1000 // subjects logged per minute; more are left out
)

// Due returns true if the subject may be logged at the given time. In this case, it also records that
// the subject was logged.
func (l *LogLimit) Due(subject string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.last[subject]; ok && now.Sub(at) < logInterval {
		return false
	}
	if len(l.last) >= maxLogged {
		for name, at := range l.last {
			if now.Sub(at) >= logInterval {
				delete(l.last, name)
			}
		}
		if len(l.last) >= maxLogged {
			return false
		}
	}
	if l.last == nil {
		l.last = map[string]time.Time{}
	}
	l.last[subject] = now
	return true
}
