package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// ReportGroup is the destination's group in which a mirror says how far it is. Each topic has an offset in partition 0,
// with a report as its metadata. So the brokers refuse a late report, and delete the others with their topics. The
// reports of the other partitions have only Era and Epoch.
const ReportGroup = "gregor-mirror"

const (
	reportInterval = 5 * time.Second
	// A report must fit into offset.metadata.max.bytes, which is 4096 by default.
	maxProblemBytes, maxDiverged, maxBlocked = 400, 200, 3
	// reportsPerRequest keeps a commit below the size of the coordinator's batches.
	reportsPerRequest = 500
)

// report is stored as JSON, so its names must not change.
type report struct {
	batchReport
	Time       time.Time `json:"time"`
	CompleteAt time.Time `json:"completeAt,omitzero"` // the earliest of its partitions; zero during the first copy
	OffsetsAt  time.Time `json:"offsetsAt,omitzero"`
	NoGroups   bool      `json:"noGroups,omitempty"`
	Lag        int64     `json:"lag"`
	IsOrphaned bool      `json:"orphaned,omitempty"`
	Stopped    int       `json:"stopped,omitempty"` // partitions
	Diverged   []int32   `json:"diverged,omitempty"`
	IsDenied   bool      `json:"denied,omitempty"`
	// Blocked has the problems of a few topics without a copy, by name. Only the first topic's report has it.
	Blocked map[string]string `json:"blocked,omitempty"`

	Problem        string `json:"problem,omitempty"`
	OffsetsProblem string `json:"offsetsProblem,omitempty"`

	batches map[int32]ids.OffsetAndEpoch // progress.last of the partitions, in a report that was read
}

// batchReport is the part of a report that each partition has.
type batchReport struct {
	Era int64 `json:"era,omitempty"` // of the topic's origin
	// Epoch is the source's leader epoch of the batch before the committed offset, if that is known.
	Epoch *ids.LeaderEpoch `json:"epoch,omitempty"`
}

func (m *Mirror) runReports(ctx context.Context) {
	sent := offsets{}
	// The first report replaces that of an earlier process, so it waits until the partitions are compared.
	for pause := time.Second; sleep.For(ctx, pause); pause = reportInterval {
		s := m.state.Load()
		if s.copies == nil {
			continue
		}
		m.noticeError(ctx, "The report for 'gregor mirror status'", m.sendReports(ctx, s, sent))
		m.noticeState(ctx, s)
	}
}

// hasReport reports whether the topic is this mirror's to describe.
func (p *pair) hasReport(s *survey) bool {
	return p.copy != nil && p.origin.cluster == s.source.id && p.origin.step == ""
}

// sendReports updates `sent`. It leaves out the partitions that stand still.
func (m *Mirror) sendReports(ctx context.Context, s *state, sent offsets) (first error) {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	list, now, blocked := offsets{}, time.Now(), m.blockedTopics(s)
	for _, p := range s.sorted() {
		t := s.copies[p.name]
		isResumed := t != nil || p.role == outdated || p.role == orphaned // otherwise the last report is still needed
		if p.role == fromRegistry {
			isResumed = m.Registry != nil
		}
		if !p.hasReport(s.survey) || !isResumed {
			continue
		}
		r := m.reportOf(s, p, now)
		r.Blocked, blocked = blocked, nil
		if err := addReports(list, p, cmp.Or(t, &topicCopy{}), r); err != nil {
			return err
		}
	}
	maps.DeleteFunc(sent, func(tp ids.TopicPartition, o offset) bool { return list[tp] != o })
	maps.DeleteFunc(list, func(tp ids.TopicPartition, o offset) bool { return sent[tp] == o })
	for some := range slices.Chunk(slices.Collect(maps.Keys(list)), reportsPerRequest) {
		part := offsets{}
		for _, tp := range some {
			part[tp] = list[tp]
		}
		switch err := commit(ctx, m.Destination.Client, reader{name: ReportGroup}, part, s.destination.topics); {
		case err == nil:
			maps.Copy(sent, part)
		case errors.Is(err, kerr.PolicyViolation): // a topic has just been promoted
			m.surveySoon.raise()
		default:
			first = cmp.Or(first, err)
		}
	}
	return first
}

func (m *Mirror) blockedTopics(s *state) map[string]string {
	blocked := map[string]string{}
	for _, p := range s.with(missing, unrelated, foreign, unreadable) {
		err := m.problemOf(p)
		isPassing := err == nil || kerr.IsRetriable(err) || p.role == unrelated && time.Since(m.started) < problemAfter
		if !isPassing && len(blocked) < maxBlocked {
			blocked[p.name] = shortText(err)
		}
	}
	return blocked
}

