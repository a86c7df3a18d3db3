package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// List returns the share groups of a cluster, without the statistics that only partition leaders have. The errors of
// brokers, groups and partitions are returned together with the other results.
func List(ctx context.Context, cl *kgo.Client) ([]*Report, error) {
	listed, unlisted := groups.List(ctx, cl)
	var names []string
	for _, g := range listed {
		if g.IsShare() {
			names = append(names, g.Group)
		}
	}
	out, err := Summarize(ctx, cl, names)
	return out, errors.Join(unlisted, err)
}

// Summarize is like List for the named groups. It leaves out those that do not exist.
func Summarize(ctx context.Context, cl *kgo.Client, names []string) ([]*Report, error) {
	return reportsOf(names, find(ctx, cl, names))
}

// DescribeAll is like Summarize, but adds the statistics of the partition leaders, with one request to each broker.
func DescribeAll(ctx context.Context, cl *kgo.Client, names []string) ([]*Report, error) {
	found := find(ctx, cl, names)
	out, err := reportsOf(names, found)
	return out, errors.Join(err, addLocks(ctx, cl, found))
}

func reportsOf(names []string, found map[string]*found) (out []*Report, _ error) {
	var all []error
	for _, name := range names {
		if f := found[name]; !errors.Is(f.err, kerr.GroupIDNotFound) { // the group may have been deleted since it was listed
			if all = append(all, f.errors()); f.err == nil {
				out = append(out, f.report)
			}
		}
	}
	return out, errors.Join(all...)
}

// Describe returns the state of a share group. If only some partitions or brokers have errors, it returns the report
// and the errors.
func Describe(ctx context.Context, cl *kgo.Client, name string) (*Report, error) {
	if _, err := admin.Coordinator(ctx, cl, name); err != nil {
		return nil, err
	}
	found := find(ctx, cl, []string{name})
	f := found[name]
	if f.err != nil {
		return nil, f.errors()
	}
	return f.report, admin.Partial(errors.Join(f.errors(), addLocks(ctx, cl, found)))
}

// found is what a coordinator has answered about a group.
type found struct {
	report     *Report
	places     map[partitionKey]int // the index of each partition in the report
	err        error                // of the whole group
	partitions []error
}

func (f *found) errors() error {
	if err := cmp.Or(f.err, errors.Join(f.partitions...)); err != nil {
		return fmt.Errorf("share group %s: %w", human.Text(f.report.Group), err)
	}
	return nil
}

// find returns an entry for each group, with two requests to each coordinator.
func find(ctx context.Context, cl *kgo.Client, names []string) map[string]*found {
	out := map[string]*found{}
	if len(names) == 0 {
		return out
	}
	var described []string
	for name, g := range AskGroups(ctx, cl, names) {
		f := &found{report: &Report{Group: name, Partitions: []Partition{}, Members: []Member{}}, err: admin.WithoutMessage(g.Err)}
		out[name] = f
		if g.Err == nil {
			f.report.Coordinator, described = g.Coordinator.NodeID, append(described, name)
			f.report.addMembers(g.ShareGroupDescribeResponseGroup)
		}
	}
	if len(described) == 0 {
		return out
	}
	for name, o := range AskOutlooks(ctx, cl, described...) {
		if f := out[name]; f != nil {
			f.err = admin.WithoutMessage(o.Err)
			f.report.IsPaused = o.IsPaused
			f.addOffsets(o.Topics)
		}
	}
	return out
}

// addMembers adds the state and the members of the group to the report.
func (r *Report) addMembers(g *kmsg.ShareGroupDescribeResponseGroup) {
	r.State, r.Epoch = g.GroupState, g.GroupEpoch
	for _, m := range g.Members {
		out := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch}
		for _, t := range m.Assignment.TopicPartitions {
			out.Partitions += len(t.Partitions)
		}
		r.Members = append(r.Members, out)
	}
	slices.SortFunc(r.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.ID, b.ID)) })
}

// partitionKey identifies a partition in the statistics that the brokers return.
type partitionKey struct {
	topic     [16]byte
	partition int32
}

// addOffsets adds the partitions with their offsets and lags. Both are -1 for a partition with an error.
func (f *found) addOffsets(topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
	r := f.report
	slices.SortFunc(topics, func(a, b kmsg.DescribeShareGroupOffsetsResponseGroupTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	f.places = map[partitionKey]int{}
	sum, counted, known := int64(0), false, true
	for _, t := range topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) int {
			return cmp.Compare(a.Partition, b.Partition)
		})
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				f.partitions = append(f.partitions, fmt.Errorf("%v: %w", topicPartition{t.Topic, p.Partition}, err))
				p.StartOffset, p.Lag = -1, -1
			}
			f.places[partitionKey{t.TopicID, p.Partition}] = len(r.Partitions)
			r.Partitions = append(r.Partitions, Partition{Topic: t.Topic, Partition: p.Partition, Start: p.StartOffset, Lag: p.Lag,
				Available: -1, Acquired: -1, Claimed: -1, Delayed: -1, Blocked: -1, Acknowledged: -1, Archived: -1, OldestLockMs: -1, Redeliveries: -1, Scheduled: -1})
			if o, ok := extensions.OutlookTag.Get(&p.UnknownTags); ok {
				r.Partitions[len(r.Partitions)-1].Scheduled = o.Scheduled
			}
			sum, counted = sum+max(0, p.Lag), counted || p.Lag >= 0
			known = known && (p.Lag >= 0 || p.StartOffset < 0 && p.ErrorCode == 0)
		}
	}
	if r.Lag = -1; counted && known {
		r.Lag = sum
	}
}

// addLocks adds the statistics of acquired records to the reports. Only partition leaders have these
// statistics, and only gregor's brokers return them.
func addLocks(ctx context.Context, cl *kgo.Client, groups map[string]*found) error {
	var names []string
	for name, f := range groups {
		if f.err == nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	stats, failed := make([][]extensions.ShareStats, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, id := range cluster.IDs() {
		asking.Go(func() {
			var err error
			if stats[i], err = AskStats(ctx, cl.Broker(int(id)), names); err != nil {
				failed[i] = fmt.Errorf("broker %d: %w", id, err)
			}
		})
	}
	asking.Wait()
	for _, s := range slices.Concat(stats...) {
		if f := groups[s.Group]; f != nil {
			if i, ok := f.places[partitionKey{s.TopicID, s.Partition}]; ok {
				f.report.Partitions[i].add(&s)
			}
		}
	}
	return errors.Join(failed...)
}

// add adds the statistics of the partition's leader. The available records include records that were
// never delivered.
func (p *Partition) add(s *extensions.ShareStats) {
	p.GivenUp = s.GivenUp
	if s.OnlyCounters {
		return
	}
	p.Start = int64(s.Start) // replaces the start offset from the coordinator, which may be older
	p.Acquired, p.Acknowledged, p.Archived = s.Acquired, s.Acknowledged, s.Archived
	p.Claimed, p.Delayed, p.Blocked = s.Claimed, s.Delayed, s.Blocked
	if p.Scheduled < 0 { // without an Outlook, only the records that fetches have read count
		p.Scheduled = s.Scheduled
	}
	p.OldestLockMs, p.Redeliveries = s.OldestLockMs, s.Redeliveries
	p.WaitingLetters, p.LetterError = s.WaitingDeadLetters, s.DeadLetterError
	if p.Lag >= 0 {
		p.Available = max(0, p.Lag-s.Acquired-s.Claimed-s.Delayed-s.Blocked-s.WaitingDeadLetters)
	}
}
