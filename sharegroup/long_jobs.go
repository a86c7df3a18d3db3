package sharegroup

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// A long job must outlast a rolling restart, but the stored state does not say who has a record. So each leader reports
// its long locks to all brokers. The next leader inherits an ordinary lock (window/inherit.go), and makes it a long one
// again for that member.
//
// Clients send their answer only to the broker from which they have got the job (origins.go). If another one leads by then,
// the member shows that it has ended the job by asking for the next one, and the job runs again.

const (
	// rememberJobMs is how long a job is remembered without another report. It must cover an election.
	rememberJobMs = 60_000
	// fetchLeewayMs is how long after a delivery the fetches may arrive that a member has sent before it.
	fetchLeewayMs = 1000
)

// askedAfter reports whether the member has asked for records after it got a job at a time, in ms.
func (x *session) askedAfter(deliveredAt int64) bool { return x.fetchedAt > deliveredAt+fetchLeewayMs }

// knownJob is the latest long job of a member, on any broker. Times are in ms.
type knownJob struct {
	extensions.LongJob
	lockedAt, reportedAt int64
	refreshedIn          ids.LeaderEpoch // the value of ReturnedIn for which this broker has closed the member's connection
}

func (j *knownJob) is(other *extensions.LongJob) bool {
	return j.TopicID == other.TopicID && j.Partition == other.Partition && j.Offset == other.Offset && j.Deliveries == other.Deliveries
}

func (j *knownJob) key(group string) deliverystate.Key {
	return deliverystate.Key{Group: group, TopicID: j.TopicID, Partition: j.Partition}
}

func (j *knownJob) lock(member string) window.LongLock {
	return window.LongLock{Member: member, Offset: j.Offset, Deliveries: j.Deliveries, LockedAt: j.lockedAt}
}

// reportLongJobs tells all brokers which members have long locks of these partitions. A former leader goes on reporting, because
// the next one may just have started.
func (s *Service) reportLongJobs(name string, g *group, partitions []*Partition, settings *Settings) {
	st := s.stripeOf(name)
	if settings.JobMs == 0 {
		return
	}
	var list []extensions.Progress
	self, _ := s.self()
	for _, p := range partitions {
		for _, l := range p.longLocks(settings) {
			job := extensions.LongJob{
				TopicID: p.key.TopicID, Partition: p.key.Partition, Offset: l.Offset, Deliveries: l.Deliveries, AgeMs: s.Clock() - l.LockedAt,
			}
			st.mu.Lock()
			job.Origin = g.originOf(l.Member, &job, self, l.Inherited)
			st.mu.Unlock()
			if l.Inherited && job.Origin != nil && job.Origin.Broker == self {
				job.ReturnedIn = p.leader
			}
			list = append(list, extensions.Progress{Member: extensions.Member{Group: name, ID: l.Member}, Job: &job})
		}
	}
	if len(list) > 0 {
		s.Progressed(list)
		s.Peers.Report(list)
	}
}

// handOverLongJobs tells all brokers the long jobs of the partitions that this broker leads, and waits for their responses.
// The next leader may have started after the last report, and would let these jobs run on two members at once.
func (s *Service) handOverLongJobs() {
	var list []extensions.Progress
	s.eachStripe(func(st *stripe) {
		for name, g := range st.groups {
			for member, j := range g.jobs {
				if s.Clock()-j.reportedAt < recentReportMs {
					j.AgeMs = s.Clock() - j.lockedAt
					m := extensions.Member{Group: name, ID: member}
					list = append(list, extensions.Progress{Member: m, Job: &j.LongJob})
				}
			}
		}
	})
	list = slices.DeleteFunc(list, func(p extensions.Progress) bool {
		_, _, leads := s.Led(deliverystate.Key{Group: p.Group, TopicID: p.Job.TopicID, Partition: p.Job.Partition})
		return !leads
	})
	if _, others := s.self(); len(list) > 0 && others > 0 {
		wait := s.Peers.Report(list)
		wait()
	}
}

