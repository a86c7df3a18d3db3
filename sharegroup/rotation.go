package sharegroup

import (
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Retries come in small polls (window.Round), so after an outage they would keep a member from new jobs for long. If both
// wait, the member gets one poll of new jobs, and then retries for as long as that poll took.

const (
	maxRetriesMs = 1000
	// yieldMs is how long a broker without new jobs lets the others deliver theirs, before it pauses the member again.
	yieldMs = 20
)

// rotation says whether a member gets retries or new jobs next. The group's lock guards it. Times are in ms.
type rotation struct {
	phase        phase
	retriesUntil int64
	newJobsAt    int64 // when the last phase of new jobs began
}

type phase uint8

const (
	retriesNext phase = iota
	retrying
	newJobsNext
	newJobsOffered
)

func (r *rotation) retriesFirst(now int64) bool {
	if r.phase == retrying && now >= r.retriesUntil {
		r.phase = newJobsNext
	}
	return r.phase <= retrying
}

// offerNewJobs is called when the member may acquire new jobs.
func (r *rotation) offerNewJobs(now int64) {
	if r.phase != newJobsOffered {
		r.newJobsAt = now
	}
	if r.phase == newJobsNext {
		r.phase = newJobsOffered
	}
}

// yield returns for how long the member must still be left to the other brokers. After that time, retries are next.
func (r *rotation) yield(now int64) time.Duration {
	if r.phase != newJobsOffered {
		return 0
	}
	if left := r.newJobsAt + yieldMs - now; left > 0 {
		return time.Duration(left) * time.Millisecond
	}
	r.phase = retriesNext
	return 0
}

func (r *rotation) delivered(retries bool, now int64) {
	switch {
	case !retries:
		r.phase = retriesNext
	case r.phase != retrying:
		r.phase, r.retriesUntil = retrying, now+min(now-r.newJobsAt, maxRetriesMs)
	}
}

// RetriesFirst reports whether a member gets retries before new jobs now.
func (s *Service) RetriesFirst(m extensions.Member) bool {
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	x := s.sessionOf(m)
	return x == nil || x.retriesFirst(s.Clock())
}

// NextRound is window.Window.NextRound.
func (p *Partition) NextRound(among window.Round, s *window.Settings) (_ window.Round, found bool) {
	if s.Paused { // the pause may have ended since the fetch has read its settings, and would not wake that fetch
		s = new(p.service.Settings(p.key.Group).Settings)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.resigned.Load() || p.withholds() {
		return 0, false
	}
	round, found := p.window.NextRound(among, s)
	if among == window.FirstRound && !found {
		p.exhaustedAt.Store(p.service.Clock())
	}
	return round, found
}
