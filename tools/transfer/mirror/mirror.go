package mirror

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// ClientID is the client id of a mirror in both clusters, for their quotas.
const ClientID = "gregor-mirror"

const (
	surveyInterval, leastSurveyInterval = 5 * time.Second, 250 * time.Millisecond
	upkeepInterval                      = 10 * time.Second
	upkeepProblemAfter                  = 3 * upkeepInterval // several attempts must have failed
	idleFetchWait                       = 500 * time.Millisecond
	// startWait is the time for which a command waits for an answer of the clusters before it begins.
	startWait = 15 * time.Second
)

// Options say what is copied.
type Options struct {
	Source, Destination Cluster
	Topics              Selection
	Replicas            int16             // of a new topic; 0 = as on the source
	Settings            map[string]string // of every copy, instead of the source's
	NoGroups            bool
	Registry            *schema.Registry // of the source, for one that shows no topic _schemas; nil = none
	Login               string           // of the destination's client, as in transfer.AccessOptions
	// NoAccess leaves out ACLs, quotas and users. RemoveAccess also removes those that no mirror has created.
	NoAccess, RemoveAccess bool
	// Notice gets a line for the log. Several goroutines call it.
	Notice func(line string)
}

// Mirror copies from one cluster to another.
type Mirror struct {
	Options
	destination   atomic.Pointer[transfer.Destination]
	registered    int    // the destination's brokers at the start, also those that were down
	step          string // the step in the origins of its copies; "" unless the mirror belongs to a promotion
	fetchWait     time.Duration
	started       time.Time
	knownSchemas  knownSchemas
	accessHistory *transfer.AccessHistory

	surveySoon, upkeepSoon signal
	state                  atomic.Pointer[state]
	copiedBytes            atomic.Int64

	mu         sync.Mutex // guards the rest
	surveyErr  error
	offsets    offsetsProgress
	schemas    schemasProgress
	refusals   map[string]error  // of the destination, for the topics that it lacks or that must grow
	promoted   map[string]report // the results of the moveWatcher
	movedNames map[string]bool
	// uncopied contains the topics that the last stored report names as having no copy. Rounds do not wait for them.
	uncopied map[string]bool
	// upkeepErr says why settings or access are not copied, and upkeepAt is the last time at which they were.
	upkeepErr error
	upkeepAt  time.Time
	noticed   map[string]string // the last line about each subject
}

// state is the last survey, with the progress of its copies. Only the partitions in it change.
type state struct {
	*survey
	copies map[string]*topicCopy
}

type topicCopy struct {
	id         [16]byte
	era        int64        // of its origin
	created    int64        // as in route
	partitions []*partition // that both clusters have
	isActive   bool         // this process copies its records
	// skipped and skippedAt describe the gaps that earlier processes have reported.
	skipped   int64
	skippedAt time.Time
}

