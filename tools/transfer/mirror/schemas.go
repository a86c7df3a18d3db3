package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// schemasTimeout leaves time for thousands of subjects in a registry that limits the rate of requests.
const schemasTimeout = 10 * time.Minute

// schemasProgress says how far the copy of a registry is.
type schemasProgress struct {
	time time.Time // up to which the copy has all schemas
	err  error
}

// knownSchemas has the records of the destination's _schemas up to an offset. Only one goroutine uses it.
type knownSchemas struct {
	*subjects.State
	topic [16]byte
	end   int64
}

func (o origin) isRegistry() bool { return o.topic == schema.TopicID.String() }

// registryPair returns the destination's _schemas, with a topic that stands for the registry as its source. It returns nil
// unless the schemas come from a registry. A source's own topic is better: it has every change, in order.
func (m *Mirror) registryPair(s *survey) *pair {
	name := ids.SchemasTopic
	if m.Registry == nil || !m.Topics.Has(name) || s.source.topics[name] != nil {
		return nil
	}
	partitions := []kmsg.MetadataResponseTopicPartition{{Replicas: make([]int32, schema.TopicReplicas)}}
	source := &siteTopic{MetadataResponseTopic: &kmsg.MetadataResponseTopic{Topic: &name, TopicID: schema.TopicID, Partitions: partitions}}
	p := &pair{name: name, source: source, copy: s.destination.topics[name]}
	if p.copy != nil {
		p.origin, _ = parseOrigin(p.copy.closedFor)
	}
	p.role = s.roleOf(p)
	if p.origin.cluster != "" && p.origin.step != replacing && !p.origin.isRegistry() {
		p.role = foreign
	}
	return p
}

func (m *Mirror) runSchemas(ctx context.Context) {
	for pause := time.Duration(0); m.Registry != nil && sleep.For(ctx, pause); {
		s, began := m.state.Load().survey, time.Now()
		p := m.registryPair(s)
		pause = upkeepInterval
		if p == nil || p.role == promoted || p.role == changing || s.isOver {
			continue
		}
		err := errors.New("the registry is not copied, because the source has lost all copied topics")
		if !s.isSourceLost() {
			err = m.followRegistry(ctx, s, p)
		}
		if errors.Is(err, errNotCreated) {
			pause = time.Second
			m.surveySoon.raise()
			continue
		}
		m.setSchemas(began, err)
		m.noticeError(ctx, "Schemas", err)
	}
}

func (m *Mirror) setSchemas(complete time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.schemas.err = err
	if err == nil {
		m.schemas.time = complete
	}
}

// followRegistry returns errNotCreated if it has just created the copy, which the next survey shows.
func (m *Mirror) followRegistry(ctx context.Context, s *survey, p *pair) error {
	ctx, cancel := context.WithTimeout(ctx, schemasTimeout)
	defer cancel()
	switch p.role {
	case copied:
		return m.appendSchemas(ctx, p)
	case missing, unrelated:
		return m.createSchemas(ctx, s, p)
	}
	return p.problem()
}

// createSchemas also creates the copy of a registry that fails, so that the mirror can report on it. It waits while the
// registry is empty, because the source may show its own topic with the first schema.
func (m *Mirror) createSchemas(ctx context.Context, s *survey, p *pair) error {
	if changes, err := schema.ChangesFrom(ctx, m.Registry, subjects.NewState()); err == nil && len(changes) == 0 {
		return nil
	}
	now, err := takeSurvey(ctx, m.Source, m.Destination, Selection{Names: []string{p.name}})
	if err != nil {
		return err
	}
	if later := m.registryPair(now); later == nil || later.role != p.role {
		return errNotCreated
	}
	if p.role == unrelated {
		if isFree, err := m.removeUnused(ctx, s, p); !isFree {
			return cmp.Or(err, p.problem())
		}
	}
	spec, err := m.specification(s, p, transfer.Settings{Own: schema.TopicSettings()})
	if err == nil {
		_, err = topic.Create(ctx, m.Destination.Client, spec, topic.How{Timeout: transfer.RequestTimeout})
	}
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) { // another mirror; the next survey shows it
		return errNotCreated
	}
	return err
}

