package overview

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	// reportLifetime is the age at which the browser marks the findings themselves as outdated.
	reportLifetime = 2 * refreshInterval
	// reportWait limits the time for which a table waits for the checks that its page has begun.
	reportWait = 2 * time.Second
)

// lastReport is the result of a user's latest checks. The tables of nodes show it too.
type lastReport struct {
	mu     sync.Mutex
	report *doctor.Report
	health *health.State // when the checks began
	at     time.Time
	ended  chan struct{} // of the latest checks; nil before the first
}

func (l *lastReport) renew(before *health.State, examine func() *doctor.Report) *doctor.Report {
	ended := make(chan struct{})
	defer close(ended)
	l.mu.Lock()
	l.ended = ended
	l.mu.Unlock()
	report := examine()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == ended { // otherwise newer checks have begun
		l.report, l.health, l.at = report, before, time.Now()
	}
	return report
}

// recentReport returns nil if the user has not seen the result of any checks recently, or if an outage has begun or
// ended since.
func recentReport(r *web.Request) *doctor.Report {
	l := web.Kept[lastReport](r.User)
	l.mu.Lock()
	ended := l.ended
	l.mu.Unlock()
	if ended == nil {
		return nil
	}
	select {
	case <-ended:
	case <-time.After(reportWait):
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.at) > reportLifetime || !l.health.HasSameOutage(r.Health()) {
		return nil
	}
	return l.report
}

// checkedBadge returns the badge of a running node. It is green only if all checks have ended, and have not named it.
// Without a controller, nothing notices that a node has failed.
func checkedBadge(report *doctor.Report, s *health.State, node int32, text string) (web.Tone, string) {
	if report == nil {
		return web.Plain, text
	}
	if n := len(report.About(node)); n > 0 {
		return web.Bad, text + ", " + web.Count(n, "problem", "problems")
	}
	if !report.IsComplete() || s.NoController {
		return web.Plain, text
	}
	return web.Good, text
}
