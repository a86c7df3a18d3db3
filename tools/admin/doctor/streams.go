package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// largeStateBytes is the size of a task's changelogs from which a missing standby is reported. A smaller state is
// usually restored in less time than the coordinator needs to detect the failure of a process.
const largeStateBytes = 1e9

const (
	streamsCheck  = "streams groups"
	standbysCheck = "standbys of streams groups"
)

// streamsGroups is a check that reports streams groups that are not ready, and those that need standbys.
func (e *examination) streamsGroups(ctx context.Context) {
	var notReady, unprotected []*group.StreamsGroup
	describe := func(r *Report, v *visit) []*group.StreamsGroup { return r.describeStreams(ctx, v) }
	for _, own := range askEach(e.Report, e.answering, describe) {
		for _, g := range own {
			if g.State == group.NotReady {
				notReady = append(notReady, g)
			} else if lacksStandbys(g) {
				unprotected = append(unprotected, g)
			}
		}
	}
	byName := func(a, b *group.StreamsGroup) int { return cmp.Compare(a.Group, b.Group) }
	if slices.SortFunc(notReady, byName); len(notReady) > 0 {
		e.notReady(ctx, e.answering[0], notReady)
	}
	if slices.SortFunc(unprotected, byName); len(unprotected) > 0 {
		e.standbys(ctx, e.answering, unprotected)
	}
}

// describeStreams returns the streams groups with members that a broker coordinates.
func (r *Report) describeStreams(ctx context.Context, v *visit) (out []*group.StreamsGroup) {
	states, err := group.OfType(ctx, v, "streams")
	maps.DeleteFunc(states, func(_, state string) bool { return state == "Empty" })
	if !r.answered(streamsCheck, err) || len(states) == 0 {
		return nil
	}
	req := &kmsg.StreamsGroupDescribeRequest{Groups: slices.Collect(maps.Keys(states))}
	resp, err := req.RequestWith(ctx, v)
	if !r.answered(streamsCheck, err) {
		return nil
	}
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if err := kerr.ErrorForCode(g.ErrorCode); !errors.Is(err, kerr.GroupIDNotFound) && r.answered(streamsCheck, err) {
			out = append(out, &group.StreamsGroup{StreamsGroupDescribeResponseGroup: g, Coordinator: v.broker})
		}
	}
	return out
}

func (r *Report) notReady(ctx context.Context, v *visit, groups []*group.StreamsGroup) {
	// The metadata of the visit is older than the states, and may lack new topics.
	m, err := admin.Metadata(ctx, v, nil)
	if !r.answered(streamsCheck, err) {
		return
	}
	counts := group.PartitionCounts{}
	for _, t := range m.Topics {
		counts[*t.Topic] = int32(len(t.Partitions))
	}
	for _, g := range groups {
		for _, p := range g.Problems(counts) {
			r.add(StreamsNotReady, "streams group "+g.Group, "it is not ready, so it processes nothing: "+p.Problem, p.Fix)
		}
	}
}

// lacksStandbys reports whether a group has state and a second process that could keep a standby, but is to have none.
func lacksStandbys(g *group.StreamsGroup) bool {
	several := false
	for _, m := range g.Members {
		if slices.ContainsFunc(m.TargetAssignment.StandbyTasks, func(t kmsg.TaskIDs) bool { return len(t.Partitions) > 0 }) {
			return false
		}
		several = several || m.ProcessID != g.Members[0].ProcessID
	}
	return several && slices.ContainsFunc(g.Subtopologies(), func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
		return len(s.StateChangelogTopics) > 0
	})
}

// standbys reports the groups with a large state, unless their number of standbys was set on purpose.
func (r *Report) standbys(ctx context.Context, brokers []*visit, groups []*group.StreamsGroup) {
	sizes, key := r.changelogSizes(ctx, brokers, groups), prop.StreamsNumStandbyReplicas.Name()
	var large []string
	largest := map[string]int64{}
	for _, g := range groups {
		if largest[g.Group] = largestState(g, sizes); largest[g.Group] >= largeStateBytes {
			large = append(large, g.Group)
		}
	}
	resources, err := r.askConfigs(ctx, brokers[0], standbysCheck, kmsg.ConfigResourceTypeGroupConfig, large, key)
	if !r.answered(standbysCheck, err) {
		return
	}
	byDefault := func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == key && c.Value != nil && *c.Value == "0" && c.Source != kmsg.ConfigSourceGroupConfig
	}
	for _, g := range resources {
		if r.answered(standbysCheck, kerr.ErrorForCode(g.ErrorCode)) && slices.ContainsFunc(g.Configs, byDefault) {
			r.add(StreamsNoStandbys, "streams group "+g.ResourceName,
				fmt.Sprintf("it has no standbys, so after the failure of a process a task stops until up to %s of changelogs are read", human.Bytes(largest[g.ResourceName])),
				fmt.Sprintf("Run 'gregor config set group %s %s=1', or set 0 to accept that; the application's num.standby.replicas has no effect", g.ResourceName, key))
		}
	}
}

// changelogSizes returns the bytes of the largest replica of each partition of the groups' changelogs.
func (r *Report) changelogSizes(ctx context.Context, brokers []*visit, groups []*group.StreamsGroup) map[ids.TopicPartition]int64 {
	topics, changelogs := admin.TopicsOf(brokers[0].metadata), []ids.TopicPartition{}
	for _, g := range groups {
		for _, s := range g.Subtopologies() {
			for _, t := range s.StateChangelogTopics {
				changelogs = append(changelogs, topics.Partitions(t.Topic)...)
			}
		}
	}
	sizes := map[ids.TopicPartition]int64{}
	byBroker := askEach(r, brokers, func(r *Report, v *visit) []kmsg.DescribeLogDirsResponseDir {
		resp, err := admin.DescribeLogDirs(ctx, v, changelogs, extensions.VisibleSizesTag.Set)
		if !r.answered(standbysCheck, err) {
			return nil
		}
		return resp.Dirs
	})
	for _, dirs := range byBroker {
		for _, d := range dirs { // the check of the disks reports their errors
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					tp := ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}
					sizes[tp] = max(sizes[tp], p.Size)
				}
			}
		}
	}
	return sizes
}

// largestState returns the bytes of the changelogs of the group's largest task.
func largestState(g *group.StreamsGroup, sizes map[ids.TopicPartition]int64) (largest int64) {
	changelogs := map[string][]kmsg.TopicInfo{}
	for _, s := range g.Subtopologies() {
		changelogs[s.SubtopologyID] = s.StateChangelogTopics
	}
	for _, m := range g.Members {
		for _, tasks := range m.TargetAssignment.ActiveTasks {
			for _, p := range tasks.Partitions {
				var sum int64
				for _, t := range changelogs[tasks.SubtopologyID] {
					sum += sizes[ids.TopicPartition{Topic: t.Topic, Partition: p}]
				}
				largest = max(largest, sum)
			}
		}
	}
	return largest
}
