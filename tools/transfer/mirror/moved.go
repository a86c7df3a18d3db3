package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// A large cluster moves in stages. A topic that is promoted while other topics remain copies has moved. Its switch stores the log
// ends in ReportGroup, and the mirror reports the records that a forgotten producer writes to the old topic after these ends.

const (
	// storeEndsAfter is the time for which a mirror waits for a switch to store the ends. After that, the mirror stores the ends
	// that it has seen first, because the switch was interrupted.
	storeEndsAfter = 30 * time.Second
	// storeEndsInterval keeps the stored ends from expiring.
	storeEndsInterval = time.Hour
)

// isMoved tells a moved topic from the former source of a failover, which is open too, but needs a demotion.
func (s *survey) isMoved(p *pair, last report) bool {
	if p.wasMoved || p.role != promoted {
		return p.wasMoved
	}
	if from, isCopy := parseOrigin(p.source.closedFor); isCopy { // a switch has fenced the source, or the user has swapped the clusters
		return from.era != 0 && !s.isOver
	}
	_, wasCopy := beganAsCopy(p.copy.TopicID, s.source.id, p.name)
	return wasCopy || last.MovedFrom != ""
}

// switchPoint is the end of an old topic at its switch.
type switchPoint struct {
	origin  origin
	ends    map[int32]int64
	storeAt time.Time // when the ends must be committed again
}

// laterOffsets counts the offsets that the old topic has got since its switch, and has not deleted.
func (at *switchPoint) laterOffsets(now origin, starts, ends []int64) (count int64) {
	for i, end := range ends {
		from := at.ends[int32(i)]
		if !at.origin.isSameTopic(now) || end < from { // a producer has created the deleted topic again
			from = 0
		}
		count += max(end-max(from, starts[i]), 0)
	}
	return count
}

// moveWatcher watches the old topics of the moved ones. Only one goroutine may use it.
type moveWatcher struct {
	*Mirror
	points map[string]*switchPoint
}

func (m *Mirror) runMoveWatcher(ctx context.Context) {
	w := &moveWatcher{m, map[string]*switchPoint{}}
	for pause := time.Second; sleep.For(ctx, pause); pause = reportInterval {
		m.noticeError(ctx, "Topics that have moved", w.watch(ctx, m.state.Load().survey))
	}
}

func (w *moveWatcher) watch(ctx context.Context, s *survey) error {
	ctx, cancel := context.WithTimeout(ctx, 2*startWait) // time remains to report a source that hangs
	defer cancel()
	maps.DeleteFunc(w.points, func(name string, _ *switchPoint) bool { return s.pairs[name] == nil || s.pairs[name].role != promoted })
	open, results := s.openPairs(), map[string]report{}
	if len(open) == 0 {
		w.setPromoted(results)
		return nil
	}
	stored, err := readReports(ctx, w.Destination.Client)
	if err != nil {
		return fmt.Errorf("the destination: %w", err)
	}
	var moved []*pair
	for _, p := range open {
		last := stored.of(p)
		from, _ := parseOrigin(last.MovedFrom)
		isWatched := from.cluster == s.source.id // the old topic may be deleted or unreadable
		if p.role == promoted {
			isWatched = s.isMoved(p, last)
			results[p.name] = report{}
		}
		if isWatched {
			moved = append(moved, p)
			results[p.name] = last
		}
	}
	oldTopics := readOldTopics(ctx, w.Source.Client, moved)
	list, now := offsets{}, time.Now()
	var renewed []*switchPoint
	for _, p := range moved {
		last, old := results[p.name], oldTopics[p.name]
		r := report{Time: now.UTC(), MovedFrom: last.MovedFrom}
		var at *switchPoint
		switch {
		case old.err != nil:
			r = reportOfUnchecked(s, p, last, old.err, now)
		case p.source != nil:
			at = w.pointOf(s, p, last, old.ends)
			r.MovedFrom = at.origin.String()
			if p.source.closedFor == "" {
				r.Lag = at.laterOffsets(s.originFor(p), old.starts, old.ends)
			}
		}
		results[p.name] = r
		if at != nil && !now.Before(at.storeAt) {
			renewed = append(renewed, at)
			list.addMoved(p, r, at.ends)
		} else if last.MovedFrom != "" {
			list.addMoved(p, r, map[int32]int64{0: last.movedEnds[0]})
		}
	}
	w.setPromoted(results)
	if s.isOver && len(stored.byTopic().moved(now)) == 0 { // all topics have switched at once
		return nil
	}
	if err := commitReports(ctx, w.Destination.Client, list, s.destination.topics); err != nil {
		return err
	}
	for _, at := range renewed {
		at.storeAt = now.Add(storeEndsInterval)
	}
	return nil
}

// reportOfUnchecked keeps the last count of later offsets, because a failed read does not show that the records are gone.
func reportOfUnchecked(s *survey, p *pair, last report, cause error, now time.Time) report {
	r := report{Time: now.UTC(), MovedFrom: last.MovedFrom, Lag: last.Lag, Problem: shortText(cause)}
	if last.MovedFrom == "" { // the last report is from the topic's time as a copy
		r.MovedFrom, r.Lag = s.originFor(p).String(), 0
		return r
	}
	isBrief := last.Problem == "" && now.Sub(last.Time) < problemAfter
	if isBrief {
		return last
	}
	return r
}

