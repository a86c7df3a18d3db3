package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
)

var offsetResetKey = prop.ShareAutoOffsetReset.Name()

func (p *planner) planQueues() {
	isDeclared := map[string]bool{}
	for _, t := range p.file.Topics {
		isDeclared[t.Name] = true
	}
	for _, q := range p.file.Queues {
		p.planQueue(q, isDeclared)
	}
}

func (p *planner) planQueue(q spec.Queue, isDeclared map[string]bool) {
	present := p.state.Queues[q.Name]
	change := QueueChange{From: q.From, IsNew: len(present.Topics) == 0 || q.TakesOver}
	// An interrupted run leaves the settings without offsets. It has created the topics after the settings.
	mayBeInterrupted := change.IsNew && q.From == "" && share.StartsAtBeginning(present.Own)
	if mayBeInterrupted {
		change.From = "earliest"
	}
	isUnfinished := present.Own[offsetResetKey] == share.StartOfNewTopics
	var awaited []string // an earlier run has left these topics to the workers
	for _, topic := range q.Topics {
		_, exists := p.state.Topics[topic]
		isStarted := slices.Contains(present.Topics, topic) && !slices.Contains(present.UnstartedTopics, topic)
		switch {
		case isUnfinished && exists && !isStarted && present.HasWorkers:
			awaited = append(awaited, topic)
			continue
		case isUnfinished && exists && !isStarted:
			change.NewTopics = append(change.NewTopics, topic)
		case slices.Contains(present.Topics, topic) && q.TakesOver:
			change.StartedTopics = append(change.StartedTopics, topic)
		case slices.Contains(present.Topics, topic):
			continue
		case !exists && !isDeclared[topic]:
			p.problems.Add(q.At.Of("topics"), "there is no topic %s: declare it under topics", topic)
		case !exists:
			change.NewTopics = append(change.NewTopics, topic)
		case present.HasWorkers && share.StartsAtBeginning(present.Own) && change.From != "latest":
			p.warn(q.At.Sprintf("the queue %s gets %s from the beginning when its workers subscribe to it",
				q.Name, topic))
			continue
		default:
			change.ExistingTopics = append(change.ExistingTopics, topic)
		}
		p.show(Change{Action: Add, Kind: "queue", Name: q.Name, Key: "topic", New: topic})
	}
	if mayBeInterrupted && len(change.ExistingTopics) > 0 {
		p.warn(q.At.Sprintf(`the queue %s gets the existing records, because it already has %s=earliest: `+
			`"from: latest" skips them`, q.Name, offsetResetKey))
	}
	if shortfall := p.state.Support.Shortfall(); shortfall != "" && change.IsNew {
		p.warn(q.At.Sprintf("the queue %s: %s", q.Name, shortfall))
	}
	wanted := p.withQueueDefaults(q, change, present.Own)
	if len(awaited) > 0 {
		wanted[offsetResetKey] = share.StartOfNewTopics
		p.warn(q.At.Sprintf("%s", AwaitsWorkers(q.Name, awaited)))
	}
	reset := cmp.Or(wanted[offsetResetKey], present.Own[offsetResetKey], share.Defaults[offsetResetKey])
	if len(change.NewTopics) > 0 && (isUnfinished || q.From == "latest" || reset != "earliest") {
		change.FinalReset = reset
	}
	r := resource{kind: queueKind, name: q.Name, at: q.At, present: present.Settings}
	change.Edit = p.planSettings(r, wanted)
	result := map[string]string{}
	maps.Copy(result, present.Own)
	maps.Copy(result, change.Set)
	p.checkQueueSettings(q, change.Set, result)
	if present.HasWorkers {
		p.checkWorkers(q, change, result)
	}
	if !change.isEmpty() || len(change.ExistingTopics)+len(change.StartedTopics)+len(change.NewTopics) > 0 {
		p.Queues = append(p.Queues, change)
	}
}

