package sharegroup

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Java, librdkafka and franz-go drop an answer if they know that its partition has another leader. So a leader drains the
// partitions of groups with options before a planned election: it delivers no more jobs, and waits for the answers. A restart
// causes two elections, one at the stop, and one when the preferred replica is in sync again.
//
// No stop can wait for hours. A long job instead outlasts the absence of its broker (origins.go). It would not outlast the
// return of another one, so the interim leader begins no long job during a restart. After a crash or a longer absence it does, and
// then keeps the partition while these jobs run.
//
// The controller elects no preferred replica in a topic that the interim leader keeps for any partition of any group. So these
// partitions begin their drain together, and none delivers a job until the last one is drained.
//
// Controllers of Apache Kafka move the partitions of a stopping broker only after its whole
// drain.

const (
	// MaxDrainMs is below the 30 s after which Kubernetes kills a pod by default.
	MaxDrainMs = 25_000
	// longJobAgeMs is the age from which an interim leader does not pause its deliveries for a long job.
	longJobAgeMs = MaxDrainMs
	// unawaitedAgeMs is the age at a stop from which a long job is unlikely to end within MaxDrainMs. Waiting for jobs
	// of hours would only delay each stop, until a container's engine kills the node.
	unawaitedAgeMs = 5 * 60_000
	// electionMs is how long a drained partition waits for the controller to elect its preferred replica.
	electionMs = 5000
	// restartMs is how long a broker that was stopped is expected to return.
	restartMs = 60_000
	// keptTopicsMs is how long a group's part of KeptTopics is valid. watchWorkers renews it.
	keptTopicsMs = 5000
	drainPoll    = 20 * time.Millisecond
)

// Drain is the state of a broker for planned elections.
type Drain struct {
	stopping atomic.Bool

	mu        sync.Mutex            // no other lock is taken while it is held, so that no queue can delay a heartbeat
	stoppedAt map[ids.NodeID]int64  // when the other brokers were last seen in a controlled shutdown, in ms
	kept      map[string]keptTopics // by group
}

type keptTopics struct {
	topics  []ids.TopicID
	blocked []ids.TopicID // those of the topics in which a partition cannot begin its drain yet
	long    []ids.TopicID // in which an election would repeat long jobs
	at      int64         // ms
}

// topicDrain is the state of all partitions of a topic that this broker leads, at the last watch of each group.
type topicDrain struct{ isKept, isBlocked bool }

func (d *Drain) stateOf(topic ids.TopicID, now int64) (state topicDrain) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range d.kept {
		if now-k.at <= keptTopicsMs && slices.Contains(k.topics, topic) {
			state.isKept = true
			state.isBlocked = state.isBlocked || slices.Contains(k.blocked, topic)
		}
	}
	return state
}

// BrokerStops records that a broker is in a controlled shutdown at a time of Options.Clock.
func (d *Drain) BrokerStops(id ids.NodeID, now int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stoppedAt == nil {
		d.stoppedAt = map[ids.NodeID]int64{}
	}
	d.stoppedAt[id] = now
}

// expectedUntil returns the time, in ms, until which a broker is expected to return from a restart, or 0.
func (d *Drain) expectedUntil(id ids.NodeID) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if at, ok := d.stoppedAt[id]; ok {
		return at + restartMs
	}
	return 0
}

// KeptTopics returns the value of extensions.HealthReport.KeptTopics. A slow broker would otherwise also lose the
// partitions of which it is the preferred replica.
func (d *Drain) KeptTopics(isSlow bool, now int64) (list []ids.TopicID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.kept, func(_ string, k keptTopics) bool { return now-k.at > keptTopicsMs })
	for _, k := range d.kept {
		list = append(list, k.topics...)
		if isSlow {
			list = append(list, k.long...)
		}
	}
	return list
}

