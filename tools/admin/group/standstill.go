package group

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	minStandstill = 30 * time.Second
	// LongStandstill is worth a mention at any pace. It is twice the default of max.poll.interval.ms.
	LongStandstill = 10 * time.Minute
	// maxDescribed limits the groups whose owners are read at once.
	maxDescribed = 8
)

// Waited returns the time for which a record has waited while the committed offset has not moved.
func Waited(p extensions.LaggingPartition) time.Duration {
	return time.Duration(min(p.AgeMs, p.StillMs)) * time.Millisecond
}

// UnusualWait returns the wait that the group's earlier pace no longer explains.
func UnusualWait(p extensions.LaggingPartition) time.Duration {
	return max(minStandstill, 3*time.Duration(p.PauseMs)*time.Millisecond)
}

// HasWaitedLong reports whether a partition's records have waited for longer than its pace explains.
func HasWaitedLong(p extensions.LaggingPartition) bool { return Waited(p) >= waitLimit(p) }

func waitLimit(p extensions.LaggingPartition) time.Duration {
	return min(UnusualWait(p), LongStandstill)
}

// isAdvancing reports whether the group is working off the backlog of a partition. A consumer that gets only new records
// there has time for its other partitions.
func isAdvancing(p extensions.LaggingPartition) bool {
	return p.StillMs < waitLimit(p).Milliseconds() && p.AgeMs >= minStandstill.Milliseconds()
}

// Standstills returns the partitions in which each group makes no progress. That may be intended.
//
// A partition does not count while its owner works off the backlog of another one, because librdkafka reads one
// partition after the other. A partition that is stuck at a record therefore shows once its owner has caught up elsewhere.
func Standstills(ctx context.Context, cl *kgo.Client, groups []extensions.LaggingGroup) map[string][]extensions.LaggingPartition {
	found := make([][]extensions.LaggingPartition, len(groups))
	parallel.For(maxDescribed, len(groups), func(i int) {
		found[i] = standstillsOf(groups[i], readOwners(ctx, cl, groups[i]))
	})
	byGroup := map[string][]extensions.LaggingPartition{}
	for i, g := range groups {
		byGroup[g.Group] = found[i]
	}
	return byGroup
}

// ownerMap has the member of each partition. In the nil map, all partitions have the same owner.
type ownerMap map[ids.TopicPartition]string

func (o ownerMap) of(p extensions.LaggingPartition) string {
	return o[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}]
}

// readOwners returns nil if the owners cannot change the verdict, or are not known.
func readOwners(ctx context.Context, cl *kgo.Client, g extensions.LaggingGroup) ownerMap {
	if g.Members < 2 || !slices.ContainsFunc(g.Partitions, HasWaitedLong) || !slices.ContainsFunc(g.Partitions, isAdvancing) {
		return nil
	}
	described, _ := Describe(ctx, cl, g.Group) // the errors of single partitions leave their owners valid
	if described == nil {
		return nil
	}
	out := ownerMap{}
	for _, p := range described.Partitions {
		out[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Member
	}
	return out
}

func standstillsOf(g extensions.LaggingGroup, members ownerMap) []extensions.LaggingPartition {
	isBusy := map[string]bool{}
	for _, p := range g.Partitions {
		if g.Members > 0 && isAdvancing(p) {
			isBusy[members.of(p)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(g.Partitions), func(p extensions.LaggingPartition) bool {
		return !HasWaitedLong(p) || isBusy[members.of(p)]
	})
}

// StandingStill returns the groups of some coordinators that stand still in a partition. It lacks those of a
// coordinator that does not answer, refuses the user, or is Apache Kafka.
func StandingStill(ctx context.Context, cl *kgo.Client, coordinators ...int32) map[string]bool {
	coordinators = slices.Compact(slices.Sorted(slices.Values(coordinators)))
	answers := make([][]extensions.LaggingGroup, len(coordinators))
	parallel.For(len(answers), len(answers), func(i int) {
		answers[i], _, _ = extensions.ListLagging.Send(ctx, cl.Broker(int(coordinators[i])).Request, extensions.None{})
	})
	still := map[string]bool{}
	for name, partitions := range Standstills(ctx, cl, slices.Concat(answers...)) {
		still[name] = len(partitions) > 0
	}
	return still
}