// AwaitsWorkers returns the warning for a queue that keeps share.StartOfNewTopics after a run.
func AwaitsWorkers(queue string, topics []string) string {
	return "the queue " + queue + " starts all further topics at their beginning, until its workers have fetched " +
		human.Some(topics) + ": apply the file again after that"
}

// checkWorkers postpones a queue with a topic that the running workers would start elsewhere than declared.
// Brokers set start offsets only for a group without members.
func (p *planner) checkWorkers(q spec.Queue, change QueueChange, settings map[string]string) {
	startsAtBeginning := share.StartsAtBeginning(settings) || change.IsNew && settings[offsetResetKey] == ""
	if topics := change.ExistingTopics; len(topics) > 0 && (!startsAtBeginning || change.From != "earliest") {
		p.blockedQueues = append(p.blockedQueues, q.Name)
		p.postponed.Add(q.At.Of("topics"), "the queue %s has running workers, which could not start %s as declared: "+
			`stop them, or write "from: earliest" and set "%s: earliest"`, q.Name, topics[0], offsetResetKey)
	}
}

// withoutQueues returns a file without these queues and their missing topics, whose first jobs they would skip.
// It also omits the other queues that need such a topic. The second result names all that is omitted.
func withoutQueues(f *spec.File, s *State, names []string) (rest *spec.File, omitted []string) {
	rest = new(*f)
	rest.Queues = slices.Clone(f.Queues)
	isHeld := map[string]bool{}
	held := func(topic string) bool { return isHeld[topic] }
	mustWait := func(q spec.Queue) bool {
		return slices.Contains(names, q.Name) || slices.ContainsFunc(q.Topics, held) || held(q.Config[letterTopicKey])
	}
	for i := slices.IndexFunc(rest.Queues, mustWait); i >= 0; i = slices.IndexFunc(rest.Queues, mustWait) {
		omitted = append(omitted, "queue "+rest.Queues[i].Name)
		for _, topic := range rest.Queues[i].Topics {
			if _, exists := s.Topics[topic]; !exists && !isHeld[topic] {
				isHeld[topic] = true
				omitted = append(omitted, "topic "+topic)
			}
		}
		rest.Queues = slices.Delete(rest.Queues, i, i+1)
	}
	rest.Topics = slices.DeleteFunc(slices.Clone(f.Topics), func(t spec.Topic) bool { return held(t.Name) })
	return rest, omitted
}

// withQueueDefaults makes pruning return to the defaults of a queue. Kafka's defaults would deliver aborted records.
// It also shows the share.auto.offset.reset that package share gives an existing queue.
func (p *planner) withQueueDefaults(q spec.Queue, change QueueChange, own map[string]string) map[string]string {
	wanted := map[string]string{}
	needsReset := !change.IsNew && len(change.NewTopics) > 0 && own[offsetResetKey] == ""
	if needsReset || own[offsetResetKey] == share.StartPending || own[offsetResetKey] == share.StartOfNewTopics {
		wanted[offsetResetKey] = share.Defaults[offsetResetKey]
	}
	for key, value := range share.Defaults {
		if own[key] != "" && p.prunes(Settings, q.Name) {
			wanted[key] = value
		}
	}
	maps.Copy(wanted, q.Config)
	return wanted
}

// checkQueueSettings gets the settings that change, and all that the queue has afterwards.
func (p *planner) checkQueueSettings(q spec.Queue, set, result map[string]string) {
	if _, isSet := q.Config[share.PausedKey]; isSet {
		p.problems.Add(q.At, "%s is no part of a queue's definition: remove it, and use 'gregor share pause' and 'resume'", share.PausedKey)
	}
	if share.LacksOrder(set, result) { // package share would name the flags of its command
		p.problems.Add(q.At, `%s and %s need an order: add "%s: key"`,
			prop.GregorShareOrderBlockEnable.Name(), prop.GregorShareOrderMaxRecords.Name(),
			prop.GregorShareOrder.Name())
	}
}
