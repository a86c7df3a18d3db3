package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// checkStopped returns an error if a group that reads the topics has members on the source. One that has not committed
// yet shows its topics only in the assignments of its members.
func (p *promotion) checkStopped(ctx context.Context, r *round) error {
	if p.NoGroups {
		return nil
	}
	running, err := readAssignedTopics(ctx, p.Source.Client)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	names := map[string]bool{}
	for g := range r.groups {
		if _, runs := running[g.name]; runs || r.active[g] {
			names[g.name] = true
		}
	}
	for name, topics := range running {
		if slices.ContainsFunc(topics, p.Topics.Has) {
			names[name] = true
		}
	}
	if len(names) > 0 {
		list := group.ShortList(slices.Sorted(maps.Keys(names)), ", ")
		return fmt.Errorf("these groups have members on the source, which must stop: %s", list)
	}
	return nil
}

// readAssignedTopics has an entry for each group or queue with members.
func readAssignedTopics(ctx context.Context, cl *kgo.Client) (map[string][]string, error) {
	listed, err := group.List(ctx, cl)
	if err != nil {
		return nil, err
	}
	var consumers []group.Listed
	var queues []string
	for _, g := range listed {
		switch {
		case g.State == "Empty": // Kafka before 2.6 lists no states
		case g.IsShare():
			queues = append(queues, g.Group)
		default:
			consumers = append(consumers, g)
		}
	}
	running := map[string][]string{}
	memberships, err := group.Memberships(ctx, cl, consumers)
	for name, m := range memberships {
		if m.Members > 0 {
			running[name] = slices.Collect(maps.Keys(m.Topics))
		}
	}
	if len(queues) == 0 {
		return running, err
	}
	for name, q := range share.AskGroups(ctx, cl, queues) {
		if q.Err != nil {
			err = cmp.Or(err, fmt.Errorf("queue %s: %w", name, q.Err))
			continue
		}
		for _, m := range q.Members {
			running[name] = append(running[name], m.SubscribedTopicNames...)
		}
	}
	return running, err
}
