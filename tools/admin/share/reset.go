package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// Reset is the result of gregor share reset. Its JSON names must not change, because scripts use them.
type Reset struct {
	Group        string           `json:"group"`
	DryRun       bool             `json:"dryRun"`
	Partitions   []NewStart       `json:"partitions"`
	Consequences consequence.List `json:"consequences,omitempty"`
}

// NewStart is a partition of a reset.
type NewStart struct {
	Start
	groups.Effect
}

// Offsets returns the new start offsets.
func (r *Reset) Offsets() groups.ExactOffsets {
	out := groups.ExactOffsets{}
	for _, s := range r.Partitions {
		out[ids.TopicPartition{Topic: s.Topic, Partition: s.Partition}] = s.Start.Start
	}
	return out
}

// Start is a new start offset of a group.
type Start struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Previous  int64  `json:"previous"` // -1 if the group had none
	Start     int64  `json:"start"`
	End       int64  `json:"end"` // of the log
	// Copied has the finished jobs after Start. Without a State, all later jobs are unfinished.
	Copied extensions.CopiedState `json:"-"`
}

// Resetting is one run of gregor share reset.
type Resetting struct {
	Topics     []string // none: all that the group reads
	Partitions []int32  // none: all
	To         admin.Position
	Exact      groups.ExactOffsets // replaces the partitions and the position, unless it is nil
	DryRun     bool
}

// Run sets the start offsets, unless it is a dry run.
func (r *Resetting) Run(ctx context.Context, cl *kgo.Client, g *Group) (*Reset, error) {
	if !g.exists {
		return nil, errNoGroup
	}
	previous, err := g.backlogs(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := r.topicsOf(previous)
	if err != nil {
		return nil, err
	}
	logs, err := resolve(ctx, cl, r.To, topics...)
	if err != nil {
		return nil, err
	}
	out := &Reset{Group: g.name, DryRun: r.DryRun}
	var starts []Start
	var sum groups.ResetSummary
	for _, l := range logs {
		to := r.To
		if offset, ok := r.Exact[ids.TopicPartition{Topic: l.topic, Partition: l.partition}]; ok {
			to.Offset, l.at = &offset, max(offset, l.start)
		} else if r.Exact != nil || len(r.Partitions) > 0 && !slices.Contains(r.Partitions, l.partition) {
			continue
		}
		if err := l.checkOffset(to); err != nil {
			return nil, err
		}
		b := previous[l.topicPartition]
		s := NewStart{Start{Topic: l.topic, Partition: l.partition, Previous: b.start(), Start: l.at, End: l.end}, b.effectOfReset(l.at, l)}
		sum.Add(s.Topic, s.Partition, s.Previous, l.at-l.start, s.Effect)
		starts = append(starts, s.Start)
		out.Partitions = append(out.Partitions, s)
	}
	for _, p := range r.Partitions {
		if !slices.ContainsFunc(starts, func(s Start) bool { return s.Partition == p }) {
			return nil, fmt.Errorf("there is no partition %d; 'gregor share describe' shows them", p)
		}
	}
	if len(out.Partitions) < len(r.Exact) {
		return nil, errors.New("--offsets names a partition that does not exist; 'gregor share describe' shows them")
	}
	out.Consequences = sum.Consequences(g.name, r.To)
	out.Consequences[0].IsFinal = true
	out.Consequences[0].Text += " The queue forgets which jobs are finished, their delivery counts, and the dead letters that are not written yet."
	switch {
	case !r.DryRun:
		return out, g.setStarts(ctx, starts)
	case g.hasMembers:
		return out, admin.Partial(errHasMembers)
	}
	return out, admin.Partial(cmp.Or(admin.CheckGroupRights(ctx, cl, g.name, kmsg.ACLOperationRead), admin.CheckMayRead(ctx, cl, topics)))
}

// topicsOf returns the topics to reset, of a group with the given offsets.
func (r *Resetting) topicsOf(starts map[topicPartition]backlog) ([]string, error) {
	reads := map[string]bool{}
	for tp := range starts {
		reads[tp.topic] = true
	}
	for _, name := range r.Topics {
		if !reads[name] {
			return nil, fmt.Errorf("it does not read the topic %s, or the user may not describe it; add the topic with 'gregor share create'", human.Text(name))
		}
	}
	switch {
	case len(r.Topics) > 0:
		return r.Topics, nil
	case len(reads) == 0:
		return nil, errors.New("it reads no topic that the user may describe; add one with 'gregor share create'")
	}
	return slices.Collect(maps.Keys(reads)), nil
}
