package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// runUpkeep copies new topics, settings and access. A promotion only adds partitions, because it does not know the mirror's options.
func (m *Mirror) runUpkeep(ctx context.Context) {
	for due := time.Now(); ; {
		s := m.state.Load()
		// The destination may have taken over since an old survey, and no key guards a topic that does not exist.
		limited, cancel := context.WithDeadline(ctx, s.time.Add(transfer.RequestTimeout))
		if s.copies != nil && !s.isOver && limited.Err() == nil {
			m.addPartitions(limited, s.survey)
			if !time.Now().Before(due) {
				m.followRest(ctx, s.survey)
				due = time.Now().Add(upkeepInterval)
			}
		}
		cancel()
		if !sleep.For(ctx, leastSurveyInterval) || !m.upkeepSoon.await(ctx, time.Until(due)) {
			return
		}
	}
}

func (m *Mirror) followRest(ctx context.Context, s *survey) {
	active := m.activePairs(s)
	if len(active) == 0 || m.step != "" {
		return
	}
	limited, cancel := context.WithTimeout(ctx, 2*transfer.RequestTimeout)
	defer cancel()
	var first error
	record := func(subject string, err error) {
		m.noticeError(ctx, subject, err)
		if err != nil && first == nil {
			first = fmt.Errorf("%s are not copied: %v", subject, err)
		}
	}
	err := active[0].confirmSource(limited, m.Source) // a new topic of the same name may have a shorter retention
	if err == nil {
		err = m.followSettings(limited, active)
	}
	record("Settings of topics", err)
	record("Settings of groups", m.followGroupSettings(limited, active[0]))
	record("ACLs, quotas and users", m.followAccess(limited, active[0]))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.upkeepErr = first
	if first == nil {
		m.upkeepAt = time.Now()
	}
}

func (m *Mirror) activePairs(s *survey) []*pair {
	return slices.DeleteFunc(s.sorted(), func(p *pair) bool { return !m.isActive(p) })
}

// whileClosed makes a change that belongs to no topic, and that the brokers therefore cannot fence. It first checks that a copy
// is still closed, and still has its source. The change then has a short deadline, so a mirror that was frozen or cut off does
// not finish it after a switch.
func (m *Mirror) whileClosed(ctx context.Context, p *pair, change func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	err := confirmKeys(ctx, m.Destination.Client, []keyChange{{topic: p.name, to: p.copy.closedFor}})
	if err == nil {
		err = p.confirmSource(ctx, m.Source)
	}
	if err != nil {
		m.surveySoon.raise()
		return err
	}
	return change(ctx)
}

func (m *Mirror) followGroupSettings(ctx context.Context, witness *pair) error {
	count, err := m.copyGroupSettings(ctx, false)
	if count == 0 {
		return err
	}
	return m.whileClosed(ctx, witness, func(ctx context.Context) error {
		_, err := m.copyGroupSettings(ctx, true)
		return err
	})
}

// copyGroupSettings returns the number of groups whose settings differed.
func (m *Mirror) copyGroupSettings(ctx context.Context, execute bool) (int, error) {
	if m.NoGroups || m.state.Load().isSourceLost() {
		return 0, nil
	}
	// Usually nothing differs, and the moved groups need not be read.
	if count, err := transfer.CopyGroupSettings(ctx, m.Source.Client, m.Destination.Client, transfer.Moved{}, false); count == 0 {
		return 0, err
	}
	moved, _, err := m.readMoved(ctx)
	if err != nil {
		return 0, err
	}
	return transfer.CopyGroupSettings(ctx, m.Source.Client, m.Destination.Client, moved, execute)
}

func (m *Mirror) followAccess(ctx context.Context, witness *pair) error {
	changes, toDo, err := m.copyAccess(ctx, false)
	if len(changes) == 0 {
		err = errors.Join(err, m.accessHistory.Save(ctx))
	} else {
		changes = nil
		err = m.whileClosed(ctx, witness, func(ctx context.Context) (err error) {
			changes, toDo, err = m.copyAccess(ctx, true)
			return err
		})
	}
	for _, line := range changes {
		m.Notice(line)
	}
	for _, line := range toDo {
		m.notice(line, "%s", line)
	}
	return err
}

func (m *Mirror) copyAccess(ctx context.Context, execute bool) (changes, toDo []string, _ error) {
	if m.NoAccess {
		return nil, nil, nil
	}
	moved, destination, err := m.readMoved(ctx)
	if err != nil {
		return nil, nil, err
	}
	s := m.state.Load().survey
	obstacle := s.obstacleToRemoval(destination.openTopics())
	o := transfer.AccessOptions{Execute: execute, Remove: m.RemoveAccess && obstacle == "", Login: m.Login, ClientID: ClientID, Moved: moved}
	o.History, o.Source, o.SourceIsLost = m.accessHistory, s.source.id, s.isSourceLost()
	for _, p := range destination.closedCopies() { // unlike the survey, it also has the topics that other mirrors copy
		if p.origin.cluster == s.source.id {
			o.Copies = append(o.Copies, p.name)
		}
	}
	if !m.Topics.IsAll() || m.Topics.Exclude != nil {
		o.HasTopic = m.Topics.Has
	}
	changes, toDo, err = transfer.CopyAccess(ctx, m.Source.Client, m.Destination.Client, o)
	if m.RemoveAccess && !o.Remove {
		toDo = append(toDo, "--remove-access has no effect, because "+obstacle)
	}
	return changes, toDo, err
}

// obstacleToRemoval says why the destination may need access that the source does not have, or returns "".
func (s *survey) obstacleToRemoval(open []string) string {
	const fix = ". If it is a standby all the same, name them in --exclude."
	others := slices.DeleteFunc(s.destination.closedCopies(), func(p *pair) bool { return p.origin.cluster == s.source.id })
	switch {
	case s.isSourceLost():
		return "the source has lost all copied topics."
	case len(open) > 0: // as when the two clusters were swapped by mistake
		return "the destination has open topics: " + group.ShortList(open, ", ") + fix
	case len(others) > 0: // as when the source was installed again with a new cluster id
		return "the destination has copies of another cluster: " + group.ShortList(namesOf(others), ", ") + fix
	}
	return ""
}
