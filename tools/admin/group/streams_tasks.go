package group

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// CompareUrgency puts first the tasks that do not run, then those that warm up, those that move, and the slowest.
func CompareUrgency(a, b Task) int {
	rank := func(t *Task) int {
		return slices.Index([]bool{t.Active == nil || t.Active.Lag > 0, len(t.Warmups) > 0, t.MovesTo != "", true}, true)
	}
	return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.Lag, a.Lag))
}

type taskID struct {
	subtopology string
	partition   int32
}

// addTasks adds the topology and the tasks of a streams group to the report, and their partitions to own.
func (r *Report) addTasks(counts PartitionCounts, own owners) {
	g, inputs := r.described, r.described.Inputs()
	r.Streams = &Streams{Problems: g.Problems(counts), Subtopologies: []Subtopology{}, Tasks: g.tasks(counts)}
	for _, s := range g.Subtopologies() {
		tasks, _ := counts.largest(inputs[s.SubtopologyID])
		r.Streams.Subtopologies = append(r.Streams.Subtopologies, Subtopology{s.SubtopologyID, tasks,
			append([]string{}, inputs[s.SubtopologyID]...), append([]string{}, topicNames(s.StateChangelogTopics)...)})
	}
	slices.SortFunc(r.Streams.Subtopologies, func(a, b Subtopology) int { return compareIDs(a.ID, b.ID) })
	owned, pending := map[string]int{}, map[string]int{}
	for _, t := range r.Streams.Tasks {
		for _, topic := range inputs[t.Subtopology] {
			if t.Partition >= counts[topic] { // the inputs of a task that joins nothing may differ in size
				continue
			}
			if pending[t.MovesTo]++; t.Active != nil {
				owned[t.Active.Member]++
				own.add(topic, []int32{t.Partition}, t.Active.Member)
			}
		}
	}
	for i := range r.Members {
		m := &r.Members[i]
		m.Partitions, m.Pending = owned[m.ID], pending[m.ID]
	}
}

// compareIDs orders subtopologies. Kafka Streams numbers them, and 10 comes after 9.
func compareIDs(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// tasks returns the tasks that the inputs require or a member has, in order, and without their lag.
func (g *StreamsGroup) tasks(counts PartitionCounts) []Task {
	out, index := []Task{}, map[taskID]int{}
	task := func(id taskID) *Task {
		if _, ok := index[id]; !ok {
			index[id] = len(out)
			out = append(out, Task{ID: fmt.Sprintf("%s_%d", id.subtopology, id.partition), Subtopology: id.subtopology, Partition: id.partition,
				Standbys: []Replica{}, Warmups: []Replica{}, Lag: -1})
		}
		return &out[index[id]]
	}
	for id, topics := range g.Inputs() {
		n, _ := counts.largest(topics)
		for p := range n {
			task(taskID{id, p})
		}
	}
	for i := range g.Members {
		m := &g.Members[i]
		replica := replicasOf(m)
		eachTask(m.Assignment.ActiveTasks, func(id taskID) { task(id).Active = new(replica(id)) })
		eachTask(m.Assignment.StandbyTasks, func(id taskID) { t := task(id); t.Standbys = append(t.Standbys, replica(id)) })
		eachTask(m.Assignment.WarmupTasks, func(id taskID) { t := task(id); t.Warmups = append(t.Warmups, replica(id)) })
		eachTask(m.TargetAssignment.ActiveTasks, func(id taskID) { task(id).MovesTo = m.MemberID })
	}
	byMember := func(a, b Replica) int { return cmp.Compare(a.Member, b.Member) }
	for i := range out {
		t := &out[i]
		if t.Active != nil && t.Active.Member == t.MovesTo {
			t.MovesTo = ""
		}
		slices.SortFunc(t.Standbys, byMember)
		slices.SortFunc(t.Warmups, byMember)
	}
	slices.SortFunc(out, func(a, b Task) int {
		return cmp.Or(compareIDs(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

func eachTask(list []kmsg.TaskIDs, do func(taskID)) {
	for _, t := range list {
		for _, p := range t.Partitions {
			do(taskID{t.SubtopologyID, p})
		}
	}
}

// replicasOf returns a function that describes a member's copy of a task.
func replicasOf(m *kmsg.StreamsGroupDescribeResponseGroupMember) func(taskID) Replica {
	restored, ends := knownOffsets(m.TaskOffsets), knownOffsets(m.TaskEndOffsets)
	return func(id taskID) Replica {
		at, hasOffset := restored[id]
		if end, hasEnd := ends[id]; hasOffset && hasEnd {
			return Replica{m.MemberID, max(end-at, 0)}
		}
		return Replica{m.MemberID, -1}
	}
}

// knownOffsets leaves out the values that stand for "not known": Kafka Streams reports the largest number until it has
// read the end of a changelog.
func knownOffsets(list []kmsg.TaskOffset) map[taskID]int64 {
	out := make(map[taskID]int64, len(list))
	for _, o := range list {
		if o.Offset >= 0 && o.Offset < math.MaxInt64 {
			out[taskID{o.SubtopologyID, o.Partition}] = o.Offset
		}
	}
	return out
}

// addTaskLags sums the lags of the report's partitions for each task.
func (r *Report) addTaskLags(failed map[ids.TopicPartition]bool) {
	lags, inputs := make(map[ids.TopicPartition]int64, len(r.Partitions)), r.described.Inputs()
	for _, p := range r.Partitions {
		lags[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Lag
	}
	for i := range r.Streams.Tasks {
		t := &r.Streams.Tasks[i]
		for _, topic := range inputs[t.Subtopology] {
			tp := ids.TopicPartition{Topic: topic, Partition: t.Partition}
			if failed[tp] {
				t.Lag = -1
				break
			}
			if lag, ok := lags[tp]; ok && lag >= 0 {
				t.Lag = max(t.Lag, 0) + lag
			}
		}
	}
}
