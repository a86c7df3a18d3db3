package topology

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
)

// Configured is a topology applied to the topics of one image.
type Configured struct {
	Subtopologies []Subtopology                   // ordered by ID; nil unless the topology is ready
	Status        *Status                         // nil if the topology is ready
	Create        []kmsg.CreateTopicsRequestTopic // the missing internal topics, ordered by name

	partitions map[string]int32 // the derived counts of internal topics
}

// Status says why the tasks of a topology cannot be assigned. Heartbeats return it.
type Status struct {
	Code   int8
	Detail string
}

// The values of Status.Code.
const (
	MissingSourceTopics          = 1
	IncorrectlyPartitionedTopics = 2
	MissingInternalTopics        = 3
)

// Subtopology is a subtopology whose topics all exist.
type Subtopology struct {
	ID       string
	Tasks    int32
	Stateful bool           // it has a changelog
	Inputs   []modern.Topic // source and repartition source topics, ordered by name
}

func wronglyPartitioned(format string, args ...any) *Status {
	detail := fmt.Sprintf(format, args...)
	return &Status{IncorrectlyPartitionedTopics, strings.ToValidUTF8(detail[:min(len(detail), maxStringBytes)], "")}
}

// Configure derives the tasks and the internal topics of a topology. A fault that creating or
// changing topics can fix is a Status of the result. Other faults are STREAMS_INVALID_TOPOLOGY, as
// are more than MaxTasks tasks. t need not have passed Check. The time is O(n log n) in the size of t.
func Configure(t *Topology, img modern.Image) (*Configured, *modern.Refusal) {
	if r := validate(t); r != nil {
		return nil, r
	}
	if missing := missingSources(t, img); len(missing) > 0 {
		return &Configured{Status: &Status{MissingSourceTopics, "Source topics " + summarize(missing) + " are missing."}}, nil
	}
	subs := inHashOrder(subtopologies(t), func(s *records.Subtopology) string { return s.SubtopologyID })
	counts := &partitionCounts{img: img, subs: subs, derived: map[string]int32{}}
	if r := counts.deriveRepartitions(); r != nil {
		return nil, r
	}
	if status := counts.copartition(); status != nil {
		return &Configured{Status: status}, nil
	}
	if r := counts.deriveChangelogs(); r != nil {
		return nil, r
	}
	subs = sortedByID(t)
	if create, status := checkInternalTopics(subs, counts); status != nil {
		return &Configured{Status: status, Create: create}, nil
	}
	c := &Configured{Subtopologies: make([]Subtopology, len(subs)), partitions: counts.derived}
	for i, s := range subs {
		sub := Subtopology{ID: s.SubtopologyID, Stateful: len(s.StateChangelogTopics) > 0}
		for _, name := range sortedSet(appendInputs(nil, s)) {
			topic, _ := img.Topic(name)
			sub.Inputs = append(sub.Inputs, topic)
			sub.Tasks = max(sub.Tasks, topic.Partitions)
		}
		c.Subtopologies[i] = sub
	}
	return c, nil
}

func missingSources(t *Topology, img modern.Image) []string {
	var missing []string
	for i := range t.Subtopologies {
		for _, name := range t.Subtopologies[i].SourceTopics {
			if _, ok := img.Topic(name); !ok {
				missing = append(missing, name)
			}
		}
	}
	return sortedSet(missing)
}

// checkInternalTopics returns no status if all internal topics exist with the expected counts.
func checkInternalTopics(subs []*records.Subtopology, counts *partitionCounts) ([]kmsg.CreateTopicsRequestTopic, *Status) {
	var names, missing []string
	internal := map[string]internalTopic{}
	for _, s := range subs {
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			t.Partitions = cmp.Or(t.Partitions, counts.derived[t.Name])
			internal[t.Name] = t
			names = append(names, t.Name)
		}
	}
	for _, name := range namesInHashOrder(required(counts.subs)) {
		want, isInternal := internal[name]
		if have, ok := counts.img.Topic(name); ok && isInternal && have.Partitions != want.Partitions {
			return nil, wronglyPartitioned("Existing topic %s has different number of partitions: expected %d, found %d", name, want.Partitions, have.Partitions)
		}
	}
	for _, name := range namesInHashOrder(names) {
		if _, ok := counts.img.Topic(name); !ok {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	status := &Status{MissingInternalTopics, "Internal topics are missing: " + summarize(missing)}
	var create []kmsg.CreateTopicsRequestTopic
	for _, name := range sortedSet(missing) {
		create = append(create, creatable(internal[name]))
	}
	return create, status
}

func creatable(t internalTopic) kmsg.CreateTopicsRequestTopic {
	out := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1)}
	for _, c := range t.TopicConfigs {
		out.Configs = append(out.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
	}
	return out
}

// summarize names the first three topics and counts the others.
func summarize(topics []string) string {
	const shown = 3
	var names []string
	for _, name := range topics[:min(len(topics), shown)] {
		names = append(names, fmt.Sprintf("%.249s", name))
	}
	text := strings.Join(names, ", ")
	if len(topics) > shown {
		text += fmt.Sprintf(" and %d additional topics", len(topics)-shown)
	}
	return text
}