// addReports adds an offset for partition 0, and for each other one whose last batch is known.
func addReports(list offsets, p *pair, t *topicCopy, r report) error {
	for i := range max(len(t.partitions), 1) {
		var at progress
		if i < len(t.partitions) {
			at = t.partitions[i].read()
		}
		end := at.copied
		r.batchReport = batchReport{Era: p.origin.era}
		if at.last.Offset > 0 {
			end, r.Epoch = int64(at.last.Offset), &at.last.Epoch
		}
		var value any = r.batchReport
		if i == 0 {
			value = r
		} else if r.Epoch == nil {
			continue
		}
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		list[ids.TopicPartition{Topic: p.name, Partition: int32(i)}] = offset{at: end, metadata: string(text)}
	}
	return nil
}

func (m *Mirror) reportOf(s *state, p *pair, now time.Time) report {
	r := report{Time: now.UTC(), IsOrphaned: p.role == orphaned, NoGroups: m.NoGroups}
	problem, t := m.problemOf(p), cmp.Or(s.copies[p.name], &topicCopy{})
	var stop error
	for i, shared := range t.partitions {
		at := shared.read()
		r.Lag += max(at.sourceEnd-at.copied, 0)
		if i == 0 || at.completeAt.Before(r.CompleteAt) {
			r.CompleteAt = at.completeAt.UTC()
		}
		if at.err == errDiverged && len(r.Diverged) < maxDiverged {
			r.Diverged = append(r.Diverged, int32(i))
		}
		if err := at.problem(now); isStop(err) {
			r.Stopped++
			stop = cmp.Or(stop, fmt.Errorf("partition %d: %w", i, err))
		} else if err != nil {
			problem = cmp.Or(problem, fmt.Errorf("partition %d: %w", i, err))
		}
	}
	if p.role == outdated {
		r.Stopped, stop = len(p.copy.Partitions), nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.role == fromRegistry {
		r.CompleteAt, problem = m.schemas.time.UTC(), m.schemas.err
	}
	r.IsDenied = isDenied(problem)
	r.Problem, r.OffsetsAt = shortText(cmp.Or(stop, problem)), m.offsets.time.UTC()
	if now.Sub(s.time) > problemAfter+surveyInterval {
		r.Problem = cmp.Or(r.Problem, shortText(m.surveyErr))
	}
	if now.Sub(m.offsets.time) > problemAfter {
		r.OffsetsProblem = shortText(m.offsets.err)
	}
	return r
}

func shortText(err error) string {
	if err == nil {
		return ""
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	return strings.ToValidUTF8(text[:min(len(text), maxProblemBytes)], "")
}

// noticeState logs each topic whose state or problem has changed.
func (m *Mirror) noticeState(ctx context.Context, s *state) {
	if s.isOver() {
		m.notice("over", "The destination's topics are open, so nothing is copied. Stop this mirror, or check that --source names the right cluster.")
		return
	}
	m.notice("over", "")
	if len(s.pairs) == 0 {
		m.notice("none", "The source has none of the chosen topics yet, or the user may not describe them.")
	}
	now := time.Now()
	for _, p := range s.sorted() {
		switch r := m.reportOf(s, p, now); {
		case r.Problem != "":
			m.notice("topic "+p.name, "%s: %s", p.name, r.Problem)
		case !r.CompleteAt.IsZero():
			m.notice("topic "+p.name, "%s: follows the source", p.name)
		case p.role == copied:
			m.notice("topic "+p.name, "%s: makes the first copy", p.name)
		}
	}
	m.mu.Lock()
	progress := m.offsets
	m.mu.Unlock()
	if progress.err == nil || now.Sub(cmp.Or(progress.time, m.started)) > problemAfter {
		m.noticeError(ctx, "Offsets of groups", progress.err)
	}
}

// reports has the offsets of ReportGroup.
type reports offsets

func readReports(ctx context.Context, cl *kgo.Client) (found reports, failure error) {
	if _, err := admin.Coordinator(ctx, cl, ReportGroup); err != nil {
		return nil, err
	}
	transfer.ReadGroups(ctx, cl, []string{ReportGroup}, false, func(_ string, list []transfer.PartitionOffset, err error) {
		found = make(reports, len(list))
		for _, o := range list {
			found[ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = offset{at: o.Offset.Offset, metadata: o.Metadata}
		}
		if !errors.Is(err, kerr.GroupIDNotFound) {
			failure = err
		}
	})
	return found, failure
}

// of returns the report of a copy, which is empty if there is none from its present era.
func (all reports) of(p *pair) (first report) {
	batches := map[int32]ids.OffsetAndEpoch{}
	for i := range int32(len(p.copy.Partitions)) {
		var r report
		o := all[ids.TopicPartition{Topic: p.name, Partition: i}]
		if json.Unmarshal([]byte(o.metadata), &r) != nil || r.Era != p.origin.era {
			continue
		}
		if i == 0 {
			first = r
		}
		if r.Epoch != nil {
			batches[i] = ids.OffsetAndEpoch{Offset: ids.Offset(o.at), Epoch: *r.Epoch}
		}
	}
	first.batches = batches
	return first
}