// signal wakes a goroutine that also works at intervals.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// await returns false if the context has ended. A nil signal is never raised.
func (s signal) await(ctx context.Context, longest time.Duration) bool {
	timer := time.NewTimer(longest)
	defer timer.Stop()
	select {
	case <-s:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// New checks both clusters, and changes nothing.
func New(ctx context.Context, o Options) (*Mirror, error) {
	m := &Mirror{Options: o, fetchWait: idleFetchWait, started: time.Now(), surveySoon: make(signal, 1), upkeepSoon: make(signal, 1),
		refusals: map[string]error{}, noticed: map[string]string{}, movedNames: map[string]bool{},
		accessHistory: transfer.NewAccessHistory(o.Destination.Client)}
	err := logread.Retry(ctx, startWait, func() error {
		if err := m.readDestination(ctx); err != nil {
			return err
		}
		cluster, err := admin.DescribeCluster(ctx, o.Destination.Client, admin.AllBrokers)
		if err == nil {
			m.registered = len(cluster.Brokers)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("the destination: %w", err)
	}
	m.leaveOutAuditTopics(ctx)
	s, err := m.awaitSurvey(ctx)
	if err != nil {
		return nil, err
	}
	m.state.Store(&state{survey: s})
	m.noticeIdlePatterns(ctx)
	return m, s.checkNames(o.Topics)
}

// leaveOutAuditTopics warns if that also leaves out an ordinary topic of the source.
func (m *Mirror) leaveOutAuditTopics(ctx context.Context) {
	ofSource, name := auditTopicOf(ctx, m.Source.Client), auditTopicOf(ctx, m.Destination.Client)
	wasChosen := name != "" && name != ofSource && m.Topics.Has(name)
	m.Topics.auditTopics = []string{ofSource, name}
	if !wasChosen || m.Topics.Has(name) {
		return
	}
	if found, err := listSite(ctx, m.Source.Client, Selection{Names: []string{name}}); err == nil && len(found.topics) > 0 {
		m.Notice("The source's topic " + name + " is not copied, because the destination writes its audit log there. " +
			"To copy it, change the destination's gregor.audit.log.topic, and delete its own topic of that name.")
	}
}

// noticeIdlePatterns warns of a pattern that matches nothing, which usually is a shell's pattern.
func (m *Mirror) noticeIdlePatterns(ctx context.Context) {
	if m.Topics.Match == nil && m.Topics.Exclude == nil {
		return
	}
	all, err := listSite(ctx, m.Source.Client, Selection{hasReserved: true})
	if err != nil { // the mirror works without this advice
		return
	}
	for i, pattern := range []*regexp.Regexp{m.Topics.Match, m.Topics.Exclude} {
		if pattern != nil && !slices.ContainsFunc(all.names(), pattern.MatchString) {
			m.Notice([]string{"--match", "--exclude"}[i] + " matches no topic of the source. It is a regular expression for whole names, such as 'test-.*|tmp'.")
		}
	}
}

func (m *Mirror) awaitSurvey(ctx context.Context) (s *survey, err error) {
	err = logread.Retry(ctx, startWait, func() (err error) {
		s, err = m.takeSurvey(ctx)
		return err
	})
	return s, err
}

// Run copies until the context ends. Each kind of work has its own goroutine, so that a controller or a coordinator that
// hangs does not stop the records.
func (m *Mirror) Run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { m.runUpkeep(ctx) })
	work.Go(func() { m.runRounds(ctx) })
	work.Go(func() { m.runReports(ctx) })
	work.Go(func() { m.runSchemas(ctx) })
	work.Go(func() { m.runMoveWatcher(ctx) })
	m.runLanes(ctx)
	work.Wait()
}

// CopiedBytes returns the size of the batches that this process has written.
func (m *Mirror) CopiedBytes() int64 { return m.copiedBytes.Load() }

// runLanes keeps the lanes in line with the leaders of both clusters. If a survey fails, the lanes keep their partitions.
func (m *Mirror) runLanes(ctx context.Context) {
	ls := lanes{running: map[laneKey]runningLane{}}
	defer ls.ended.Wait()
	ls.ended.Go(func() { m.runKeyComparisons(ctx) })
	for {
		next, err := m.readState(ctx)
		m.mu.Lock()
		m.surveyErr = err
		m.mu.Unlock()
		if err == nil {
			m.state.Store(next)
			ls.assign(ctx, planRoutes(next.survey, next.copies), m.newLane)
		}
		if err != nil || len(next.with(unreadable)) > 0 && m.step != "" {
			m.surveySoon.raise()
		} else if next.lacksPartitions() {
			m.upkeepSoon.raise()
		}
		if !sleep.For(ctx, leastSurveyInterval) || !m.surveySoon.await(ctx, surveyInterval-leastSurveyInterval) {
			return
		}
	}
}

func (m *Mirror) readState(ctx context.Context) (*state, error) {
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	last := m.state.Load()
	s, err := m.takeSurvey(ctx)
	if err != nil {
		return nil, err
	}
	if s.source.id != last.source.id || s.destination.id != last.destination.id { // as when a name in the DNS was switched
		return nil, fmt.Errorf("the addresses now lead to the clusters %s and %s; restart the mirror if that is right", s.source.id, s.destination.id)
	}
	next := &state{s, map[string]*topicCopy{}}
	var unknown []*pair
	for _, p := range s.pairs {
		known := last.copies[p.name]
		switch {
		case p.copy == nil:
		case known != nil && known.isSame(p):
			next.copies[p.name] = known.updated(p, m.isActive(p))
		case m.isActive(p):
			unknown = append(unknown, p)
		}
	}
	if len(unknown) == 0 {
		return next, nil
	}
	reports, err := readReports(ctx, m.Destination.Client)
	if err != nil { // the other topics need their new leaders
		m.notice("reports", "New topics wait, because the destination's group %s cannot be read: %v", ReportGroup, err)
		m.surveySoon.raise()
		return next, nil
	}
	for _, p := range unknown {
		r := reports.of(p)
		next.copies[p.name] = resume(s, p, r)
		m.resumeOffsets(r)
	}
	return next, nil
}

func (m *Mirror) isActive(p *pair) bool {
	return (p.role == copied || p.role == changing) && p.origin.step == m.step
}

// resume starts the progress of a copy from its last report, which has facts that the logs do not show.
func resume(s *survey, p *pair, last report) *topicCopy {
	t := (&topicCopy{id: p.copy.TopicID, era: p.origin.era}).updated(p, true)
	created, isNew := beganAsCopy(t.id, s.source.id, p.name)
	if isNew && p.origin.era == 0 {
		t.created = created.Unix()
	}
	keys := keysMatch
	if t.created > 0 && last.CompleteAt.IsZero() && p.source.tombstoneLife.MayEndWithin(time.Since(created)) {
		keys = keysSuspect // an earlier process may have passed the gaps
	}
	t.skipped, t.skippedAt = last.Skipped, last.SkippedAt
	for i, shared := range t.partitions {
		shared.completeAt, shared.completeEpoch = last.CompleteAt, unconfirmed
		shared.keys, shared.last = keys, last.batches[int32(i)]
		shared.replicasMayDiffer = last.Stopped > 0 // the report does not store the cause
		if slices.Contains(last.Diverged, int32(i)) {
			shared.err = errDiverged
		}
	}
	return t
}

// unconfirmed is below every leader epoch, so no round relies on the clock of an earlier process.
const unconfirmed = -2

// isSame reports whether the progress still belongs to the pair. The era reveals a topic that was open between two surveys.
func (t *topicCopy) isSame(p *pair) bool {
	return t.id == p.copy.TopicID && p.role != promoted && (p.role == unreadable || t.era == p.origin.era)
}

// partition returns nil unless this process copies the partition.
func (s *state) partition(tp ids.TopicPartition) *partition {
	t := s.copies[tp.Topic]
	if t == nil || !t.isActive || tp.Partition < 0 || int(tp.Partition) >= len(t.partitions) {
		return nil
	}
	return t.partitions[tp.Partition]
}

func (t *topicCopy) updated(p *pair, isActive bool) *topicCopy {
	next := *t
	next.isActive = isActive
	if !isActive {
		return &next
	}
	count := min(len(p.source.Partitions), len(p.copy.Partitions))
	next.partitions = slices.Clip(t.partitions[:min(count, len(t.partitions))])
	for len(next.partitions) < count {
		next.partitions = append(next.partitions, &partition{})
	}
	return &next
}

// notice logs a line unless it is the last one about its subject. An empty format forgets the subject.
func (m *Mirror) notice(subject, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	m.mu.Lock()
	isNew := m.noticed[subject] != line
	m.noticed[subject] = line
	if line == "" {
		delete(m.noticed, subject)
	}
	m.mu.Unlock()
	if isNew && line != "" {
		m.Notice(line)
	}
}

// noticeError is notice for the result of work that is repeated.
func (m *Mirror) noticeError(ctx context.Context, subject string, err error) {
	switch {
	case ctx.Err() != nil:
	case err == nil:
		m.notice(subject, "")
	default:
		m.notice(subject, "%s: %v", subject, err)
	}
}
