package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// runUpkeep copies what changes rarely. A promotion only adds partitions, because it does not know the mirror's options.
func (m *Mirror) runUpkeep(ctx context.Context) {
	for due := time.Now(); ; {
		s := m.state.Load()
		// The destination may have taken over since an old survey, and no key guards a topic that does not exist.
		limited, cancel := context.WithDeadline(ctx, s.time.Add(transfer.RequestTimeout))
		if s.copies != nil && !s.isOver() && limited.Err() == nil {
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
	m.noticeError(ctx, "Settings of topics", m.followSettings(limited, active))
	m.noticeError(ctx, "Settings of groups", m.followGroupSettings(limited, active[0]))
	m.noticeError(ctx, "ACLs, quotas and users", m.followAccess(limited, active[0]))
}

func (m *Mirror) activePairs(s *survey) []*pair {
	return slices.DeleteFunc(s.sorted(), func(p *pair) bool { return !m.isActive(p) })
}

// whileClosed makes a change that belongs to no topic, so that no key can guard it. It first asks whether a copy is still
// closed. The change then has only a few seconds, so a mirror that was frozen or cut off does not finish it.
func (m *Mirror) whileClosed(ctx context.Context, p *pair, change func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	if err := confirmKeys(ctx, m.Destination.Client, []keyChange{{topic: p.name, to: p.copy.closedFor}}); err != nil {
		m.surveySoon.raise()
		return err
	}
	return change(ctx)
}

func (m *Mirror) followGroupSettings(ctx context.Context, witness *pair) error {
	if m.NoGroups {
		return nil
	}
	count, err := transfer.CopyGroupSettings(ctx, m.Source.Client, m.Destination.Client, false)
	if count == 0 {
		return err
	}
	return m.whileClosed(ctx, witness, func(ctx context.Context) error {
		_, err := transfer.CopyGroupSettings(ctx, m.Source.Client, m.Destination.Client, true)
		return err
	})
}

func (m *Mirror) followAccess(ctx context.Context, witness *pair) error {
	changes, toDo, err := m.copyAccess(ctx, false)
	if len(changes) > 0 {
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
	o := transfer.AccessOptions{Execute: execute, Remove: m.RemoveAccess, Login: m.Login}
	if !m.Topics.IsAll() || m.Topics.Exclude != nil {
		o.HasTopic = m.Topics.Has
	}
	var own []string
	if o.Remove {
		var err error
		if own, err = m.ownTopics(ctx); err != nil {
			return nil, nil, fmt.Errorf("the destination: %w", err)
		}
		o.Remove = len(own) == 0
	}
	changes, toDo, err := transfer.CopyAccess(ctx, m.Source.Client, m.Destination.Client, o)
	if len(own) > 0 {
		toDo = append(toDo, fmt.Sprintf("--remove-access removes nothing, because the destination has open topics: %s. "+
			"If it is a standby all the same, name them in --exclude.", group.ShortList(own, ", ")))
	}
	return changes, toDo, err
}

// ownTopics returns the destination's open topics. It may be in use, as when the two clusters were swapped by mistake.
func (m *Mirror) ownTopics(ctx context.Context) (names []string, _ error) {
	s, err := readSite(ctx, m.Destination.Client, Selection{Exclude: m.Topics.Exclude, auditTopics: m.Topics.auditTopics})
	if err != nil {
		return nil, err
	}
	return s.openTopics(), nil
}

// openTopics returns the names of the topics to which applications can write.
func (s *site) openTopics() []string {
	isOthers := func(name string) bool { return s.topics[name].closedFor != "" || name == ids.SchemasTopic }
	return slices.DeleteFunc(s.names(), isOthers)
}
