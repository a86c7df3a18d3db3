package group

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Progress is how far a group has read.
type Progress struct {
	Lag, Uncommitted int64       // as in Listed
	Partitions       []Partition // sorted, and without their members
	Membership       *Membership // nil if it is not known
}

// ReadProgress returns an entry for each group, also after an error. The groups come from List, and must not be share groups.
// It counts only one topic, unless that is "". The number of its requests does not grow with that of the groups.
func ReadProgress(ctx context.Context, cl *kgo.Client, list []Listed, topic string) (map[string]Progress, error) {
	var names []string
	for _, g := range list {
		names = append(names, g.Group)
	}
	members, undescribed := Memberships(ctx, cl, list)
	committed := fetchCommitted(ctx, cl, names...)
	for name, c := range committed {
		for read, assigned := range members[name].Topics {
			for _, id := range assigned {
				c.addUncommitted(ids.TopicPartition{Topic: read, Partition: id})
			}
		}
		maps.DeleteFunc(c.offsets, func(tp ids.TopicPartition, _ admin.Offset) bool { return topic != "" && tp.Topic != topic })
	}
	logs, err := readLogs(ctx, cl, slices.Collect(maps.Values(committed))...)
	all := []error{undescribed, err}
	for _, tp := range slices.SortedFunc(maps.Keys(logs), ids.TopicPartition.Compare) {
		if !logs[tp].isHidden() {
			all = append(all, admin.PartitionError(tp, logs[tp].err))
		}
	}
	out := make(map[string]Progress, len(names))
	for _, name := range names {
		p, err := committed[name].progress(logs)
		if m, ok := members[name]; ok {
			p.Membership = &m
		}
		out[name], all = p, append(all, failed(name, err))
	}
	return out, errors.Join(all...)
}

// addUncommitted adds the offset -1 for a partition, unless it has an entry.
func (c committedOffsets) addUncommitted(tp ids.TopicPartition) {
	if _, ok := c.offsets[tp]; !ok {
		c.offsets[tp] = admin.Offset{Offset: -1}
	}
}

// logRange has the offsets of a log, which are -1 if they are not known. The start is read only for a group without an offset.
type logRange struct {
	start, end int64
	err        error
}

// isHidden reports whether the user may not describe the topic. The assignment of a classic group names it nevertheless.
func (l logRange) isHidden() bool { return errors.Is(l.err, kerr.TopicAuthorizationFailed) }

// readLogs returns the logs of the groups' topics, without deleted ones. It adds the other partitions of these topics to the
// groups: a consumer that is slow or has stopped has never committed in some.
func readLogs(ctx context.Context, cl *kgo.Client, groups ...committedOffsets) (map[ids.TopicPartition]logRange, error) {
	names := map[string]bool{}
	for _, c := range groups {
		maps.Copy(names, c.topics())
	}
	topics, err := admin.DescribeTopics(ctx, cl, slices.AppendSeq([]string{}, maps.Keys(names)))
	if err != nil {
		return nil, err
	}
	all, uncommitted := map[ids.TopicPartition]bool{}, map[ids.TopicPartition]bool{}
	for _, c := range groups {
		for name := range c.topics() {
			for _, tp := range topics.Partitions(name) {
				c.addUncommitted(tp)
			}
		}
		for tp, at := range c.offsets {
			if isDeleted(topics.Err(tp.Topic)) {
				continue
			}
			all[tp] = true
			if at.Offset < 0 {
				uncommitted[tp] = true
			}
		}
	}
	starts := topics.ListOffsets(ctx, cl, slices.Collect(maps.Keys(uncommitted)), admin.LogStart)
	logs := make(map[ids.TopicPartition]logRange, len(all))
	for tp, end := range topics.ListOffsets(ctx, cl, slices.Collect(maps.Keys(all)), admin.LogEnd) {
		l := logRange{start: -1, end: end.Offset, err: cmp.Or(end.Err, starts[tp].Err)}
		if uncommitted[tp] {
			l.start = starts[tp].Offset
		}
		logs[tp] = l
	}
	return logs, nil
}

func (c committedOffsets) topics() map[string]bool {
	names := map[string]bool{}
	for tp := range c.offsets {
		names[tp.Topic] = true
	}
	return names
}

// progress returns the lag of a group and its sorted partitions, and an error of the committed offsets.
func (c committedOffsets) progress(logs map[ids.TopicPartition]logRange) (out Progress, err error) {
	if c.err != nil && !errors.Is(c.err, kerr.GroupIDNotFound) {
		return Progress{Lag: -1}, c.err
	}
	counted, known := false, true
	for _, tp := range slices.SortedFunc(maps.Keys(c.offsets), ids.TopicPartition.Compare) {
		at := c.offsets[tp]
		err = cmp.Or(err, admin.PartitionError(tp, at.Err))
		log, exists := logs[tp]
		if !exists {
			continue
		}
		p := Partition{Topic: tp.Topic, Partition: tp.Partition, Committed: at.Offset, End: log.end, Lag: -1}
		switch {
		case at.Offset < 0 && log.isHidden():
		case at.Err != nil || log.end < 0 || at.Offset < 0 && log.start < 0:
			known = false
		case at.Offset < 0:
			p.Lag = max(log.end-log.start, 0)
			out.Uncommitted += p.Lag
		default:
			p.Lag = max(log.end-at.Offset, 0)
		}
		if p.Lag >= 0 {
			out.Lag, counted = out.Lag+p.Lag, true
		}
		out.Partitions = append(out.Partitions, p)
	}
	if !counted || !known || err != nil {
		out.Lag, out.Uncommitted = -1, 0
	}
	return out, err
}
