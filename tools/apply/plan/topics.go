package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

// TopicNames returns the topics that a plan for the file must read. A name can occur twice. The result is not nil.
func TopicNames(f *spec.File) []string {
	names := []string{}
	for _, t := range f.Topics {
		names = append(names, t.Name)
	}
	for _, q := range f.Queues {
		names = append(names, q.Topics...)
		if name := q.Config[letterTopicKey]; name != "" {
			names = append(names, name)
		}
	}
	return names
}

// NeedsTopicDefaults reports whether a plan for the file depends on State.TopicDefaults.
func NeedsTopicDefaults(f *spec.File) bool {
	return slices.ContainsFunc(f.Queues, func(q spec.Queue) bool { return q.Config[letterTopicKey] != "" }) ||
		slices.ContainsFunc(f.Topics, func(t spec.Topic) bool { return len(t.Defaults) > 0 })
}

// QueueNames returns the queues that a plan for the file must read.
func QueueNames(f *spec.File) (names []string) {
	for _, q := range f.Queues {
		names = append(names, q.Name)
	}
	return names
}

func (p *planner) planTopics() {
	// The controller compares a new name only with the topics that exist, so its validation misses a collision of two new ones.
	newNames := map[string]spec.Topic{}
	for _, t := range p.file.Topics {
		if present, exists := p.state.Topics[t.Name]; exists {
			p.alterTopic(t, present)
			continue
		}
		if admin.IsInternalTopic(t.Name) {
			p.warn(t.At.Sprintf("the brokers create %s at its first use: apply its settings again after that", t.Name))
			continue
		}
		metricName := strings.ReplaceAll(t.Name, ".", "_")
		if other, collides := newNames[metricName]; collides {
			p.problems.Add(t.At, "the topic %s collides with %s at %v, because '.' and '_' count as equal: rename one", t.Name, other.Name, other.At)
		}
		newNames[metricName] = t
		p.createTopic(t)
	}
}

func (p *planner) createTopic(t spec.Topic) {
	p.show(Change{Action: Add, Kind: "topic", Name: t.Name})
	if t.Partitions > 0 {
		p.show(Change{Action: Add, Kind: "topic", Name: t.Name, Key: "partitions", New: strconv.Itoa(t.Partitions)})
	}
	if t.Replicas > 0 {
		p.show(Change{Action: Add, Kind: "topic", Name: t.Name, Key: "replicas", New: strconv.Itoa(t.Replicas)})
	}
	t.Config = p.planSettings(resource{kind: topicKind, name: t.Name, at: t.At}, t.Config).Set
	p.NewTopics = append(p.NewTopics, t)
}

func (p *planner) alterTopic(t spec.Topic, present Topic) {
	changesBefore := len(p.Changes)
	p.planLayout(t, present)
	edit := p.planSettings(resource{kind: topicKind, name: t.Name, at: t.At, present: present.Settings}, t.Config)
	if !edit.isEmpty() {
		p.TopicEdits = append(p.TopicEdits, edit)
	}
	if len(p.Changes) > changesBefore && present.isClosed() {
		p.problems.Add(t.At, "a mirror or a restore manages the topic %s: change it after that has finished", t.Name)
	}
}

func (p *planner) planLayout(t spec.Topic, present Topic) {
	if t.Replicas > 0 && t.Replicas != present.Replicas {
		p.rejectLayout(t.At.Of("replicas"), "the replication factor of %s is %d: write that, or first run 'gregor topic set-replicas %[1]s %[3]d'",
			t.Name, present.Replicas, t.Replicas)
	} else if t.Replicas > 0 && present.OtherReplicas > 0 {
		p.warn(t.At.Of("replicas").Sprintf("the replication factor of %s is not %d in %d of its partitions: "+
			"run 'gregor topic set-replicas %[1]s %[2]d'", t.Name, t.Replicas, present.OtherReplicas))
		if !p.KeepsLayout {
			p.UnevenTopics = append(p.UnevenTopics, t.Name)
		}
	}
	switch {
	case t.Partitions == 0 || t.Partitions == present.Partitions:
	case t.Partitions < present.Partitions:
		p.rejectLayout(t.At.Of("partitions"), "the topic %s has %d partitions, and cannot have fewer: write %[2]d", t.Name, present.Partitions)
	case admin.IsInternalTopic(t.Name): // coordinators find their state by the number of partitions
		p.rejectLayout(t.At.Of("partitions"), "the internal topic %s has %d partitions, and cannot have more: write %[2]d", t.Name, present.Partitions)
	default:
		p.show(Change{Action: Alter, Kind: "topic", Name: t.Name, Key: "partitions",
			Old: strconv.Itoa(present.Partitions), New: strconv.Itoa(t.Partitions)})
		p.GrownTopics = append(p.GrownTopics, t)
	}
}

// rejectLayout reports a number of partitions or replicas that no plan can give an existing topic.
func (p *planner) rejectLayout(at spec.Position, format string, args ...any) {
	if p.KeepsLayout {
		p.warn(at.Sprintf(format, args...))
	} else {
		p.problems.Add(at, format, args...)
	}
}

func (t Topic) isClosed() bool {
	return t.Own[prop.GregorMirrorSource.Name()] != "" || admin.IsRestoring(t.Own)
}
