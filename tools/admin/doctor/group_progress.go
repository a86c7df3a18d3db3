package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

const progressCheck = "the progress of groups"

const (
	// maxLaggingGroups limits the groups that are examined and named, for each kind of lag.
	maxLaggingGroups = 20
	// A group that moves is behind if its next record is this old, and it needs many commits to reach the end.
	behindAge     = time.Minute
	behindCommits = 10
	// maxSecondLook limits the wait for a commit that would clear a group.
	maxSecondLook = 10 * time.Second
)

type (
	laggingGroup     = extensions.LaggingGroup
	laggingPartition = extensions.LaggingPartition
)

// groupProgress is a check of the consumer groups whose records wait. It must follow the checks of the cluster and of
// the clients.
func (e *examination) groupProgress(ctx context.Context) {
	var still, behind []laggingGroup
	e.lagging = e.laggingGroups(ctx)
	if len(e.lagging) == 0 {
		return
	}
	cl, err := e.client(avoiding(e.dialer, e.search.Silent), e.answering[0])
	if !e.answered(progressCheck, err) {
		return
	}
	defer cl.Close()
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	standstills := group.Standstills(limited, cl, e.lagging)
	for _, g := range e.lagging {
		if partitions := standstills[g.Group]; len(partitions) > 0 {
			g.Partitions = partitions
			still = append(still, g)
		} else if part := selectPartitions(g, isBehind); len(part.Partitions) > 0 {
			behind = append(behind, part)
		}
	}
	e.HasWarning = e.HasWarning || len(still)+len(behind) > 0
	if len(still) > 0 {
		e.reportStandstills(ctx, e.describeStandstills(ctx, cl, e.largest(still, "make no progress")))
	}
	for _, g := range e.largest(behind, "are behind") {
		oldest := slices.MaxFunc(g.Partitions, func(a, b laggingPartition) int { return cmp.Compare(a.AgeMs, b.AgeMs) })
		e.note("group "+g.Group, fmt.Sprintf("it makes progress, but %s, and the oldest is %v old, in %s-%d", lagText(g),
			wholeSeconds(oldest.AgeMs), oldest.Topic, oldest.Partition),
			"If the lag in "+describeCommand(g)+" grows, make the consumers faster, or add some, up to one per partition")
	}
}

// isBehind includes a partition that waits while its owner reads another one.
func isBehind(p laggingPartition) bool {
	return group.HasWaitedLong(p) || p.AgeMs >= behindAge.Milliseconds() && p.Step > 0 && p.Lag > behindCommits*int64(p.Step)
}

func selectPartitions(g laggingGroup, keep func(laggingPartition) bool) laggingGroup {
	g.Partitions = slices.DeleteFunc(slices.Clone(g.Partitions), func(p laggingPartition) bool { return !keep(p) })
	return g
}

// laggingGroups leaves out the offsets that a mirror commits, because their members work at the source.
func (e *examination) laggingGroups(ctx context.Context) []laggingGroup {
	all := slices.Concat(askEach(e.Report, e.answering, func(r *Report, v *visit) []laggingGroup {
		groups, isKnown, err := extensions.ListLagging.Send(ctx, v.Request, extensions.None{})
		if r.answered(progressCheck, err) && !isKnown {
			r.skip(progressCheck, notReported)
		}
		return groups
	})...)
	for i, g := range all {
		all[i] = selectPartitions(g, func(p laggingPartition) bool { return g.Members > 0 || !e.mirrored[p.Topic] })
	}
	return all
}

// largest returns the groups with the most lag, those with members first, and notes the number of the others.
func (e *examination) largest(groups []laggingGroup, what string) []laggingGroup {
	slices.SortFunc(groups, func(a, b laggingGroup) int {
		return cmp.Or(min(b.Members, 1)-min(a.Members, 1), cmp.Compare(lagOf(b), lagOf(a)), cmp.Compare(a.Group, b.Group))
	})
	if more := len(groups) - maxLaggingGroups; more > 0 {
		e.note("groups", fmt.Sprintf("%d more %s", more, what), "'gregor group list' shows the lag of all")
	}
	return groups[:min(len(groups), maxLaggingGroups)]
}

// describeStandstills adds what the cluster knows about the members of each group.
func (e *examination) describeStandstills(ctx context.Context, cl *kgo.Client, groups []laggingGroup) []*standstill {
	reads := e.usageByTopic(ctx)
	all := askEach(e.Report, groups, func(r *Report, g laggingGroup) *standstill {
		s := &standstill{laggingGroup: g, described: &group.Report{}, clients: e.clients, reads: reads, now: e.now,
			hasOnlyOwnClients: seesOnlyOwnClients(e.answering)}
		if g.Members == 0 || e.isPartlyDown() {
			return s
		}
		described, err := group.Describe(ctx, cl, g.Group)
		if described != nil { // the errors of single partitions have their own findings
			s.described = described
			return s
		}
		if !errors.Is(err, kerr.GroupIDNotFound) {
			r.answered(progressCheck, err)
		}
		return nil
	})
	return slices.DeleteFunc(all, func(s *standstill) bool { return s == nil })
}

// reportStandstills looks twice before it blames a group. Records that have only just become readable seem to have
// waited if their timestamps are old, or if their transaction was long.
func (e *examination) reportStandstills(ctx context.Context, all []*standstill) {
	var stalled []verdict
	var wait time.Duration
	for _, s := range all {
		switch v := s.judge(); {
		case e.isPartlyDown():
			e.note("group "+s.Group, s.problem(v.partition), "The findings may be the cause, so fix them first")
		case v.isStalled:
			stalled = append(stalled, v)
			wait = max(wait, time.Second+2*wholeSeconds(int64(v.partition.PauseMs)))
		default:
			e.note("group "+s.Group, v.problem, v.fix)
		}
	}
	if len(stalled) == 0 || !sleep.For(ctx, min(wait, maxSecondLook)) {
		return
	}
	later := map[string][]laggingPartition{}
	for _, g := range e.laggingGroups(ctx) {
		later[g.Group] = g.Partitions
	}
	for _, v := range stalled {
		isUnmoved := func(p laggingPartition) bool {
			return partitionOf(p) == partitionOf(v.partition) && p.Offset == v.partition.Offset
		}
		if slices.ContainsFunc(later[v.group], isUnmoved) {
			e.add(GroupStalled, "group "+v.group, v.problem, v.fix)
		}
	}
}

func partitionOf(p laggingPartition) ids.TopicPartition {
	return ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func lagOf(g laggingGroup) (sum int64) {
	for _, p := range g.Partitions {
		sum += p.Lag
	}
	return sum
}

func wholeSeconds(ms int64) time.Duration {
	return (time.Duration(ms) * time.Millisecond).Round(time.Second)
}
