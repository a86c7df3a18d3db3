package sharemembers

import (
	"bytes"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// topicPartitions are partitions of one topic, in order. The slice is never changed.
type topicPartitions struct {
	name       string
	partitions []int32
}

type topics map[ids.TopicID]topicPartitions

func (t topics) has(id ids.TopicID, partition int32) bool {
	_, ok := slices.BinarySearch(t[id].partitions, partition)
	return ok
}

// add adds partitions of a topic.
func (t topics) add(id ids.TopicID, name string, partitions []int32) {
	all := append(slices.Clone(t[id].partitions), partitions...)
	slices.Sort(all)
	t[id] = topicPartitions{name, slices.Compact(all)}
}

// remove removes partitions of a topic. The partition numbers must be in ascending order.
func (t topics) remove(id ids.TopicID, partitions []int32) {
	left := slices.DeleteFunc(slices.Clone(t[id].partitions), func(p int32) bool {
		_, gone := slices.BinarySearch(partitions, p)
		return gone
	})
	if t[id] = (topicPartitions{t[id].name, left}); len(left) == 0 {
		delete(t, id)
	}
}

// byTopic calls f for each topic with the numbers of its partitions. It calls f again for partitions of
// that topic that are not next to the others in the slice.
func byTopic(list []ids.TopicIDPartition, f func(id ids.TopicID, partitions []int32)) {
	for len(list) > 0 {
		id, n := list[0].Topic, 0
		var partitions []int32
		for ; n < len(list) && list[n].Topic == id; n++ {
			partitions = append(partitions, list[n].Partition)
		}
		f(id, partitions)
		list = list[n:]
	}
}

// sortedTopics returns the ids of the topics in order.
func sortedTopics[V any](m map[ids.TopicID]V) []ids.TopicID {
	return slices.SortedFunc(maps.Keys(m), func(a, b ids.TopicID) int { return bytes.Compare(a[:], b[:]) })
}

// partitionStates lists the partitions for which the share coordinator stores a state of this group.
// It also lists the partitions whose state is being created or deleted.
type partitionStates struct {
	initializing, initialized topics
	deleting                  map[ids.TopicID]string // topic names by topic id
	// requested contains the partitions whose initialization was requested and is not answered yet. It is
	// not part of the record in the log.
	requested map[ids.TopicIDPartition]struct{}
}

// clone returns a copy that a decision may change. The map s.requested is not copied.
func (s *partitionStates) clone() partitionStates {
	return partitionStates{initializing: maps.Clone(s.initializing), initialized: maps.Clone(s.initialized), deleting: maps.Clone(s.deleting)}
}

// eachTopic calls f for the topics of all three lists.
func (s *partitionStates) eachTopic(f func(ids.TopicID)) {
	for id := range s.initializing {
		f(id)
	}
	for id := range s.initialized {
		f(id)
	}
	for id := range s.deleting {
		f(id)
	}
}

// count returns the number of partitions whose state exists or is being created.
func (s *partitionStates) count() (n int) {
	for _, list := range []topics{s.initializing, s.initialized} {
		for _, t := range list {
			n += len(t.partitions)
		}
	}
	return n
}

// countOf is count for one topic.
func (s *partitionStates) countOf(id ids.TopicID) int {
	return len(s.initializing[id].partitions) + len(s.initialized[id].partitions)
}

// assignable returns those partitions of the topic t that can be assigned.
func (s *partitionStates) assignable(t modern.Topic) []int32 {
	list := s.initialized[t.ID].partitions
	n, _ := slices.BinarySearch(list, t.Partitions)
	return list[:n]
}

// missing() returns those partitions of the subscribed topics that still have to be initialized.
func (s *partitionStates) missing(subscribed []modern.Topic) []ids.TopicIDPartition {
	var out []ids.TopicIDPartition
	for _, t := range subscribed {
		if len(s.initialized[t.ID].partitions) == int(t.Partitions) {
			continue
		}
		for p := range t.Partitions {
			tp := ids.TopicIDPartition{Topic: t.ID, Partition: p}
			if _, asked := s.requested[tp]; !asked && !s.initialized.has(t.ID, p) {
				out = append(out, tp)
			}
		}
	}
	return out
}

// request is called when the initialization of a partition is requested. It adds the partition to the
// map s.requested.
func (s *partitionStates) request(tp ids.TopicIDPartition) {
	if s.requested == nil {
		s.requested = map[ids.TopicIDPartition]struct{}{}
	}
	s.requested[tp] = struct{}{}
}

// markInitializing marks partitions of a topic as being initialized. It reports whether this has changed the
// state.
func (s *partitionStates) markInitializing(t modern.Topic, partitions []int32) bool {
	_, changed := s.deleting[t.ID]
	if changed = changed || slices.ContainsFunc(partitions, func(p int32) bool { return !s.initializing.has(t.ID, p) }); changed {
		s.initializing.add(t.ID, t.Name, partitions)
		delete(s.deleting, t.ID)
	}
	return changed
}

func (s *partitionStates) record(group string) runtime.Record {
	v := &records.ShareGroupStatePartitionMetadataValue{
		InitializingTopics: s.initializing.info(), InitializedTopics: s.initialized.info(),
		DeletingTopics: make([]records.ShareGroupStatePartitionMetadataTopicInfo, 0, len(s.deleting)),
	}
	for _, id := range sortedTopics(s.deleting) {
		v.DeletingTopics = append(v.DeletingTopics, records.ShareGroupStatePartitionMetadataTopicInfo{TopicID: id, TopicName: s.deleting[id]})
	}
	return modern.Put(&records.ShareGroupStatePartitionMetadataKey{GroupID: group}, v)
}

func (t topics) info() []records.TopicPartitionsInfo {
	out := make([]records.TopicPartitionsInfo, 0, len(t))
	for _, id := range sortedTopics(t) {
		out = append(out, records.TopicPartitionsInfo{TopicID: id, TopicName: t[id].name, Partitions: t[id].partitions})
	}
	return out
}

func topicsOf(list []records.TopicPartitionsInfo) topics {
	out := make(topics, len(list))
	for _, t := range list {
		slices.Sort(t.Partitions)
		if p := slices.Compact(t.Partitions); len(p) > 0 {
			out[t.TopicID] = topicPartitions{t.TopicName, p}
		}
	}
	return out
}

// initializeStates requests the initialization of subscribed partitions that have no state, and of the
// partitions in `fromStart`, which begin at their first record.
func (c *change) initializeStates(to goal, fromStart []ids.TopicIDPartition) {
	for _, tp := range fromStart {
		c.g.states.request(tp) // so that it is not missing too
	}
	missing := c.g.states.missing(to.topics)
	if len(fromStart)+len(missing) == 0 {
		return
	}
	offsets := make([]ids.Offset, len(fromStart))
	byTopic(missing, func(id ids.TopicID, partitions []int32) {
		offsets = append(offsets, c.firstOffsets(id, partitions)...)
	})
	c.beginInitialization(&Initialization{Group: c.g.ID, Epoch: to.groupEpoch, Partitions: slices.Concat(fromStart, missing), Offsets: offsets})
}

// firstOffsets returns the start offsets for partitions without a state. A partition that was added to
// a topic of the group starts at its beginning, because all its records are newer than the subscription
// (KAFKA-20742). So does each partition that is new to the group.
func (c *change) firstOffsets(id ids.TopicID, partitions []int32) []ids.Offset {
	s := &c.g.states
	_, reads := s.initialized[id]
	_, begins := s.initializing[id]
	var fresh []int32
	if t, _ := c.ctx.Image.TopicByID(id); c.gs.cfg.NewIn != nil {
		fresh = c.gs.cfg.NewIn(c.g.ID, t, c.ctx.Image)
	}
	offsets := make([]ids.Offset, len(partitions))
	for i, p := range partitions {
		_, isNew := slices.BinarySearch(fresh, p)
		if isAdded := reads || begins && !s.initializing.has(id, p); !isAdded && !isNew {
			offsets[i] = ids.NoOffset
		}
	}
	return offsets
}

// IsInitialized reports whether the group has a start offset in a partition.
func (g *Group) IsInitialized(topic ids.TopicID, partition int32) bool {
	return g.states.initialized.has(topic, partition)
}

// HasStatesIn reports whether the group has a start offset in any partition of a topic.
func (g *Group) HasStatesIn(topic ids.TopicID) bool {
	return len(g.states.initialized[topic].partitions) > 0
}

// beginInitialization writes a record with the partitions that are about to be initialized. If an
// earlier attempt has failed, the last record already contains the partitions, and no new record is
// written.
func (c *change) beginInitialization(init *Initialization) {
	states, changed := c.g.states.clone(), false
	byTopic(init.Partitions, func(id ids.TopicID, partitions []int32) {
		t, _ := c.ctx.Image.TopicByID(id)
		changed = states.markInitializing(t, partitions) || changed
	})
	for _, tp := range init.Partitions {
		c.g.states.request(tp)
	}
	if changed {
		c.out = append(c.out, states.record(c.g.ID))
	}
	c.initialize, c.regrouped = init, true
}

// StatesInitialized handles the result of an initialization. failed[i] is true if the state of
// init.Partitions[i] could not be created. Failed initializations are requested again after a
// heartbeat interval.
func (gs *Groups) StatesInitialized(init *Initialization, failed []bool, ctx modern.DecisionContext) Decision {
	g := gs.Get(init.Group)
	if g == nil {
		return Decision{}
	}
	var done []ids.TopicIDPartition
	for i, tp := range init.Partitions {
		delete(g.states.requested, tp)
		switch {
		case failed[i]:
			g.Wake(ctx.Now + int64(g.Settings().HeartbeatInterval))
		case g.states.initializing.has(tp.Topic, tp.Partition): // false if the partition's state was deleted meanwhile
			done = append(done, tp)
		}
	}
	if len(done) == 0 {
		return Decision{}
	}
	states := g.states.clone()
	byTopic(done, func(id ids.TopicID, partitions []int32) {
		states.initialized.add(id, states.initializing[id].name, partitions)
		slices.Sort(partitions)
		states.initializing.remove(id, partitions)
	})
	return g.write(states.record(g.ID))
}

// TopicsDeleted removes deleted topics from the records of all groups. The share coordinator deletes
// the states of these topics without a request.
func (gs *Groups) TopicsDeleted(deleted []ids.TopicID) []runtime.Record {
	var out []runtime.Record
	for _, id := range gs.withStates.Of(deleted...) {
		states := gs.Get(id).states.clone()
		for _, t := range deleted {
			delete(states.initializing, t)
			delete(states.initialized, t)
			delete(states.deleting, t)
		}
		out = append(out, states.record(id))
	}
	return out
}
