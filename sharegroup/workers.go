package sharegroup

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// The leader of a partition knows what its members do, and the group's coordinator knows whether they live and what they
// are assigned. So the leader tells the coordinator of a group with options:
//
//   - which members work on long jobs. The locks of those that have left the group become ordinary ones.
//   - which partitions have jobs that no member takes, while others are idle. That happens only in a large group, whose
//     members do not have all partitions.
//
// A long lock is kept while the coordinator does not answer.

const (
	watchInterval = time.Second
	// idleAfterMs is how long a member must have got no job to be idle, and no member must have found a partition empty.
	idleAfterMs = 1500
	// A member whose locks have expired may still work, and would let the next lock expire too. It is not free before it
	// answers, or before this many lock durations have passed.
	unansweredLocks = 10
)

// startWatching plans the first call of watchWorkers for a group. The caller holds the group's lock.
func (s *Service) startWatching(name string) {
	if g := s.stripeOf(name).groups[name]; g != nil && !g.watched && s.Peers != nil {
		g.watched = true
		time.AfterFunc(watchInterval, func() { s.watchWorkers(name, g) })
	}
}

// watchWorkers reports to the coordinator of a group, for as long as the group has sessions or known jobs.
func (s *Service) watchWorkers(name string, g *group) {
	settings := s.Settings(name)
	s.inheritLongJobs(name, g, &settings)
	partitions := s.partitionsOf(name)
	s.reportLongJobs(name, g, partitions, &settings)
	if s.Drain.watch(name, partitions, &settings, s.Clock()) && s.KeptTopicsChanged != nil {
		s.KeptTopicsChanged()
	}
	busy := busyMembers(partitions, &settings)
	for _, id := range s.droppedAnswers(name, g, busy) {
		s.abandonLongJobs(extensions.Member{Group: name, ID: id})
	}
	idle, detached := s.membersWithoutJobs(name, g, busy)
	for _, id := range detached {
		s.closeDetached(extensions.Member{Group: name, ID: id}, &settings)
	}
	report := extensions.Workers{Group: name, Busy: slices.Collect(maps.Keys(busy))}
	if len(idle) > 0 && !settings.Paused {
		report.Unserved = s.unserved(partitions, &settings)
	}
	if len(report.Unserved) > 0 {
		report.Idle = idle
	}
	if len(report.Busy)+len(report.Idle) > 0 {
		for _, id := range s.Peers.TellCoordinator(&report) {
			s.abandonLongJobs(extensions.Member{Group: name, ID: id})
		}
	}
	st := s.stripeOf(name)
	st.mu.Lock()
	defer st.mu.Unlock()
	g.watched = false
	switch {
	case st.groups[name] != g:
	case len(g.jobs) > 0 || len(g.sessions) > 0 && settings.HasOptions():
		s.startWatching(name)
	default:
		s.removeIfEmpty(name, g)
	}
}

// membersWithoutJobs returns the members that ask for jobs and get none, and those that have no connection.
func (s *Service) membersWithoutJobs(name string, g *group, busy map[string]bool) (idle, detached []string) {
	st := s.stripeOf(name)
	st.mu.Lock()
	defer st.mu.Unlock()
	recent := s.Clock() - idleAfterMs
	for id, x := range g.sessions {
		switch {
		case busy[id]:
		case x.conn == nil:
			detached = append(detached, id)
		case x.fetchedAt > recent && max(x.servedAt, x.workedAt) < recent:
			idle = append(idle, id)
		}
	}
	return idle, detached
}

// unserved returns the partitions that may have jobs, and that no member has found empty recently.
func (s *Service) unserved(partitions []*Partition, settings *Settings) (list []extensions.Unserved) {
	for _, p := range partitions {
		if p.resigned.Load() || p.exhaustedAt.Load() > s.Clock()-idleAfterMs {
			continue
		}
		_, end, _ := s.Led(p.key)
		jobs := int64(0)
		p.mu.Lock()
		if p.err == nil {
			c := p.window.Count(&settings.Settings)
			jobs = c.Available + int64(max(0, end-p.window.End())) + p.dueParkedJobs()
		}
		p.mu.Unlock()
		if jobs > 0 {
			list = append(list, extensions.Unserved{TopicID: p.key.TopicID, Partition: p.key.Partition, Jobs: jobs})
		}
	}
	return list
}

// dueParkedJobs returns 1 if a parked job is due, which only a fetch would move into the window. The caller holds p.mu.
func (p *Partition) dueParkedJobs() int64 {
	if at, ok := p.window.NextParked(); ok && at <= p.service.Clock() {
		return 1
	}
	return 0
}

// expectNoAnswer is called when the session of a member has ended, and its locks remain.
func (p *Partition) expectNoAnswer(member string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.unanswered, member)
}

// occupies reports whether a member may still work on records of the partition. Clients send a former leader no answers.
func (p *Partition) occupies(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.resigned.Load() {
		return false
	}
	s := &p.delays.settings
	if u, ok := p.unanswered[member]; ok && p.service.Clock() < u.lastAt+unansweredLocks*s.LongestLock() {
		return true
	}
	_, locked := p.window.LockedAt(member, s)
	return locked
}

// removeActive removes members from a result of hungMembers that have only dropped an answer, and ask for jobs again.
func (s *Service) removeActive(group string, hung map[string]int64) {
	st := s.stripeOf(group)
	st.mu.Lock()
	defer st.mu.Unlock()
	maps.DeleteFunc(hung, func(id string, ms int64) bool {
		x := s.sessionOf(extensions.Member{Group: group, ID: id})
		if x == nil || !x.fetchesWhenFree {
			return false
		}
		now := s.Clock()
		return x.askedAfter(now-ms) && x.fetchedAt > now-uncheckedAfterMs
	})
}

// hungMembers returns the members whose locks have expired without an answer, with the time since they got them, in ms.
// It also returns the number of their records. The caller holds p.mu.
func (p *Partition) hungMembers(s *window.Settings) (hung, jobs map[string]int64) {
	now := p.service.Clock()
	for member, u := range p.unanswered {
		if now-u.lastAt <= s.LongestLock() {
			continue
		}
		if _, locked := p.window.LockedAt(member, s); locked {
			continue
		}
		if hung == nil {
			hung, jobs = map[string]int64{}, map[string]int64{}
		}
		hung[member], jobs[member] = now-u.lastAt, u.count
	}
	return hung, jobs
}