// watch advances the partitions of a group that have an interim leader. It reports whether KeptTopics has changed.
func (d *Drain) watch(group string, partitions []*Partition, s *Settings, now int64) (changed bool) {
	var topics, blocked, long []ids.TopicID
	for _, p := range partitions {
		own := p.watchPreferred(s, now)
		if own.isKept && !slices.Contains(topics, p.key.TopicID) {
			topics = append(topics, p.key.TopicID)
		}
		if own.isBlocked && !slices.Contains(blocked, p.key.TopicID) {
			blocked = append(blocked, p.key.TopicID)
		}
		if s.JobMs > 0 && !p.resigned.Load() && !slices.Contains(long, p.key.TopicID) {
			p.mu.Lock()
			if p.runsOwnLongJobs() {
				long = append(long, p.key.TopicID)
			}
			p.mu.Unlock()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.kept == nil {
		d.kept = map[string]keptTopics{}
	}
	changed = len(topics) != len(d.kept[group].topics)
	d.kept[group] = keptTopics{topics, blocked, long, now}
	return changed
}

// interim is the state of a partition that this broker leads instead of its preferred replica. Times are in ms.
type interim struct {
	keeps         bool  // the controller must not elect the preferred replica yet
	drainsUntil   int64 // 0 until the preferred replica is in sync
	withheldUntil int64 // no job is delivered before this time
}

// newInterim returns the state for a partition that begins to load.
func newInterim(p *Partition, s *Settings) (x interim) {
	if p.service.Preferred == nil || !s.HasOptions() {
		return x
	}
	id, inSync := p.service.Preferred(p.key)
	x.keeps = id != ids.NoNode && !inSync
	switch expected := p.service.Drain.expectedUntil(id); {
	case inSync: // after a quick restart, the election is due already
		x.withheldUntil = min(expected, p.service.Clock()+electionMs)
	case s.JobMs > 0:
		x.withheldUntil = expected
	}
	return x
}

// advance applies the latest state of the preferred replica and of the jobs.
func (x *interim) advance(topic topicDrain, jobsRun bool, now int64) {
	switch {
	case topic.isBlocked:
		x.keeps, x.drainsUntil = true, 0
		return
	case !x.keeps && !topic.isKept:
		return
	case x.drainsUntil == 0:
		x.drainsUntil = now + MaxDrainMs
	}
	x.keeps = jobsRun && now < x.drainsUntil
	x.withheldUntil = now + electionMs
}

// watchPreferred returns this partition's part of the state of its topic.
func (p *Partition) watchPreferred(s *Settings, now int64) topicDrain {
	if p.service.Preferred == nil || !s.HasOptions() || p.resigned.Load() {
		return topicDrain{}
	}
	id, inSync := p.service.Preferred(p.key)
	if id == ids.NoNode {
		return topicDrain{}
	}
	topic := p.service.Drain.stateOf(p.key.TopicID, now)
	p.mu.Lock()
	defer p.mu.Unlock()
	jobsRun := len(p.awaitedMembers(now-longJobAgeMs)) > 0
	if s.JobMs > 0 && !inSync && now < p.interim.withheldUntil { // the stop may have ended after the load
		p.interim.withheldUntil = max(p.interim.withheldUntil, p.service.Drain.expectedUntil(id))
	}
	isBlocked := !inSync || p.runsOwnLongJobs()
	topic.isBlocked = topic.isBlocked || isBlocked
	p.interim.advance(topic, jobsRun, now)
	return topicDrain{isKept: p.interim.keeps, isBlocked: isBlocked}
}

// runsOwnLongJobs reports whether an election would repeat more long jobs than it saves. It repeats those that this leader has
// delivered, and may save the inherited ones. The caller holds p.mu.
func (p *Partition) runsOwnLongJobs() bool {
	if p.err != nil {
		return false
	}
	own, inherited := 0, 0
	for _, l := range p.window.LongLocks(&p.delays.settings) {
		if l.Inherited {
			inherited++
		} else if p.service.Clock()-l.LockedAt >= longJobAgeMs {
			own++
		}
	}
	return own > inherited
}

// withholds reports whether the partition delivers no job now. The caller holds p.mu.
func (p *Partition) withholds() bool {
	if p.claims.lost.exist() {
		return true
	}
	if p.service.Drain.stopping.Load() {
		return p.delays.settings.HasOptions()
	}
	return p.interim.withheldUntil != 0 && p.service.Clock() < p.interim.withheldUntil
}

// awaitedMembers returns the members with running jobs, without long jobs that began before a time, in ms.
// The caller holds p.mu.
func (p *Partition) awaitedMembers(since int64) []string {
	s := &p.delays.settings
	if p.err != nil || p.resigned.Load() || !s.HasOptions() {
		return nil
	}
	if s.JobMs <= 0 {
		since = math.MinInt64
	}
	return p.window.MembersSince(since, s)
}

// undrained returns the partitions with running jobs, and the others that are still storing an answer.
func (s *Service) undrained(stoppedAt int64) (running, storing []deliverystate.Key) {
	for _, p := range s.all() {
		p.mu.Lock()
		members := p.awaitedMembers(stoppedAt - unawaitedAgeMs)
		stores := p.writes > 0 && p.err == nil && !p.resigned.Load() && p.delays.settings.HasOptions()
		p.mu.Unlock()
		canAnswer := func(id string) bool { return s.hasSession(extensions.Member{Group: p.key.Group, ID: id}) }
		if slices.ContainsFunc(members, canAnswer) {
			running = append(running, p.key)
		} else if stores {
			storing = append(storing, p.key)
		}
	}
	return running, storing
}

// DrainForStop ends the deliveries for good, and waits for the running jobs. Before each pause it
// calls mayWait with the partitions that this broker must still lead. It returns those that remain.
func (s *Service) DrainForStop(ctx context.Context, mayWait func([]deliverystate.Key) bool) []deliverystate.Key {
	s.Drain.stopping.Store(true)
	stoppedAt := s.Clock()
	end := stoppedAt + MaxDrainMs
	defer s.handOverLongJobs()
	if running, _ := s.undrained(stoppedAt); len(running) == 0 {
		return nil
	}
	s.handOverLongJobs() // partitions with only inherited jobs move at once
	for {
		running, storing := s.undrained(stoppedAt)
		awaited := append(running, storing...)
		if len(awaited) == 0 || ctx.Err() != nil || s.Clock() >= end || !mayWait(awaited) {
			return awaited
		}
		time.Sleep(drainPoll)
	}
}
