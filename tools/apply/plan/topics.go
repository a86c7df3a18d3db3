package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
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

// QueueNames returns the queues that a plan for the file must read.
func QueueNames(f *spec.File) (names []string) {
	for _, q := range f.Queues {
		names = append(names, q.Name)
	}
	return names
}

// withLetterTopics returns a copy of the file that also declares the missing dead-letter topics of the queues that change.
// A queue keeps the name of a deleted dead-letter topic, so an export can name a topic that it does not declare.
func withLetterTopics(f *spec.File, s *State) *spec.File {
	out := *f
	out.Topics = slices.Clone(f.Topics)
	for _, q := range f.Queues {
		name := q.Config[letterTopicKey]
		_, exists := s.Topics[name]
		if name == "" || exists || !s.Queues[q.Name].needsLetterTopic(q) {
			continue
		}
		i := slices.IndexFunc(out.Topics, func(t spec.Topic) bool { return t.Name == name })
		if i < 0 {
			i = len(out.Topics)
			out.Topics = append(out.Topics, spec.Topic{At: q.At.Of(letterTopicKey), Name: name})
		}
		settings := map[string]string{takesLettersKey: "true"}
		maps.Copy(settings, out.Topics[i].Config)
		out.Topics[i].Config = settings
	}
	return &out
}

// needsLetterTopic reports whether the queue gets another dead-letter topic, or begins to read a topic.
func (present Queue) needsLetterTopic(q spec.Queue) bool {
	isNew := func(topic string) bool { return !slices.Contains(present.Topics, topic) }
	return q.Config[letterTopicKey] != present.Own[letterTopicKey] || slices.ContainsFunc(q.Topics, isNew)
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
	t.Config = p.planSettings(resource{kind: topicKind, name: t.Name, at: t.At, isNew: true}, t.Config).Set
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

var (
	letterTopicKey  = prop.ErrorsDeadletterqueueTopicName.Name()
	copyRecordsKey  = prop.ErrorsDeadletterqueueCopyRecordEnable.Name()
	takesLettersKey = prop.ErrorsDeadletterqueueGroupEnable.Name()
)

func (p *planner) planQueues() {
	declared := map[string]*spec.Topic{}
	for i, t := range p.file.Topics {
		declared[t.Name] = &p.file.Topics[i]
	}
	for _, q := range p.file.Queues {
		p.planQueue(q, declared)
	}
}

func (p *planner) planQueue(q spec.Queue, declared map[string]*spec.Topic) {
	present := p.state.Queues[q.Name]
	change := QueueChange{Queue: spec.Queue{At: q.At, Name: q.Name, From: q.From}, ExistingTopics: []string{}}
	for _, topic := range q.Topics {
		if slices.Contains(present.Topics, topic) {
			continue
		}
		if _, exists := p.state.Topics[topic]; exists {
			change.ExistingTopics = append(change.ExistingTopics, topic)
		} else if declared[topic] == nil {
			p.problems.Add(q.At.Of("topics"), "there is no topic %s: declare it under topics", topic)
		}
		change.Topics = append(change.Topics, topic)
		p.show(Change{Action: Add, Kind: "queue", Name: q.Name, Key: "topic", New: topic})
	}
	if present.HasWorkers && len(change.Topics) > 0 { // brokers set start offsets only for a group without members
		p.problems.Add(q.At.Of("topics"), "the queue %s has running workers: stop them, or list %s here after they have subscribed to it", q.Name, change.Topics[0])
	}
	r := resource{kind: queueKind, name: q.Name, at: q.At, present: present.Settings, isNew: len(present.Topics) == 0}
	edit := p.planSettings(r, p.withQueueDefaults(q, present.Own))
	p.checkOrder(edit, present.Own)
	if name := q.Config[letterTopicKey]; name != "" && present.needsLetterTopic(q) {
		p.checkLetterTopic(q, name, declared[name])
	}
	if !edit.isEmpty() {
		p.QueueEdits = append(p.QueueEdits, edit)
	}
	if !edit.isEmpty() || len(change.Topics) > 0 {
		change.Config = edit.Set
		p.Queues = append(p.Queues, change)
	}
}

// withQueueDefaults makes pruning return to the defaults of a queue. Kafka's defaults would deliver aborted records.
func (p *planner) withQueueDefaults(q spec.Queue, own map[string]string) map[string]string {
	wanted := map[string]string{}
	getsLetterTopic := q.Config[letterTopicKey] != "" && q.Config[letterTopicKey] != own[letterTopicKey]
	if getsLetterTopic && own[copyRecordsKey] == "" {
		wanted[copyRecordsKey] = share.Defaults[copyRecordsKey]
	}
	for key, value := range share.Defaults {
		if own[key] != "" && p.prunes(Settings, q.Name) {
			wanted[key] = value
		}
	}
	maps.Copy(wanted, q.Config)
	return wanted
}

// checkOrder names the settings, where package share would name the flags of its command.
func (p *planner) checkOrder(edit Edit, own map[string]string) {
	order, block, maxRecords := prop.GregorShareOrder.Name(), prop.GregorShareOrderBlockEnable.Name(), prop.GregorShareOrderMaxRecords.Name()
	needsOrder := edit.Set[block] == "true" || edit.Set[maxRecords] != ""
	if needsOrder && cmp.Or(edit.Set[order], own[order], "none") == "none" {
		p.problems.Add(edit.At, `%s and %s need an order: add "%s: key"`, block, maxRecords, order)
	}
}

// checkLetterTopic ensures that the creation of a queue changes no topic that the plan does not show.
func (p *planner) checkLetterTopic(q spec.Queue, name string, declared *spec.Topic) {
	value := p.state.Topics[name].Own[takesLettersKey]
	if declared != nil && declared.Config[takesLettersKey] != "" {
		value, _ = canonical(configs.Topic, takesLettersKey, declared.Config[takesLettersKey]) // the topic reports the error
	}
	if slices.Contains(q.Topics, name) {
		p.problems.Add(q.At.Of(letterTopicKey), "the queue reads its dead-letter topic %s: name another one", name)
	} else if !strings.EqualFold(value, "true") {
		p.problems.Add(q.At.Of(letterTopicKey), `%s is no dead-letter topic: declare it under topics, with "%s: true"`, name, takesLettersKey)
	}
}