// rememberJob handles the report of a long job. The caller holds the group's lock.
func (s *Service) rememberJob(m extensions.Member, job *extensions.LongJob) {
	st := s.stripeOf(m.Group)
	g := st.groups[m.Group]
	if g == nil {
		g = newGroup()
		st.groups[m.Group] = g
	}
	now := s.Clock()
	next := knownJob{LongJob: *job, lockedAt: now - job.AgeMs, reportedAt: now}
	last, known := g.jobs[m.ID]
	isSame := last.is(job)
	if isSame { // a former leader knows less
		next.Origin = cmp.Or(next.Origin, last.Origin)
		next.ReturnedIn, next.refreshedIn = max(next.ReturnedIn, last.ReturnedIn), last.refreshedIn
	}
	if !known || isSame || last.lockedAt < next.lockedAt {
		g.jobs[m.ID] = next
	}
	s.startWatching(m.Group)
}

// runningJobs forgets the jobs without a recent report. It returns the others, unless their members have asked this
// broker for another job since.
func (s *Service) runningJobs(name string, g *group) map[string]knownJob {
	st := s.stripeOf(name)
	st.mu.Lock()
	defer st.mu.Unlock()
	maps.DeleteFunc(g.jobs, func(_ string, j knownJob) bool { return j.reportedAt < s.Clock()-rememberJobMs })
	running := maps.Clone(g.jobs)
	maps.DeleteFunc(running, func(member string, j knownJob) bool {
		x := g.sessions[member]
		return x != nil && x.askedAfter(j.lockedAt)
	})
	return running
}

// inheritLongJobs gives the running jobs of earlier leaders their long locks, and ends those of jobs that no longer run.
func (s *Service) inheritLongJobs(name string, g *group, settings *Settings) {
	running := s.runningJobs(name, g) // also without the setting, so that old jobs are forgotten
	if settings.JobMs == 0 {
		return
	}
	byPartition := map[deliverystate.Key][]window.LongLock{}
	for member, j := range running {
		byPartition[j.key(name)] = append(byPartition[j.key(name)], j.lock(member))
	}
	for k, locks := range byPartition {
		// A job that was given back has several members with the same delivery. The latest one has the job.
		slices.SortFunc(locks, func(a, b window.LongLock) int { return cmp.Compare(b.LockedAt, a.LockedAt) })
		if epoch, _, leads := s.Led(k); leads {
			s.Resume(k, epoch) // all members may be at work, so that no fetch loads it
		}
	}
	for _, p := range s.partitionsOf(name) {
		p.mu.Lock()
		if p.err == nil && !p.resigned.Load() && p.window.InheritLongLocks(byPartition[p.key], &settings.Settings) {
			p.setTimer(s.Clock())
		}
		p.mu.Unlock()
	}
}

func (p *Partition) longLocks(s *Settings) []window.LongLock {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return nil
	}
	p.noteDelays(&s.Settings) // all members may be at work, so that none fetches
	return p.window.LongLocks(&s.Settings)
}

// busyMembers returns the members that have a long lock, or have not answered for a long job whose lock has ended.
func busyMembers(partitions []*Partition, s *Settings) map[string]bool {
	if s.JobMs == 0 {
		return nil
	}
	members := map[string]bool{}
	for _, p := range partitions {
		if p.resigned.Load() {
			continue
		}
		for _, l := range p.longLocks(s) {
			members[l.Member] = true
		}
		p.mu.Lock()
		for id := range p.unanswered {
			members[id] = true
		}
		p.mu.Unlock()
	}
	return members
}

// droppedAnswers returns those of the busy members that have asked for another job without an answer for their last one.
// Only a fetch after a pause shows that: Java goes on fetching during a job that has arrived just as a poll began.
func (s *Service) droppedAnswers(name string, g *group, busy map[string]bool) (members []string) {
	st := s.stripeOf(name)
	st.mu.Lock()
	defer st.mu.Unlock()
	for id := range busy {
		x := g.sessions[id]
		if x != nil && x.fetchesWhenFree && !x.fetchedAtOnce && x.askedAfter(max(x.servedAt, g.jobs[id].lockedAt)) {
			members = append(members, id)
		}
	}
	return members
}

// abandonLongJobs is called when a member will not answer for its long jobs. Their locks become ordinary ones.
func (s *Service) abandonLongJobs(m extensions.Member) {
	for _, p := range s.partitionsOf(m.Group) {
		p.mu.Lock()
		if p.err == nil && p.delays.settings.JobMs > 0 {
			delete(p.unanswered, m.ID)
			if p.window.ShortenLocks(m.ID) {
				p.setTimer(s.Clock())
			}
		}
		p.mu.Unlock()
	}
}
