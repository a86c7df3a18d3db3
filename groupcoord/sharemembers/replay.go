package sharemembers

import (
	"bytes"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// GroupOf returns the group id in the key of a share group's record.
func (*Groups) GroupOf(key records.Record) (string, bool) {
	switch k := key.(type) {
	case *records.ShareGroupMetadataKey:
		return k.GroupID, true
	case *records.ShareGroupMemberMetadataKey:
		return k.GroupID, true
	case *records.ShareGroupTargetAssignmentMetadataKey:
		return k.GroupID, true
	case *records.ShareGroupTargetAssignmentMemberKey:
		return k.GroupID, true
	case *records.ShareGroupCurrentMemberAssignmentKey:
		return k.GroupID, true
	case *records.ShareGroupStatePartitionMetadataKey:
		return k.GroupID, true
	default:
		return "", false
	}
}

// Replay applies a record of a share group. A nil value is a tombstone. While the log is loaded,
// Replay sets no timers.
//
// Compaction keeps only the last record of each key, at its old offset. A member's records may
// therefore come in any order, and there may be tombstones of unknown keys.
func (gs *Groups) Replay(key, value records.Record, loading bool, now int64) {
	id, _ := gs.GroupOf(key)
	g := gs.Get(id)
	if g == nil {
		if value == nil {
			return
		}
		g = gs.newGroup(id)
		gs.Add(g)
	}
	w := &recordReplay{g: g, loading: loading, now: now}
	switch k := key.(type) {
	case *records.ShareGroupMetadataKey:
		v, _ := value.(*records.ShareGroupMetadataValue)
		w.epoch(v)
	case *records.ShareGroupMemberMetadataKey:
		v, _ := value.(*records.ShareGroupMemberMetadataValue)
		w.memberMetadata(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ShareGroupTargetAssignmentMetadataKey:
		v, _ := value.(*records.ShareGroupTargetAssignmentMetadataValue)
		w.assignmentEpoch(v)
	case *records.ShareGroupTargetAssignmentMemberKey:
		v, _ := value.(*records.ShareGroupTargetAssignmentMemberValue)
		w.target(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ShareGroupCurrentMemberAssignmentKey:
		v, _ := value.(*records.ShareGroupCurrentMemberAssignmentValue)
		w.currentAssignment(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ShareGroupStatePartitionMetadataKey:
		v, _ := value.(*records.ShareGroupStatePartitionMetadataValue)
		w.partitionStates(v)
	}
	g.recount()
}

// recordReplay applies one record to its group.
type recordReplay struct {
	g       *Group
	loading bool
	now     int64
}

// wakeGroup sets the group's timer, so that Expire examines the group at once. wakeGroup has no effect
// while the log is loaded.
func (w *recordReplay) wakeGroup() {
	if !w.loading {
		w.g.Wake(w.now)
	}
}

func (w *recordReplay) epoch(v *records.ShareGroupMetadataValue) {
	if v == nil {
		w.g.groups.remove(w.g)
		return
	}
	w.g.Epoch, w.g.Hash = v.Epoch, v.MetadataHash
	w.wakeGroup()
}

func (w *recordReplay) assignmentEpoch(v *records.ShareGroupTargetAssignmentMetadataValue) {
	w.g.AssignmentEpoch, w.g.AssignedAt = modern.NoAssignment, 0
	if v != nil {
		w.g.AssignmentEpoch, w.g.AssignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	}
	w.wakeGroup() // the group may have changed while a job computed the assignment
}

func (w *recordReplay) target(id string, v *records.ShareGroupTargetAssignmentMemberValue) {
	if v == nil {
		delete(w.g.targets, id)
		return
	}
	out := make(assignor.Assignment, 0, len(v.TopicPartitions))
	for _, t := range v.TopicPartitions {
		out = append(out, assignor.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
	}
	w.g.targets[id] = inOrder(out)
}

// inOrder sorts an assignment that another broker may have written, and removes topics without
// partitions.
func inOrder(a assignor.Assignment) assignor.Assignment {
	a = slices.DeleteFunc(a, func(t assignor.TopicPartitions) bool { return len(t.Partitions) == 0 })
	for i := range a {
		slices.Sort(a[i].Partitions)
	}
	slices.SortFunc(a, func(x, y assignor.TopicPartitions) int { return bytes.Compare(x.Topic[:], y.Topic[:]) })
	return a
}

func (w *recordReplay) memberMetadata(id string, v *records.ShareGroupMemberMetadataValue) {
	if v == nil {
		w.removeMember(id)
		return
	}
	m := w.member(id)
	old := m.Topics
	m.Metadata = Metadata{Rack: v.RackID, ClientID: v.ClientID, Host: v.ClientHost, Topics: w.g.groups.Subscriptions.SetOf(v.SubscribedTopicNames)}
	w.g.subscribe(m.Topics, 1)
	w.g.subscribe(old, -1)
	w.wakeGroup()
}

// subscribe adds n, which is 1 or -1, to the number of subscribers of each topic.
func (g *Group) subscribe(topics *modern.Set, n int) {
	if n > 0 {
		g.groups.Subscriptions.Retain(topics)
	} else {
		g.groups.Subscriptions.Release(topics)
	}
	for _, name := range topics.Names() {
		if g.names[name] += n; g.names[name] == 0 {
			delete(g.names, name)
		}
	}
}

// member() returns the member with this id. If the member does not exist, it is created without
// metadata.
func (w *recordReplay) member(id string) *Member {
	g := w.g
	m := g.Member(id)
	if m == nil {
		m = &Member{Metadata: Metadata{Topics: modern.NoTopics}, MemberState: MemberState{Previous: -1}}
		g.AddMember(id, m)
		if !w.loading {
			m.RestartSession(w.now)
		}
	}
	return m
}

func (w *recordReplay) removeMember(id string) {
	g, m := w.g, w.g.Member(id)
	if m == nil {
		return
	}
	g.subscribe(m.Topics, -1)
	g.RemoveMember(m)
}

func (w *recordReplay) currentAssignment(id string, v *records.ShareGroupCurrentMemberAssignmentValue) {
	if v == nil {
		if m := w.g.Member(id); m != nil {
			m.MemberState = MemberState{Epoch: modern.EpochLeave, Previous: modern.EpochLeave}
		}
		return
	}
	to := MemberState{Epoch: v.MemberEpoch, Previous: v.PreviousMemberEpoch}
	for _, t := range v.AssignedPartitions {
		to.Assigned = append(to.Assigned, assignor.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
	}
	to.Assigned = inOrder(to.Assigned)
	w.member(id).MemberState = to
}

// partitionStates applies a record with the lists of partitions that have a state. If this coordinator
// has just written the record, it will next request the initialization of the new partitions. The new
// partitions are therefore added to the map s.requested.
func (w *recordReplay) partitionStates(v *records.ShareGroupStatePartitionMetadataValue) {
	s := &w.g.states
	old, index := s.initializing, &w.g.groups.withStates
	s.eachTopic(func(id ids.TopicID) { index.Remove(id, w.g.ID) })
	w.g.groups.states -= s.count()
	s.initializing, s.initialized, s.deleting = topics{}, topics{}, map[ids.TopicID]string{}
	if v == nil {
		return
	}
	s.initializing, s.initialized = topicsOf(v.InitializingTopics), topicsOf(v.InitializedTopics)
	w.g.groups.states += s.count()
	for _, t := range v.DeletingTopics {
		s.deleting[t.TopicID] = t.TopicName
	}
	s.eachTopic(func(id ids.TopicID) { index.Add(id, w.g.ID) })
	if w.loading {
		return
	}
	w.g.groups.indexQueue(w.g)
	for id, t := range s.initializing {
		for _, p := range t.partitions {
			if !old.has(id, p) {
				s.request(ids.TopicIDPartition{Topic: id, Partition: p})
			}
		}
	}
	w.wakeGroup()
}
