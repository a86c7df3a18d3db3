package sharemembers

import (
	"maps"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterOffsets handles an AlterShareGroupOffsets. It creates the group if the group does not exist.
// The answer has an entry for every partition of the request. The partitions without an error are also
// in Decision.Initialize, in the same order.
func (gs *Groups) AlterOffsets(req *kmsg.AlterShareGroupOffsetsRequest, ctx modern.DecisionContext) ([]kmsg.AlterShareGroupOffsetsResponseTopic, Decision, *modern.Refusal) {
	g := gs.Get(req.GroupID)
	isNew := g == nil
	if isNew {
		g = gs.createGroup(req.GroupID)
	}
	if len(g.List) > 0 {
		return nil, Decision{}, modern.Refuse(kerr.NonEmptyGroup, "The group is not empty.")
	}
	init := &Initialization{Group: g.ID, Epoch: g.Epoch, copied: map[int]deliverystate.State{}}
	out := make([]kmsg.AlterShareGroupOffsetsResponseTopic, 0, len(req.Topics))
	named := frame.Repeats[ids.TopicIDPartition]{}
	for _, t := range req.Topics {
		known, _ := ctx.Image.Topic(t.Topic)
		r := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		r.Topic, r.TopicID = t.Topic, known.ID
		for _, p := range t.Partitions {
			a := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			a.Partition = p.Partition
			tp := ids.TopicIDPartition{Topic: known.ID, Partition: p.Partition}
			first, bad := deliverystate.InitialState(ids.Offset(p.StartOffset), &p.UnknownTags)
			switch {
			case p.Partition < 0 || p.Partition >= known.Partitions:
				a.ErrorCode, a.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &unknownPartition
			case named.TooMany(tp):
				a.ErrorCode, a.ErrorMessage = kerr.InvalidRequest.Code, &kerr.InvalidRequest.Description
			case bad != nil:
				a.ErrorCode, a.ErrorMessage = bad.Code, &bad.Description
			default:
				if first.Replaces {
					init.copied[len(init.Partitions)] = first
				}
				init.Partitions = append(init.Partitions, tp)
				init.Offsets = append(init.Offsets, ids.Offset(p.StartOffset))
			}
			r.Partitions = append(r.Partitions, a)
		}
		out = append(out, r)
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	if len(init.Partitions) > 0 {
		if isNew && g.Epoch != modern.FirstEpoch { // without a record, a group has the first epoch
			c.out = append(c.out, epochRecord(g.ID, g.Epoch, g.Hash))
		}
		c.beginInitialization(init)
	}
	return out, c.decision(), nil
}

var (
	unknownPartition = "This server does not host this topic-partition."
	nothingToDelete  = "There is no offset information to delete."
)

// DeleteOffsets begins a DeleteShareGroupOffsets. It returns the partitions whose state must be
// deleted, and the answers for topics that have no such partition. After the states of a topic are
// deleted, call StatesDeleted.
func (gs *Groups) DeleteOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, ctx modern.DecisionContext) ([]ids.TopicIDPartition, []kmsg.DeleteShareGroupOffsetsResponseTopic, Decision, *modern.Refusal) {
	g := gs.Get(req.GroupID)
	switch {
	case g == nil:
		return nil, nil, Decision{}, modern.Refuse(kerr.GroupIDNotFound, "Group %s not found.", req.GroupID)
	case len(g.List) > 0:
		return nil, nil, Decision{}, modern.Refuse(kerr.NonEmptyGroup, "The group is not empty.")
	}
	states := g.states.clone()
	var gone []ids.TopicIDPartition
	var forgotten []runtime.Record
	var bad []kmsg.DeleteShareGroupOffsetsResponseTopic
	for _, topic := range req.Topics {
		t, exists := ctx.Image.Topic(topic.Topic)
		list := states.delete(t)
		if gone = append(gone, list...); len(list) > 0 {
			continue
		}
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		r.Topic, r.ErrorCode, r.ErrorMessage = topic.Topic, kerr.UnknownTopicOrPartition.Code, &nothingToDelete
		if !exists {
			r.ErrorMessage = &unknownPartition
		}
		if g.IsQueue() { // it may wait for the topic to be created again
			if tombstone := gs.cfg.Starts.DeleteTopic(g.ID, topic.Topic); len(tombstone) > 0 {
				forgotten = append(forgotten, tombstone...)
				r.ErrorCode, r.ErrorMessage = 0, nil
			}
		}
		bad = append(bad, r)
	}
	if len(gone)+len(forgotten) == 0 {
		return nil, bad, Decision{}, nil
	}
	d := g.write(states.record(g.ID))
	d.Records = append(d.Records, forgotten...)
	return gone, bad, d, nil
}

// delete marks a topic as being deleted, and returns the partitions that may have a state. If an
// earlier deletion of the topic has failed, it returns all partitions of the topic.
func (s *partitionStates) delete(t modern.Topic) []ids.TopicIDPartition {
	partitions := s.initialized[t.ID].partitions
	if _, again := s.deleting[t.ID]; again && len(partitions) == 0 {
		for p := range t.Partitions {
			partitions = append(partitions, p)
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	delete(s.initialized, t.ID)
	s.deleting[t.ID] = t.Name
	out := make([]ids.TopicIDPartition, len(partitions))
	for i, p := range partitions {
		out[i] = ids.TopicIDPartition{Topic: t.ID, Partition: p}
	}
	return out
}

// StatesDeleted must be called after the share coordinator has deleted the states of these topics.
func (gs *Groups) StatesDeleted(group string, topics []ids.TopicID) Decision {
	g := gs.Get(group)
	if g == nil || len(topics) == 0 {
		return Decision{}
	}
	states := g.states.clone()
	for _, id := range topics {
		delete(states.deleting, id)
	}
	return g.write(states.record(group))
}

// DeleteStates begins the deletion of an empty group. It returns the partitions whose state has to be
// deleted before the group can be deleted. Topics that no longer exist are left out, because the share
// coordinator has deleted their state. The exception is a topic that can return, for which `kept` returns the number of partitions.
func (gs *Groups) DeleteStates(g *Group, img modern.Image, kept func(ids.TopicID) int32) ([]ids.TopicIDPartition, []runtime.Record) {
	states := g.states.clone()
	for _, id := range sortedTopics(states.initializing) {
		states.initialized.add(id, states.initializing[id].name, states.initializing[id].partitions)
	}
	candidates := maps.Clone(states.deleting)
	for id, t := range states.initialized {
		candidates[id] = t.name
	}
	states.initializing = topics{}
	var out []ids.TopicIDPartition
	for _, id := range sortedTopics(candidates) {
		if t, exists := img.TopicByID(id); exists {
			out = append(out, states.delete(t)...)
		} else if n := kept(id); n > 0 {
			out = append(out, states.delete(modern.Topic{ID: id, Name: candidates[id], Partitions: n})...)
		}
	}
	if len(out) == 0 {
		return nil, nil
	}
	states.initialized = topics{}
	return out, []runtime.Record{states.record(g.ID)}
}

// HasState reports whether the partition has a state, or is getting one.
func (g *Group) HasState(tp ids.TopicIDPartition) bool {
	return g.states.initialized.has(tp.Topic, tp.Partition) || g.states.initializing.has(tp.Topic, tp.Partition)
}

// Initialized returns the partitions that have a state. It leaves out topics that no longer exist.
func (g *Group) Initialized(img modern.Image) []ids.TopicIDPartition {
	var out []ids.TopicIDPartition
	for _, id := range sortedTopics(g.states.initialized) {
		if _, exists := img.TopicByID(id); !exists {
			continue
		}
		for _, p := range g.states.initialized[id].partitions {
			out = append(out, ids.TopicIDPartition{Topic: id, Partition: p})
		}
	}
	return out
}
