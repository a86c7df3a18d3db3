package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// trialWait is the time for which a plan waits for a leader.
const trialWait = 5 * time.Second

// trial is one attempt of tryCopies.
type trial struct {
	*Mirror
	recording sync.Mutex
	errs      map[string]error // the first of each topic
}

func (t *trial) record(at logread.Position, err error) {
	t.recording.Lock()
	defer t.recording.Unlock()
	if err != nil && t.errs[at.Topic] == nil {
		t.errs[at.Topic] = fmt.Errorf("partition %d: %w", at.Partition, err)
	}
}

// tryCopies does what a mirror does before its first write: it fetches from each partition of the source, and compares the
// copies that exist. It returns the errors by topic. Metadata alone shows neither a missing right nor an unreachable broker.
func (m *Mirror) tryCopies(ctx context.Context, s *survey, names []string, last reports) map[string]error {
	errs := map[string]error{}
	for deadline := time.Now().Add(trialWait); ; {
		t := &trial{Mirror: m, errs: map[string]error{}}
		t.run(ctx, s, names, last)
		for _, name := range names {
			errs[name] = t.errs[name]
		}
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return errs[name] == nil || isStop(errs[name]) || !logread.IsTemporary(errs[name])
		})
		if len(names) == 0 || time.Now().After(deadline) || !sleep.For(ctx, leastSurveyInterval) {
			return errs
		}
		if later, err := takeSurvey(ctx, m.Source, m.Destination, m.Topics); err == nil {
			s = later // for its leaders
		}
	}
}

func (t *trial) run(ctx context.Context, s *survey, names []string, last reports) {
	byLeader, copies := map[string][]logread.Position{}, map[string]*topicCopy{}
	for _, name := range names {
		p := s.pairs[name]
		if p == nil || p.source == nil {
			continue
		}
		if r := last.of(p); p.role == copied && r.Stopped > 0 {
			t.errs[name] = stopf("%s", r.Problem)
		} else if p.role == copied {
			copies[name] = resume(s, p, r)
		}
		for i, partition := range p.source.Partitions {
			at, leader := p.source.position(int32(i)), s.source.addresses[partition.Leader]
			if leader == "" {
				t.record(at, errNoSourceLeader)
				continue
			}
			byLeader[leader] = append(byLeader[leader], at)
		}
	}
	leaders := slices.Collect(maps.Keys(byLeader))
	parallel.For(commitsAtOnce, len(leaders), func(i int) { t.fetch(ctx, leaders[i], byLeader[leaders[i]]) })
	maps.DeleteFunc(copies, func(name string, _ *topicCopy) bool { return t.errs[name] != nil })
	t.compareCopies(ctx, s, copies, func(c *cursor, err error) { t.record(c.from, err) })
}

// fetch reads at the log ends, so that no old record is read from a disk or an object store.
func (t *trial) fetch(ctx context.Context, leader string, positions []logread.Position) {
	source := t.sourceLink(leader)
	defer source.Close()
	reader := logread.Reader{Send: source.Send, Committed: true, AllLetters: true, MaxBytes: 1}
	var listed []logread.Position
	for i, end := range reader.List(ctx, positions, logread.End) {
		at := positions[i]
		at.Offset, at.MaxBytes = end.Offsets[0], 1
		t.record(at, source.explain(end.Err))
		if end.Err == nil {
			listed = append(listed, at)
		}
	}
	if len(listed) == 0 {
		return
	}
	answers, _ := reader.Fetch(ctx, listed...)
	for _, a := range answers {
		if !errors.Is(a.Err, logread.ErrThrottled) {
			t.record(a.From, source.explain(a.Err))
		}
	}
}
