package consumer

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Replay applies a record of a consumer group; a nil value is a tombstone. While a partition is being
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
		g = gs.ensure(id)
	}
	g.ChangedAt = now
	w := &recordReplay{g: g, loading: loading, now: now}
	switch k := key.(type) {
	case *records.ConsumerGroupMetadataKey:
		v, _ := value.(*records.ConsumerGroupMetadataValue)
		w.epoch(v)
	case *records.ConsumerGroupPartitionMetadataKey:
		g.legacy = value != nil
	case *records.ConsumerGroupMemberMetadataKey:
		v, _ := value.(*records.ConsumerGroupMemberMetadataValue)
		w.memberMetadata(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ConsumerGroupTargetAssignmentMetadataKey:
		v, _ := value.(*records.ConsumerGroupTargetAssignmentMetadataValue)
		w.assignmentEpoch(v)
	case *records.ConsumerGroupTargetAssignmentMemberKey:
		v, _ := value.(*records.ConsumerGroupTargetAssignmentMemberValue)
		w.target(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ConsumerGroupCurrentMemberAssignmentKey:
		v, _ := value.(*records.ConsumerGroupCurrentMemberAssignmentValue)
		w.currentAssignment(k.MemberID, v)
		g.recountMember(k.MemberID)
	case *records.ConsumerGroupRegularExpressionKey:
		v, _ := value.(*records.ConsumerGroupRegularExpressionValue)
		w.regex(k.RegularExpression, v)
	}
	g.recount()
	w.finish()
}

// GroupOf returns the group id in the key of a consumer group's record.
func (*Groups) GroupOf(key records.Record) (string, bool) {
	switch k := key.(type) {
	case *records.ConsumerGroupMetadataKey:
		return k.GroupID, true
	case *records.ConsumerGroupPartitionMetadataKey:
		return k.GroupID, true
	case *records.ConsumerGroupMemberMetadataKey:
		return k.GroupID, true
	case *records.ConsumerGroupTargetAssignmentMetadataKey:
		return k.GroupID, true
	case *records.ConsumerGroupTargetAssignmentMemberKey:
		return k.GroupID, true
	case *records.ConsumerGroupCurrentMemberAssignmentKey:
		return k.GroupID, true
	case *records.ConsumerGroupRegularExpressionKey:
		return k.GroupID, true
	default:
		return "", false
	}
}

// recordReplay applies one record to its group.
type recordReplay struct {
	g       *Group
	loading bool
	now     int64
}

func (w *recordReplay) epoch(v *records.ConsumerGroupMetadataValue) {
	if v == nil {
		w.g.groups.remove(w.g)
		return
	}
	w.g.Epoch, w.g.Hash = v.Epoch, v.MetadataHash
}

func (w *recordReplay) assignmentEpoch(v *records.ConsumerGroupTargetAssignmentMetadataValue) {
	g := w.g
	g.AssignmentEpoch, g.AssignedAt = modern.NoAssignment, 0
	if v != nil {
		g.AssignmentEpoch, g.AssignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	}
	g.reconciled = 0
	for _, m := range g.List {
		m.settled = false
		if m.reconciledTo(g.AssignmentEpoch) {
			g.reconciled++
		}
	}
}

func (w *recordReplay) target(id string, v *records.ConsumerGroupTargetAssignmentMemberValue) {
	g := w.g
	old := g.targets[id]
	if v == nil {
		delete(g.targets, id)
	} else {
		g.targets[id] = target{assignmentOf(v)}
	}
	g.retarget(id, old.assignment, g.targets[id].assignment)
	if m := g.Member(id); m != nil {
		m.settled = false
	}
}

// retarget replaces a member's target assignment. It also updates the field `target` of each affected
// partition.
func (g *Group) retarget(id string, old, now assignor.Assignment) {
	eachOf(old, func(tp ids.TopicIDPartition) {
		if p := g.partitions[tp]; p.target == id {
			p.target = ""
			g.setPartition(tp, p)
		}
	})
	eachOf(now, func(tp ids.TopicIDPartition) {
		p := g.partitions[tp]
		p.target = id
		g.setPartition(tp, p)
	})
}

func eachOf(a assignor.Assignment, f func(ids.TopicIDPartition)) {
	for i := range a {
		for _, p := range a[i].Partitions {
			f(ids.TopicIDPartition{Topic: a[i].Topic, Partition: p})
		}
	}
}

func assignmentOf(v *records.ConsumerGroupTargetAssignmentMemberValue) assignor.Assignment {
	out := make(assignor.Assignment, 0, len(v.TopicPartitions))
	for _, t := range v.TopicPartitions {
		if len(t.Partitions) > 0 {
			slices.Sort(t.Partitions)
			out = append(out, assignor.TopicPartitions{Topic: t.TopicID, Partitions: slices.Compact(t.Partitions)})
		}
	}
	slices.SortFunc(out, func(a, b assignor.TopicPartitions) int { return compareTopics(a.Topic, b.Topic) })
	return out
}

func (w *recordReplay) memberMetadata(id string, v *records.ConsumerGroupMemberMetadataValue) {
	m := w.g.Member(id)
	switch {
	case v == nil && m != nil:
		w.g.removeMember(m)
	case v != nil && m == nil:
		m = w.add(id)
		w.g.setMetadata(m, w.g.groups.metadataOf(v))
		w.startSession(m)
	case v != nil:
		w.g.setMetadata(m, w.g.groups.metadataOf(v))
	}
}

func (gs *Groups) metadataOf(v *records.ConsumerGroupMemberMetadataValue) MemberMetadata {
	a := MemberMetadata{
		Instance: v.InstanceID, Rack: v.RackID, ClientID: v.ClientID, Host: v.ClientHost,
		Topics: gs.Subscriptions.SetOf(v.SubscribedTopicNames), Regex: v.SubscribedTopicRegex,
		RebalanceTimeout: v.RebalanceTimeoutMs, Assignor: v.ServerAssignor,
	}
	if c := v.ClassicMemberMetadata; c != nil && (c.SessionTimeoutMs != 0 || len(c.SupportedProtocols) > 0) {
		a.Classic = cloneClassicMetadata(c)
	}
	return a
}

// add adds a member without metadata and state.
func (w *recordReplay) add(id string) *Member {
	g := w.g
	m := &Member{MemberMetadata: MemberMetadata{Topics: modern.NoTopics, Regex: new(""), RebalanceTimeout: -1}, MemberState: MemberState{Previous: -1}}
	if !w.loading {
		m.reports.Joined()
	}
	g.AddMember(id, m)
	g.countMetadata(m, 1)
	return m
}

// startSession starts the session of a new member.
func (w *recordReplay) startSession(m *Member) {
	if !w.loading {
		m.RestartSession(w.now)
	}
}

// finish examines the group after a record: an assignment may have to be computed, or a
// rebalance may have ended.
func (w *recordReplay) finish() {
	g := w.g
	if w.loading || !g.Stored() {
		return
	}
	g.scheduleAssignment(w.now)
	g.updateMatchTimer(w.now)
	if s := g.State(); s == Stable || s == Empty {
		g.EndRebalance(w.now)
	}
}

// removeMember removes a member from the group.
func (g *Group) removeMember(m *Member) {
	g.setMemberState(m, MemberState{Epoch: modern.EpochLeave, Previous: modern.EpochLeave})
	g.countMetadata(m, -1)
	g.RemoveMember(m)
}

func (g *Group) setMetadata(m *Member, a MemberMetadata) {
	g.countMetadata(m, -1)
	m.MemberMetadata = a
	m.settled, m.OwnSessionTimeout = false, 0
	if a.Classic != nil {
		m.OwnSessionTimeout = a.Classic.SessionTimeoutMs
	}
	g.SetInstance(m, a.Instance)
	g.countMetadata(m, 1)
}

// countMetadata adds n to the group's counters for the member's topics, regular expression, assignor
// and protocols.
func (g *Group) countMetadata(m *Member, n int) {
	g.countSet(m.Topics, n)
	if r := m.regex(); r != "" {
		if g.regexes == nil {
			g.regexes = map[string]int{}
		}
		count(g.regexes, r, n)
	}
	if m.Assignor != nil {
		count(g.assignors, *m.Assignor, n)
	}
	if m.Classic != nil {
		g.classic += n
		if g.protocols == nil {
			g.protocols = map[string]int{}
		}
		for i := range m.Classic.SupportedProtocols {
			count(g.protocols, m.Classic.SupportedProtocols[i].Name, n)
		}
	}
}

func (g *Group) countSet(s *modern.Set, n int) {
	before := g.sets[s]
	switch after := count(g.sets, s, n); {
	case before == 0:
		g.groups.Subscriptions.Retain(s)
		g.setBytes += s.Bytes()
	case after == 0:
		g.groups.Subscriptions.Release(s)
		g.setBytes -= s.Bytes()
	default:
		return
	}
	for _, name := range s.Names() {
		count(g.names, name, n)
	}
}

func (w *recordReplay) currentAssignment(id string, v *records.ConsumerGroupCurrentMemberAssignmentValue) {
	g := w.g
	m := g.Member(id)
	if v == nil {
		if m != nil {
			g.setMemberState(m, MemberState{Epoch: modern.EpochLeave, Previous: modern.EpochLeave, Status: m.Status})
		}
		return
	}
	if m == nil {
		m = w.add(id)
		w.startSession(m)
	}
	g.setMemberState(m, MemberState{
		Epoch: v.MemberEpoch, Previous: v.PreviousMemberEpoch, Status: statusOf(v.State),
		Assigned: ownershipOf(v.AssignedPartitions, v.MemberEpoch), Revoking: ownershipOf(v.PartitionsPendingRevocation, v.MemberEpoch),
	})
	if !w.loading {
		m.updateRevocationTimer(w.now)
	}
}

func statusOf(b int8) MemberStatus {
	if s := MemberStatus(b); s == MemberStable || s == MemberUnrevoked || s == MemberUnreleased {
		return s
	}
	return MemberUnknown
}

// ownershipOf decodes assigned partitions. Kafka before 4.3 wrote no epoch per partition. For
// partitions without an epoch, the member epoch is used.
func ownershipOf(list []records.ConsumerGroupCurrentMemberAssignmentTopicPartitions, epoch int32) Ownership {
	var out Ownership
	for _, t := range list {
		if len(t.Partitions) == 0 {
			continue
		}
		w := OwnedTopic{Topic: t.TopicID, Partitions: t.Partitions, Epochs: t.AssignmentEpochs}
		if len(w.Epochs) != len(w.Partitions) {
			w.Epochs = repeat(max(epoch, 0), len(w.Partitions))
		}
		if !slices.IsSorted(w.Partitions) {
			w = w.sorted()
		}
		out = append(out, w)
	}
	slices.SortFunc(out, func(a, b OwnedTopic) int { return compareTopics(a.Topic, b.Topic) })
	return out
}

func (w OwnedTopic) sorted() OwnedTopic {
	out := OwnedTopic{Topic: w.Topic}
	for i, p := range w.Partitions {
		at, _ := slices.BinarySearch(out.Partitions, p)
		out.Partitions = slices.Insert(out.Partitions, at, p)
		out.Epochs = slices.Insert(out.Epochs, at, w.Epochs[i])
	}
	return out
}

// setMemberState updates a member and the owners of its partitions. Members that wait for
// released partitions are no longer settled.
func (g *Group) setMemberState(m *Member, to MemberState) {
	old := m.MemberState
	if old.reconciledTo(g.AssignmentEpoch) {
		g.reconciled--
	}
	if to.reconciledTo(g.AssignmentEpoch) {
		g.reconciled++
		if to.Epoch != old.Epoch || to.Status != old.Status {
			g.History.MemberReady(m.ID)
		}
	}
	if old.Status == MemberUnreleased {
		g.unreleased--
	}
	if to.Status == MemberUnreleased {
		g.unreleased++
	}
	if !to.Assigned.equal(old.Assigned) {
		m.sentOn = 0
	}
	m.MemberState, m.settled = to, false
	if to.Assigned.equal(old.Assigned) && to.Revoking.equal(old.Revoking) { // as for most members in a new epoch
		return
	}
	disown := func(tp ids.TopicIDPartition) {
		if p := g.partitions[tp]; p.owner == m {
			p.owner = nil
			g.setPartition(tp, p)
		}
	}
	old.Assigned.each(disown)
	old.Revoking.each(disown)
	own := func(tp ids.TopicIDPartition) {
		p := g.partitions[tp]
		p.owner = m
		g.setPartition(tp, p)
	}
	to.Assigned.each(own)
	to.Revoking.each(own)
	free := func(tp ids.TopicIDPartition) {
		if p := g.partitions[tp]; p.owner == nil && p.target != "" {
			if waiting := g.Member(p.target); waiting != nil {
				waiting.settled = false
			}
		}
	}
	old.Assigned.each(free)
	old.Revoking.each(free)
}

func (w *recordReplay) regex(re string, v *records.ConsumerGroupRegularExpressionValue) {
	g := w.g
	if v == nil {
		delete(g.resolved, re)
		return
	}
	if g.resolved == nil {
		g.resolved = map[string]ResolvedRegex{}
	}
	g.resolved[re] = ResolvedRegex{topics: g.groups.Subscriptions.SetOf(v.Topics), imageVersion: v.Version, matchedAt: v.Timestamp}
}
