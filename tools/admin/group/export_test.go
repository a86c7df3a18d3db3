package group

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// LargeReport describes a streams group with many members, of which one warms up.
func LargeReport(t *testing.T, members, each int) *Report {
	g := groupOf("Reconciling", subtopology{SubtopologyID: "0", SourceTopics: []string{"a", "small"}, StateChangelogTopics: infos("log")})
	tasks := func(partitions ...int32) []kmsg.TaskIDs {
		return []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: partitions}}
	}
	for i := range int32(members) {
		var partitions []int32
		for p := range int32(each) {
			partitions = append(partitions, i*int32(each)+p)
		}
		a := kmsg.StreamsAssignment{ActiveTasks: tasks(partitions...)}
		g.Members = append(g.Members, kmsg.StreamsGroupDescribeResponseGroupMember{MemberID: fmt.Sprint("m", i), Assignment: a, TargetAssignment: a})
	}
	last := &g.Members[members-1]
	last.MemberID, last.Assignment, last.TargetAssignment.ActiveTasks = "new\n", kmsg.StreamsAssignment{WarmupTasks: tasks(70), StandbyTasks: tasks(80)}, tasks(70)
	last.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 70, Offset: 100}, {SubtopologyID: "0", Partition: 80}}
	last.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 70, Offset: 350}, {SubtopologyID: "0", Partition: 80, Offset: math.MaxInt64}}

	r, own := &Report{Group: "app"}, owners{}
	if err := r.streams(g); err != nil {
		t.Fatal(err)
	}
	r.addTasks(PartitionCounts{"a": int32(members * each), "small": 2}, own)
	r.Partitions = append(r.Partitions, []Partition{{Topic: "a", Partition: 1, Lag: 5}, {Topic: "small", Partition: 1, Lag: 6}, {Topic: "a", Partition: 80, Lag: 9}, {Topic: "a", Lag: 99}}...)
	r.addTaskLags(map[ids.TopicPartition]bool{{Topic: "small"}: true})
	if len(own["a"]) != (members-1)*each || len(own["small"]) != 2 {
		t.Errorf("the members own %d and %d partitions", len(own["a"]), len(own["small"]))
	}
	return r
}
