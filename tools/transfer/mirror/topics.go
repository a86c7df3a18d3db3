package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// recordsPerRequest stays below the number of records that a controller writes for one request.
const recordsPerRequest = 5000

func (m *Mirror) readDestination(ctx context.Context) error {
	d, err := transfer.CheckDestination(ctx, m.Destination.Client)
	if err == nil {
		m.destination.Store(&d)
	}
	return err
}

func (p *pair) mustGrow() bool {
	return (p.role == copied || p.role == changing) && len(p.copy.Partitions) < len(p.source.Partitions)
}

func (s *survey) lacksPartitions() bool {
	return slices.ContainsFunc(s.sorted(), func(p *pair) bool { return p.role == missing || p.mustGrow() })
}

// addPartitions creates the topics and partitions that the destination lacks. A promotion creates no topic.
func (m *Mirror) addPartitions(ctx context.Context, s *survey) {
	results := m.grow(ctx, s)
	if m.step == "" && m.hasReportedLosses(s) {
		wanted := s.with(missing)
		for _, p := range s.with(unrelated) {
			if isFree, err := m.removeUnused(ctx, s, p); isFree {
				wanted = append(wanted, p)
			} else {
				results[p.name] = cmp.Or(err, logread.Permanent(p.problem()))
			}
		}
		maps.Copy(results, m.create(ctx, s, wanted, false))
	}
	for _, err := range results {
		if err == nil {
			m.surveySoon.raise()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusals = results
}

func (m *Mirror) grow(ctx context.Context, s *survey) map[string]error {
	results := map[string]error{}
	for _, p := range s.sorted() {
		if !p.mustGrow() || !m.isActive(p) {
			continue
		}
		t := kmsg.CreatePartitionsRequestTopic{Topic: p.name, Count: int32(len(p.source.Partitions))}
		extensions.MirrorTag.Set(&t.UnknownTags, p.copy.closedFor)
		answers, err := topic.GrowAll(ctx, m.Destination.Client, []kmsg.CreatePartitionsRequestTopic{t}, topic.How{Timeout: transfer.RequestTimeout})
		results[p.name] = cmp.Or(err, admin.ResultOf(answers, p.name))
		if errors.Is(results[p.name], kerr.InvalidPartitions) { // the survey is older than an earlier request
			results[p.name] = nil
		}
	}
	return results
}

// create makes closed copies, and returns a result for each.
func (m *Mirror) create(ctx context.Context, s *survey, pairs []*pair, validateOnly bool) map[string]error {
	results, settings := map[string]error{}, transfer.ReadSettings(ctx, m.Source.Client, namesOf(pairs))
	var specs []kmsg.CreateTopicsRequestTopic
	size := 0
	send := func() {
		answers, err := topic.CreateAll(ctx, m.Destination.Client, specs, topic.How{ValidateOnly: validateOnly, Timeout: transfer.RequestTimeout})
		for _, spec := range specs {
			results[spec.Topic] = cmp.Or(err, admin.ErrNoAnswer)
		}
		for _, a := range answers {
			results[a.Topic] = admin.NewError(a.ErrorCode, a.ErrorMessage)
			if a.ErrorCode == kerr.TopicAlreadyExists.Code { // another mirror, or an earlier request; the next survey shows which
				results[a.Topic] = nil
			}
		}
		specs, size = nil, 0
	}
	for _, p := range pairs {
		spec, err := m.specification(s, p, settings[p.name])
		if err != nil {
			results[p.name] = err
			continue
		}
		records := 1 + len(spec.Configs) + int(spec.NumPartitions)
		if size > 0 && size+records > recordsPerRequest || len(specs) == perRequest {
			send()
		}
		specs, size = append(specs, spec), size+records
	}
	if size > 0 {
		send()
	}
	return results
}

func (m *Mirror) specification(s *survey, p *pair, from transfer.Settings) (spec kmsg.CreateTopicsRequestTopic, _ error) {
	id, err := newCopyID(s.source.id, p.name, time.Now())
	if err = cmp.Or(from.Err, err); err != nil {
		return spec, fmt.Errorf("the source: %w", err)
	}
	settings := m.settingsOf(p.name, from)
	settings[closingKey] = s.originFor(p).String()
	spec = kmsg.CreateTopicsRequestTopic{Topic: p.name, NumPartitions: int32(len(p.source.Partitions)), ReplicationFactor: m.replicasOf(s, p)}
	if had := fewestReplicas(p.source); int(spec.ReplicationFactor) < had && m.Replicas == 0 {
		m.notice(fmt.Sprint("replicas ", had), "Topics with %d replicas get only %d, because the destination has no more brokers.", had, spec.ReplicationFactor)
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		spec.Configs = append(spec.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(settings[key])})
	}
	// Clients that have known another topic of this name ignore metadata with a lower leader epoch.
	var epoch int32
	for _, t := range []*siteTopic{p.source, p.copy} {
		for i := 0; t != nil && i < len(t.Partitions); i++ {
			epoch = max(epoch, t.Partitions[i].LeaderEpoch)
		}
	}
	extensions.RestoreTag.Set(&spec.UnknownTags, extensions.Identity{ID: id, Epoch: ids.LeaderEpoch(epoch) + catalog.RestoreEpochMargin})
	return spec, nil
}

// replicasOf also counts the brokers that are down, so that a new topic does not get too few replicas for good.
func (m *Mirror) replicasOf(s *survey, p *pair) int16 {
	brokers := max(len(s.destination.addresses), m.registered)
	return cmp.Or(m.Replicas, int16(min(brokers, fewestReplicas(p.source))))
}

// fewestReplicas returns the replication factor. A partition that is being reassigned has more replicas.
func fewestReplicas(t *siteTopic) int {
	replicas := math.MaxInt16
	for _, partition := range t.Partitions {
		replicas = min(replicas, len(partition.Replicas))
	}
	return replicas
}

func (m *Mirror) isUnused(ctx context.Context, t *siteTopic) (bool, error) {
	ends, err := listOffsets(ctx, m.Destination.Client, []*siteTopic{t}, logread.End)
	return err == nil && slices.Max(ends[*t.Topic]) == 0, err
}

// removeUnused deletes a topic that never had a record, as when a client or the schema registry has created it. It
// closes the topic first, so that no first record is deleted with it.
func (m *Mirror) removeUnused(ctx context.Context, s *survey, p *pair) (isFree bool, _ error) {
	cl, closed := m.Destination.Client, s.originFor(p).during(replacing).String()
	if p.copy.closedFor == "" {
		if isUnused, err := m.isUnused(ctx, p.copy); !isUnused {
			return false, err
		}
	}
	if err := changeKeys(ctx, cl, []keyChange{{p.name, p.copy.closedFor, closed}}); err != nil {
		return false, err
	}
	isUnused, err := m.isUnused(ctx, p.copy)
	if isUnused {
		err = deleteTopic(ctx, cl, p.copy)
	}
	if isUnused && err == nil {
		m.Notice(p.name + ": the destination's own topic never had a record, so a copy replaces it")
		return true, nil
	}
	return false, errors.Join(err, changeKeys(ctx, cl, []keyChange{{p.name, closed, ""}}))
}

func namesOf(pairs []*pair) (names []string) {
	for _, p := range pairs {
		names = append(names, p.name)
	}
	return names
}