// appendSchemas writes exactly at the end that it has read. If another mirror was faster, the leader refuses that.
func (m *Mirror) appendSchemas(ctx context.Context, p *pair) error {
	k := &m.knownSchemas
	ends, err := listOffsets(ctx, m.Destination.Client, []*siteTopic{p.copy}, logread.End)
	if err != nil {
		return fmt.Errorf("the destination: %w", err)
	}
	if end := ends[p.name][0]; k.State == nil || k.topic != p.copy.TopicID || k.end != end {
		state, err := readSchemas(ctx, m.Destination, p.copy, end)
		if err != nil {
			return fmt.Errorf("the destination: %w", err)
		}
		*k = knownSchemas{state, p.copy.TopicID, end}
	}
	changes, unread := schema.ChangesFrom(ctx, m.Registry, k.State)
	batches, err := subjects.Batches(changes, ids.Offset(k.end), time.Now().UnixMilli())
	w := &transfer.Writer{Leaders: p.copy.leaders(m.Destination.Client), Waits: &transfer.Waits{Full: changeWait}, ClosedFor: p.copy.closedFor}
	w.Next = k.end
	for _, v := range batches {
		if err := w.Add(ctx, v); err != nil { // it sends each batch at once
			return fmt.Errorf("the destination: %w", err)
		}
		if err := k.ApplyBatch(v, func(ids.Offset, error) {}); err != nil {
			return err
		}
		k.end = w.Next
	}
	return cmp.Or(err, unread)
}

// planSchemas returns no row if no registry is copied.
func (m *Mirror) planSchemas(ctx context.Context, s *survey) ([]Planned, error) {
	p := m.registryPair(s)
	if p == nil {
		if s.source.topics[ids.SchemasTopic] == nil && m.Topics.Has(ids.SchemasTopic) {
			m.Notice("The source shows no topic " + ids.SchemasTopic + ", so no schemas are copied. --source-registry names a registry.")
		}
		return nil, nil
	}
	_, err := schema.ChangesFrom(ctx, m.Registry, subjects.NewState())
	row, problem := m.planTopic(ctx, s, p)
	if problem = cmp.Or(problem, err); problem != nil {
		row.Action, row.Problem = "none", problem.Error()
		return []Planned{row}, fmt.Errorf("topic %s: %w", p.name, problem)
	}
	m.Notice("The schemas come from the registry " + m.Registry.Address + ".")
	return []Planned{row}, nil
}

// checkSchemas reads the whole registry before the switch begins, so that its last round needs few requests.
func (m *Mirror) checkSchemas(ctx context.Context, s *survey) error {
	p := m.registryPair(s)
	if p == nil && len(s.with(fromRegistry)) > 0 {
		return errors.New("it is the copy of a registry, which may have newer schemas; add --source-registry")
	}
	if p == nil || p.role == promoted {
		return nil
	}
	changes, err := schema.ChangesFrom(ctx, m.Registry, subjects.NewState())
	if err != nil || p.role == copied || p.role == changing || len(changes) == 0 {
		return err
	}
	return cmp.Or(p.problem(), errors.New("the registry has no copy; let 'gregor mirror run' copy it, or add --exclude"))
}

// finishSchemas copies the last schemas during a switch.
func (m *Mirror) finishSchemas(ctx context.Context) error {
	p := m.registryPair(m.state.Load().survey)
	if p == nil {
		return nil
	}
	if !m.isActive(p) {
		return fmt.Errorf("topic %s: %w", p.name, cmp.Or(p.problem(), errNotCreated))
	}
	return m.appendSchemas(ctx, p)
}
