package group

import (
	"cmp"
	"fmt"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
	"strings"
)

// NotReady is the state of a streams group whose topics do not fit its topology. Its members have no tasks.
const NotReady = "NotReady"

// Problem is a reason why a streams group is not ready.
type Problem struct {
	Problem string `json:"problem"`
	Fix     string `json:"cure"`
}

// Problems returns why the group is not ready, or nothing in other states. The coordinator tells only the members, so
// the reasons are derived from the topology and the topics.
func (g *StreamsGroup) Problems(counts PartitionCounts) []Problem {
	if g.State != NotReady {
		return []Problem{}
	}
	if missing := counts.missing(slices.Sorted(maps.Keys(g.SourceTopics()))); len(missing) > 0 {
		return []Problem{{topicsAre(missing, "source") + " missing", "Run 'gregor topic create " + ShortList(missing, " ") + "', or correct the application; 'gregor topic undelete' brings back a deleted topic"}}
	}
	if wrong := g.wrongCounts(counts); len(wrong) > 0 {
		return []Problem{{fmt.Sprintf("%s the wrong number of partitions: %s", human.Count(len(wrong), "internal topic has", "internal topics have"), ShortList(wrong, ", ")),
			"Stop the application, and let it rebuild its state with 'gregor group reset " + g.Group + " --to earliest --delete-internal-topics --execute'"}}
	}
	out := g.unequalSources(counts)
	if missing := counts.missing(g.internalTopics()); len(missing) > 0 {
		out = append(out, Problem{topicsAre(missing, "internal") + " missing",
			"If that lasts, allow the application's user to CREATE them, and check that there are brokers for its replication.factor"})
	}
	if len(out) == 0 {
		out = append(out, Problem{"its topics exist, and show no cause", "If that lasts, read the status in the application's log"})
	}
	return out
}

func (c PartitionCounts) missing(topics []string) []string {
	return slices.DeleteFunc(topics, func(topic string) bool { return c[topic] > 0 })
}

func topicsAre(topics []string, kind string) string {
	if len(topics) == 1 {
		return fmt.Sprintf("the %s topic %s is", kind, topics[0])
	}
	return fmt.Sprintf("the %s topics %s are", kind, ShortList(topics, ", "))
}

// wrongCounts describes the internal topics whose partition count is certainly wrong.
func (g *StreamsGroup) wrongCounts(counts PartitionCounts) (out []string) {
	inputs, sources := g.Inputs(), g.SourceTopics()
	tasks, written := map[string]int32{}, map[string]int32{} // 0 and -1 mean that an input is missing
	for _, s := range g.Subtopologies() {
		n, complete := counts.largest(inputs[s.SubtopologyID])
		if complete {
			tasks[s.SubtopologyID] = n
		}
		for _, topic := range s.RepartitionSinkTopics {
			if !complete {
				written[topic] = -1
			} else if written[topic] >= 0 {
				written[topic] = max(written[topic], n)
			}
		}
	}
	check := func(t kmsg.TopicInfo, want int32) {
		if t.NumPartitions > 0 {
			want = t.NumPartitions
		}
		if have := counts[t.Topic]; have > 0 && want > 0 && have != want && !sources[t.Topic] {
			out = append(out, fmt.Sprintf("%s has %d and needs %d", t.Topic, have, want))
		}
	}
	for _, s := range g.Subtopologies() {
		for _, t := range s.RepartitionSourceTopics {
			if len(inputs[s.SubtopologyID]) == 1 {
				check(t, written[t.Topic])
				tasks[s.SubtopologyID] = cmp.Or(t.NumPartitions, max(written[t.Topic], 0), tasks[s.SubtopologyID])
			} else {
				check(t, 0) // a join gives it the count of the other input, and the response does not show joins
			}
		}
		for _, t := range s.StateChangelogTopics {
			check(t, tasks[s.SubtopologyID])
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// unequalSources describes the subtopologies whose inputs differ in size. That is wrong only for the inputs of a join.
func (g *StreamsGroup) unequalSources(counts PartitionCounts) (out []Problem) {
	inputs := g.Inputs()
	for _, s := range g.Subtopologies() {
		var sizes []string
		largest, _ := counts.largest(inputs[s.SubtopologyID])
		differ := false
		for _, topic := range inputs[s.SubtopologyID] {
			if n := counts[topic]; n > 0 {
				sizes, differ = append(sizes, fmt.Sprintf("%s has %d", topic, n)), differ || n != largest
			}
		}
		if differ {
			out = append(out, Problem{fmt.Sprintf("the inputs of subtopology %s differ in their number of partitions: %s", s.SubtopologyID, ShortList(sizes, ", ")),
				"If the application joins them, give them the same number, or repartition one before the join"})
		}
	}
	return out
}

// maxNames is the number of names that a line of text lists.
const maxNames = 5

// ShortList joins the first names, and counts the others.
func ShortList(names []string, separator string) string {
	if len(names) <= maxNames {
		return strings.Join(names, separator)
	}
	return fmt.Sprintf("%s … (%d more)", strings.Join(names[:maxNames], separator), len(names)-maxNames)
}