func (w *moveWatcher) pointOf(s *survey, p *pair, last report, presentEnds []int64) *switchPoint {
	at := w.points[p.name]
	if at == nil {
		at = &switchPoint{s.originFor(p), byPartition(presentEnds), time.Now().Add(storeEndsAfter)}
		w.points[p.name] = at
	}
	if from, isStored := parseOrigin(last.MovedFrom); isStored {
		at.origin = from
		maps.Copy(at.ends, last.movedEnds)
	}
	return at
}

func (m *Mirror) setPromoted(reports map[string]report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.promoted = reports
}

func byPartition(ends []int64) map[int32]int64 {
	numbered := make(map[int32]int64, len(ends))
	for i, end := range ends {
		numbered[int32(i)] = end
	}
	return numbered
}

// addMoved adds the offsets that store the report and the ends of a moved topic.
func (list offsets) addMoved(p *pair, r report, ends map[int32]int64) {
	first, other := encodeReport(r), encodeReport(map[string]string{"movedFrom": r.MovedFrom})
	for partition, end := range ends {
		o := offset{at: end, metadata: other}
		if partition == 0 {
			o.metadata = first
		}
		if int(partition) < len(p.copy.Partitions) {
			list[ids.TopicPartition{Topic: p.name, Partition: partition}] = o
		}
	}
}

// recordSwitch replaces the reports of promoted topics by their ends. A switch of all copies at once deletes the reports.
// It ignores errors: reports expire, and a mirror stores missing ends.
func recordSwitch(ctx context.Context, cl *kgo.Client, pairs []*pair, ends map[string][]int64) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	s, err := readSite(ctx, cl, Selection{hasReserved: true})
	if err != nil {
		return
	}
	stored, err := readReports(ctx, cl)
	if err != nil {
		return
	}
	if len(s.closedCopies()) == 0 && len(stored.byTopic().moved(time.Now())) == 0 {
		_, _ = kadm.NewClient(cl).DeleteGroup(ctx, ReportGroup)
		return
	}
	list := offsets{}
	for _, p := range pairs {
		if t := s.topics[p.name]; t != nil && t.closedFor == "" {
			list.addMoved(p, report{Time: time.Now().UTC(), MovedFrom: p.origin.during("").String()}, byPartition(ends[p.name]))
		}
	}
	_ = commitReports(ctx, cl, list, s.topics)
}

// readMoved returns the topics and groups that have moved, also those that this mirror does not copy. It also returns the
// destination's topics that are not excluded.
func (m *Mirror) readMoved(ctx context.Context) (moved transfer.Moved, _ *site, _ error) {
	all := Selection{auditTopics: m.Topics.auditTopics}
	if m.RemoveAccess { // the operator of a standby excludes its open topics
		all.Exclude = m.Topics.Exclude
	}
	destination, err := readSite(ctx, m.Destination.Client, all)
	if err != nil {
		return moved, nil, fmt.Errorf("the destination: %w", err)
	}
	open := destination.openTopics()
	moved.Topics = m.listMovedNames(m.state.Load().survey)
	if len(open) == 0 && len(moved.Topics) == 0 {
		return moved, destination, nil
	}
	source, err := listSite(ctx, m.Source.Client, all)
	if err != nil {
		return moved, nil, fmt.Errorf("the source: %w", err)
	}
	for _, name := range open {
		if areRelated(source, destination, name) {
			moved.Topics = append(moved.Topics, name)
		}
	}
	moved.Topics = slices.Compact(slices.Sorted(slices.Values(moved.Topics)))
	if len(moved.Topics) == 0 {
		return moved, destination, nil
	}
	// The destination deletes the offsets with a topic, and the source lets them expire.
	for _, c := range []Cluster{m.Destination, m.Source} {
		found, _, err := readAllGroups(ctx, c.Client, Selection{Names: moved.Topics})
		if err != nil && !isDenied(err) {
			return moved, nil, fmt.Errorf("the groups of moved topics: %w", err)
		}
		for g := range found {
			moved.Groups = append(moved.Groups, g.name)
		}
	}
	slices.Sort(moved.Groups)
	return moved, destination, nil
}

// noticeStages names what a stage leaves unfinished: moved topics that are split or unchecked, and dead-letter topics that stay closed.
// It ignores errors, because the switch works without this advice.
func noticeStages(ctx context.Context, cl *kgo.Client, pairs []*pair, notice func(string)) {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	states, _ := Status(ctx, cl)
	chosen, staysClosed := Selection{Names: namesOf(pairs)}, map[string]bool{}
	for _, t := range states {
		if t.HasMoved && t.NeedsAction() {
			notice(t.Topic + ": " + t.Problem + ".")
		} else if !t.HasMoved && !chosen.isNamed(t.Topic) {
			staysClosed[t.Topic] = true
		}
	}
	if len(staysClosed) == 0 {
		return
	}
	settings, _ := transfer.GroupSettings(ctx, cl)
	readers, _, _ := readAllGroups(ctx, cl, chosen)
	for _, g := range readers.sorted() {
		if letters := settings[g.name].Own[prop.ErrorsDeadletterqueueTopicName.Name()]; staysClosed[letters] {
			notice(fmt.Sprintf("The dead letters of the queue %s wait until you promote %s too.", g.name, letters))
		}
	}
}
