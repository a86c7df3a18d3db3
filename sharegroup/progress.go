package sharegroup

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// A member works for several brokers, and each sees only its part. In a group with options, the brokers therefore report
// a member's progress to each other:
//
//   - librdkafka asks one broker at a time. While it gets records elsewhere, a broker without records answers at once.
//   - Java asks all brokers at once, and gives their responses to separate polls. While it answers for the records of other
//     brokers, those of this broker may still wait in its buffer, so their locks begin again.
//
// Without a report, a fetch waits as long as in Kafka, and a lock in a buffer may expire. A late or repeated one does no harm.
//
// A lock begins again at most once for each other broker.

const (
	// The least pauses between two reports. Only deliveries are urgent.
	deliveriesInterval = 10 * time.Millisecond
	answersInterval    = 100 * time.Millisecond
	// The wait of a member that asks in turn doubles from firstWait on, until all brokers together hold it for idleRound.
	firstWait = time.Millisecond
	idleRound = 600 * time.Millisecond
	// Each so many sessions add an idleRound, which limits the CPU for idle members.
	sessionsPerRound = 32
)

// pace is the state of a session for the reports of other brokers. The group's lock guards it.
type pace struct {
	freeRounds int    // for how many rounds through its brokers the member is expected to find records elsewhere
	freeAsks   int    // fetches of the current such round that are answered at once
	emptyWaits int    // since the member has last got records anywhere
	workedAt   int64  // when another broker has last reported progress, in ms
	endWait    func() // answers the fetch that waits
}

// reports is the progress that the other brokers do not know yet. All groups share a report.
type reports struct {
	mu      sync.Mutex // guards the fields below; no other lock is taken while it is held
	pending map[extensions.Member]extensions.Progress
	timer   *time.Timer
	sentAt  time.Time
	sendAt  time.Time // zero if nothing is pending
}

// Delivered is called when a member that asks its brokers in turn has got records.
func (s *Service) Delivered(m extensions.Member) {
	s.report(extensions.Progress{Member: m, Deliveries: 1}, deliveriesInterval)
}

// Answered is called when a member that buffers the responses of several brokers has answered for records.
func (s *Service) Answered(m extensions.Member) {
	s.report(extensions.Progress{Member: m, Answered: true}, answersInterval)
}

func (s *Service) report(p extensions.Progress, interval time.Duration) {
	if _, others := s.self(); others == 0 {
		return
	}
	st := s.stripeOf(p.Group)
	st.mu.Lock()
	if x := s.sessionOf(p.Member); x != nil {
		x.emptyWaits = 0
	}
	st.mu.Unlock()
	r := &s.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		r.pending = map[extensions.Member]extensions.Progress{}
	}
	earlier := r.pending[p.Member]
	r.pending[p.Member] = extensions.Progress{Member: p.Member, Deliveries: earlier.Deliveries + p.Deliveries, Answered: earlier.Answered || p.Answered}
	at := r.sentAt.Add(interval)
	if r.timer != nil && !at.Before(r.sendAt) {
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	r.sendAt, r.timer = at, time.AfterFunc(time.Until(at), s.sendReports)
}

func (s *Service) sendReports() {
	r := &s.reports
	r.mu.Lock()
	list := slices.Collect(maps.Values(r.pending))
	r.pending, r.timer, r.sentAt, r.sendAt = nil, nil, time.Now(), time.Time{}
	r.mu.Unlock()
	if len(list) > 0 {
		s.Peers.Report(list)
	}
}

// Progressed handles the report of another broker.
func (s *Service) Progressed(list []extensions.Progress) {
	for _, p := range list {
		s.progressed(p)
	}
}

func (s *Service) progressed(p extensions.Progress) {
	st := s.stripeOf(p.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	if p.Job != nil {
		s.rememberJob(p.Member, p.Job)
	}
	if p.Handover != nil {
		s.rememberHandover(p.Group, p.Handover)
		return
	}
	x := s.sessionOf(p.Member)
	if x == nil {
		return
	}
	x.workedAt = s.Clock()
	if p.Answered {
		s.answeredAt.Store(p.Member, s.Clock())
	}
	if p.Deliveries == 0 {
		return
	}
	x.freeRounds, x.emptyWaits = 2*p.Deliveries, 0 // twice as many, so that the rate can grow until the next report
	if x.endWait != nil {
		go x.endWait()
		x.endWait = nil
	}
}

// LimitWait returns how long a fetch without records may wait, if its member asks its brokers in turn. The function
// endWait is called if the member gets records elsewhere meanwhile, and may also be called later.
func (s *Service) LimitWait(m extensions.Member, wait time.Duration, endWait func()) time.Duration {
	_, others := s.self()
	st := s.stripeOf(m.Group)
	st.mu.Lock()
	defer st.mu.Unlock()
	x := s.sessionOf(m)
	if x == nil || others == 0 {
		return wait
	}
	if x.freeAsks == 0 && x.freeRounds > 0 {
		x.freeRounds--
		x.freeAsks = len(x.partitions) // librdkafka goes through its partitions, and asks the leader of each
	}
	if x.freeAsks > 0 {
		x.freeAsks--
		return 0
	}
	x.emptyWaits++
	x.endWait = endWait
	round := idleRound * time.Duration(1+s.sessions.Load()/sessionsPerRound)
	return min(wait, backoff.Delay(firstWait, round/time.Duration(others+1), x.emptyWaits))
}

// graceOf lets each lock of a group begin again once for each other broker.
func (s *Service) graceOf(group string) window.Grace {
	_, others := s.self()
	return window.Grace{Times: others, AnsweredAt: func(member string) (int64, bool) {
		at, _ := s.answeredAt.Load(extensions.Member{Group: group, ID: member})
		ms, ok := at.(int64)
		return ms, ok
	}}
}
