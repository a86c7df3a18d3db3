package streams

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
)

// GroupOf returns the group id in the key of a streams group's record.
func (*Groups) GroupOf(key records.Record) (string, bool) {
	switch k := key.(type) {
	case *records.StreamsGroupMetadataKey:
		return k.GroupID, true
	case *records.StreamsGroupTopologyKey:
		return k.GroupID, true
	case *records.StreamsGroupMemberMetadataKey:
		return k.GroupID, true
	case *records.StreamsGroupTargetAssignmentMetadataKey:
		return k.GroupID, true
	case *records.StreamsGroupTargetAssignmentMemberKey:
		return k.GroupID, true
	case *records.StreamsGroupCurrentMemberAssignmentKey:
		return k.GroupID, true
	default:
		return "", false
	}
}

// Replay applies a record of a streams group; a nil value is a tombstone. While a partition is being
// loaded, Replay sets no timers.
//
// Compaction keeps only the last record of each key, at its original position. A member's records may
// therefore come in any order, and there may be tombstones of unknown keys.
func (gs *Groups) Replay(key, value records.Record, loading bool, now int64) {
	id, _ := gs.GroupOf(key)
	g := gs.Get(id)
	if g == nil {
		if value == nil {
			return
		}
		if g = gs.joining[id].group; g == nil {
			g = gs.newGroup(id)
		}
		gs.Add(g)
	}
	g.ChangedAt = now
	w := &recordReplay{g: g, loading: loading, now: now}
	switch k := key.(type) {
	case *records.StreamsGroupMetadataKey:
		v, _ := value.(*records.StreamsGroupMetadataValue)
		w.epoch(v)
	case *records.StreamsGroupTopologyKey:
		v, _ := value.(*records.StreamsGroupTopologyValue)
		w.topology(v)
	case *records.StreamsGroupMemberMetadataKey:
		v, _ := value.(*records.StreamsGroupMemberMetadataValue)
		w.memberMetadata(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.StreamsGroupTargetAssignmentMetadataKey:
		v, _ := value.(*records.StreamsGroupTargetAssignmentMetadataValue)
		w.assignmentEpoch(v)
	case *records.StreamsGroupTargetAssignmentMemberKey:
		v, _ := value.(*records.StreamsGroupTargetAssignmentMemberValue)
		w.target(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.StreamsGroupCurrentMemberAssignmentKey:
		v, _ := value.(*records.StreamsGroupCurrentMemberAssignmentValue)
		w.currentAssignment(k.MemberID, v)
		g.recountMember(k.MemberID)
	}
	g.recount()
	if !loading && g.atRest() {
		g.EndRebalance(now)
	}
}

// recordReplay applies one record to its group.
type recordReplay struct {
	g       *Group
	loading bool
	now     int64
}

// changed makes the group examine itself.
func (w *recordReplay) changed() {
	if !w.loading {
		w.g.Wake(w.now)
	}
}

func (w *recordReplay) epoch(v *records.StreamsGroupMetadataValue) {
	g := w.g
	if v == nil {
		g.StopTimer(&g.delayTimer)
		g.groups.Remove(g)
		return
	}
	if v.MetadataHash != g.Hash && g.endpoints.members > 0 {
		g.endpoints.changed()
	}
	g.Epoch, g.Hash, g.metadata = v.Epoch, v.MetadataHash, *v
	w.changed()
}

func (w *recordReplay) topology(v *records.StreamsGroupTopologyValue) {
	g := w.g
	g.topology, g.layout, g.description, g.askedAt = noTopology, nil, nil, 0
	g.descriptionBytes = 0
	if v != nil {
		g.topology = g.groups.indexTopology(v)
	}
}

func (w *recordReplay) assignmentEpoch(v *records.StreamsGroupTargetAssignmentMetadataValue) {
	g := w.g
	g.AssignmentEpoch, g.AssignedAt = modern.NoAssignment, 0
	if v != nil {
		g.AssignmentEpoch, g.AssignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	}
	g.plan, g.waiters, g.reconciled = nil, nil, 0
	for _, m := range g.List {
		m.settled = false
		if m.reconciledTo(g.AssignmentEpoch) {
			g.reconciled++
		}
	}
	w.changed()
}

func (w *recordReplay) target(id string, v *records.StreamsGroupTargetAssignmentMemberValue) {
	g := w.g
	if v == nil {
		delete(g.targets, id)
		return
	}
	var target holdings
	for as, list := range [roleCount][]targetTasks{v.ActiveTasks, v.StandbyTasks, v.WarmupTasks} {
		for _, t := range list {
			for _, p := range t.Partitions {
				target = append(target, holding{task: task{t.SubtopologyID, p}, role: role(as)})
			}
		}
	}
	g.targets[id], g.progress = sorted(target), progress{}
	if g.endpoints.members > 0 {
		g.endpoints.changed()
	}
}

// member returns the member with this id. It adds the member if this is its first record.
func (w *recordReplay) member(id string) *Member {
	g := w.g
	m := g.Member(id)
	if m != nil {
		return m
	}
	m = newMember(id)
	g.AddMember(id, m)
	if w.loading {
		return m
	}
	m.RestartSession(w.now)
	if j := g.groups.joining[g.ID]; j.member == id {
		delete(g.groups.joining, g.ID)
		m.memberMemory = j.memberMemory
		if delay := g.ownSettings().InitialDelay; j.delays && delay > 0 {
			g.SetTimer(&g.delayTimer, w.now+int64(delay))
		}
	}
	return m
}

func (w *recordReplay) memberMetadata(id string, v *records.StreamsGroupMemberMetadataValue) {
	g := w.g
	if v != nil {
		g.setMetadata(w.member(id), *v)
		return
	}
	m := g.Member(id)
	if m == nil {
		return
	}
	g.setState(m, memberState{epoch: modern.EpochLeave, previous: modern.EpochLeave})
	g.setMetadata(m, records.StreamsGroupMemberMetadataValue{})
	if g.RemoveMember(m); g.IsEmpty() {
		g.layout, g.plan, g.progress, g.shutdownBy = nil, nil, progress{}, ""
	}
}

func (g *Group) setMetadata(m *Member, v records.StreamsGroupMemberMetadataValue) {
	if was := m.metadata.UserEndpoint; !modern.Same(was, v.UserEndpoint) {
		g.endpoints.changed()
		if was == nil {
			g.endpoints.members++
		} else if v.UserEndpoint == nil {
			g.endpoints.members--
		}
	}
	m.metadata, m.settled = v, false
	g.SetInstance(m, v.InstanceID)
}

func (w *recordReplay) currentAssignment(id string, v *records.StreamsGroupCurrentMemberAssignmentValue) {
	g := w.g
	if v == nil {
		if m := g.Member(id); m != nil {
			g.setState(m, memberState{epoch: modern.EpochLeave, previous: modern.EpochLeave, status: m.status})
		}
		return
	}
	m := w.member(id)
	g.setState(m, memberState{
		epoch: v.MemberEpoch, previous: v.PreviousMemberEpoch, status: memberStatus(v.State),
		assigned: holdingsOf(v.MemberEpoch, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks),
		revoking: holdingsOf(v.MemberEpoch, v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.WarmupTasksPendingRevocation),
	})
	if !w.loading {
		m.updateRevocationTimer(w.now)
	}
}

// holdingsOf decodes the lists of the roles. An active task without an epoch of its own gets the member epoch.
func holdingsOf(epoch int32, byRole ...[]currentTasks) (out holdings) {
	for as, list := range byRole {
		for _, t := range list {
			for i, p := range t.Partitions {
				h := holding{task: task{t.SubtopologyID, p}, role: role(as)}
				switch {
				case h.role != active:
				case len(t.AssignmentEpochs) == len(t.Partitions):
					h.since = t.AssignmentEpochs[i]
				default:
					h.since = max(epoch, 0)
				}
				out = append(out, h)
			}
		}
	}
	return sorted(out)
}

// setState updates a member and the holders of its tasks.
func (g *Group) setState(m *Member, to memberState) {
	old := m.memberState
	m.memberState, m.settled = to, false
	if old.reconciledTo(g.AssignmentEpoch) {
		g.reconciled--
	}
	if to.reconciledTo(g.AssignmentEpoch) {
		g.reconciled++
		g.History.MemberReady(m.ID)
	}
	sameTasks := old.assigned.sameRoles(to.assigned)
	if sameTasks && old.revoking.sameRoles(to.revoking) {
		return
	}
	g.warmups += to.assigned.count(warmup) - old.assigned.count(warmup)
	if !sameTasks && g.endpoints.members > 0 {
		g.endpoints.changed()
	}
	for _, h := range slices.Concat(old.assigned, old.revoking) {
		others := slices.DeleteFunc(g.holders[h.task], func(o holder) bool { return o.member == m })
		if g.holders[h.task] = others; len(others) == 0 {
			delete(g.holders, h.task)
		}
		if !to.assigned.has(h.task, h.role) && !to.revoking.has(h.task, h.role) {
			g.released(h.task)
		}
	}
	for _, h := range slices.Concat(to.assigned, to.revoking) {
		g.holders[h.task] = append(g.holders[h.task], holder{m, h.role})
	}
}
