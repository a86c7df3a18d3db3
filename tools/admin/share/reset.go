package share

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// Reset is the result of gregor share reset. Its JSON names must not change, because scripts use them.
type Reset struct {
	Group      string  `json:"group"`
	DryRun     bool    `json:"dryRun"`
	Partitions []Start `json:"partitions"`
}

// Start is a new start offset of a group.
type Start struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Previous  int64  `json:"previous"` // -1 if the group had none
	Start     int64  `json:"start"`
	End       int64  `json:"end"` // of the log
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
	previous, err := g.starts(ctx)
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
		s := Start{Topic: l.topic, Partition: l.partition, Previous: -1, Start: l.at, End: l.end}
		if offset, ok := previous[l.topicPartition]; ok {
			s.Previous = offset
		}
		out.Partitions = append(out.Partitions, s)
	}
	for _, p := range r.Partitions {
		if !slices.ContainsFunc(out.Partitions, func(s Start) bool { return s.Partition == p }) {
			return nil, fmt.Errorf("there is no partition %d; 'gregor share describe' shows them", p)
		}
	}
	if len(out.Partitions) < len(r.Exact) {
		return nil, errors.New("--offsets names a partition that does not exist; 'gregor share describe' shows them")
	}
	if r.DryRun {
		return out, nil
	}
	return out, g.setStarts(ctx, out.Partitions)
}

// topicsOf returns the topics to reset, of a group with the given offsets.
func (r *Resetting) topicsOf(starts map[topicPartition]int64) ([]string, error) {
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
