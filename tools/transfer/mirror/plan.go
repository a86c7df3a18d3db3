package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/tools/transfer"
)

// Planned says what a mirror does with a topic. Its JSON names must not change, because scripts use them.
type Planned struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Replicas   int16  `json:"replicas"`
	Action     string `json:"action"` // create, replace, continue or none
	Problem    string `json:"problem,omitempty"`
}

// Plan returns what Run would begin with, and gives the rest to Notice. The error names each topic that would not be copied.
func (m *Mirror) Plan(ctx context.Context) (list []Planned, _ error) {
	s := m.state.Load().survey
	refusals := m.create(ctx, s, s.with(missing), true)
	var errs []error
	for _, p := range s.sorted() {
		if p.source == nil {
			continue
		}
		row, problem := m.planTopic(ctx, s, p)
		switch p.role {
		case missing:
			problem = refusals[p.name]
		case copied:
			row.Replicas = int16(len(p.copy.Partitions[0].Replicas))
		}
		if problem != nil {
			row.Action, row.Problem = "none", problem.Error()
			errs = append(errs, fmt.Errorf("topic %s: %w", p.name, problem))
		}
		list = append(list, row)
	}
	rows, err := m.planSchemas(ctx, s)
	list, errs = append(list, rows...), append(errs, err)
	if !m.NoGroups {
		count, err := transfer.CopyGroupSettings(ctx, m.Source.Client, m.Destination.Client, false)
		if count > 0 {
			m.Notice(fmt.Sprintf("Groups that get settings: %d.", count))
		}
		errs = append(errs, err)
	}
	changes, toDo, err := m.copyAccess(ctx, false)
	for _, line := range append(changes, toDo...) {
		m.Notice(line)
	}
	return list, errors.Join(append(errs, err)...)
}

// planTopic returns the row of a topic, and the reason why it would not be copied.
func (m *Mirror) planTopic(ctx context.Context, s *survey, p *pair) (Planned, error) {
	row := Planned{Topic: p.name, Partitions: len(p.source.Partitions), Replicas: m.replicasOf(s, p), Action: "create"}
	switch p.role {
	case copied:
		row.Action = "continue"
	case unrelated:
		if isUnused, _ := m.isUnused(ctx, p.copy); isUnused { // after an error, the topic counts as used
			row.Action = "replace"
			return row, nil
		}
	}
	return row, p.problem()
}
