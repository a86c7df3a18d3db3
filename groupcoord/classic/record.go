package classic

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// recordVersion is the version of GroupMetadataValue that Kafka writes. A newer version exists, but
// older brokers cannot read it.
const recordVersion = 3

// newRecord returns the record of a group that was just created.
func (g *Group) newRecord(ticket Ticket) *PendingWrite {
	v := records.GroupMetadataValue{CurrentStateTimestamp: g.stateSince}
	return &PendingWrite{Key: groupKey(g.ID), Value: records.AppendValue(nil, &v, recordVersion), group: g, kind: writeNew, ticket: ticket}
}

// record returns the group's record with the given assignments.
func (g *Group) record(what writeKind, assignment map[string][]byte) *PendingWrite {
	v := records.GroupMetadataValue{
		ProtocolType: g.protocolType, Generation: g.generation, Protocol: g.protocol,
		CurrentStateTimestamp: g.stateSince, Members: make([]records.MemberMetadata, 0, g.members.len()),
	}
	if g.leader != "" {
		leader := g.leader
		v.Leader = &leader
	}
	for m := g.members.first; m != nil; m = m.next {
		e := records.MemberMetadata{
			MemberID: m.ID, GroupInstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.Host,
			RebalanceTimeout: m.RebalanceTimeout, SessionTimeout: m.SessionTimeout, Assignment: assignment[m.ID],
		}
		if g.protocol != nil {
			e.Subscription = m.metadata(*g.protocol)
		}
		v.Members = append(v.Members, e)
	}
	return &PendingWrite{
		Key: groupKey(g.ID), Value: records.AppendValue(nil, &v, recordVersion),
		group: g, generation: g.generation, kind: what, assignment: assignment, endsAmendment: g.last.amendment != nil,
	}
}

func groupKey(id string) []byte { return records.AppendKey(nil, &records.GroupMetadataKey{Group: id}) }

// Tombstones returns the records that delete the group.
func (g *Group) Tombstones() []runtime.Record {
	deletion := PendingWrite{Key: groupKey(g.ID), group: g, endsAmendment: g.last.amendment != nil}
	return deletion.Records()
}

// WriteDone continues after the record of a PendingWrite is committed or has failed. If the record is
// committed, `code` is 0. If the write has failed, `code` is the error for the request that caused the
// write. The parameter `appended` is true if the record is in the log although it was not committed in
// time.
func (gs *Groups) WriteDone(w *PendingWrite, code int16, appended bool, now int64) Effects {
	var e Effects
	g := w.group
	if gs.byID[g.ID] != g {
		return e // the group was deleted or unloaded meanwhile
	}
	switch w.kind {
	case writeNew:
		if code != 0 {
			gs.newFailed(g, w, code, appended, &e)
		}
	case writeAssignment:
		gs.assignmentWritten(g, w, code, now, &e)
	case writeStatic:
		gs.staticWritten(g, w, code, now, &e)
	}
	return e
}

// newFailed handles a new group whose record could not be written. It removes the member whose
// JoinGroup caused the write, and answers this JoinGroup with the error. When the next member joins,
// the record is written again.
func (gs *Groups) newFailed(g *Group, w *PendingWrite, code int16, appended bool, e *Effects) {
	g.written = appended
	for m := g.members.first; m != nil; m = m.next {
		if m.heldJoin == w.ticket {
			g.answerJoin(m, joinError(m.ID, code), e)
			gs.timers.Cancel(&m.sessionTimer)
			g.dropMember(m)
			break
		}
	}
	if !appended && g.members.len() == 0 { // clients with a pending member id join again as new members
		gs.remove(g)
	}
}

// Replay applies a group's record; a nil value deletes the group. If this coordinator wrote the
// record, the group already has this state, and Replay only notes which members it has. There are two exceptions:
// deletions, and groups that were converted from the consumer protocol.
func (gs *Groups) Replay(id string, v *records.GroupMetadataValue, loading bool, now int64) {
	old := gs.byID[id]
	if v == nil {
		if old != nil {
			gs.remove(old)
		}
		return
	}
	if !loading && old != nil && !old.IsSimple() {
		old.setLastRecord(v)
		return
	}
	if old != nil {
		gs.remove(old)
	}
	g := &Group{
		ID: id, state: Stable, previous: Dead, stateSince: v.CurrentStateTimestamp, protocolType: v.ProtocolType,
		protocol: v.Protocol, generation: v.Generation, written: true, converted: v.Leader == nil && len(v.Members) > 0, totals: &gs.totals,
	}
	if len(v.Members) == 0 {
		g.state = Empty
	}
	gs.byID[id] = g
	g.recount()
	for i := range v.Members {
		g.addLoaded(&v.Members[i])
	}
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	if g.members.byID[g.leader] == nil {
		g.leader = ""
		if g.members.first != nil {
			g.leader = g.members.first.ID
		}
	}
	g.setTopics(g.subscriptions())
	g.setLastRecord(v)
}

// addLoaded adds a member from a loaded record.
func (g *Group) addLoaded(r *records.MemberMetadata) {
	if g.members.byID[r.MemberID] != nil || r.GroupInstanceID != nil && g.instances[*r.GroupInstanceID] != nil {
		return // a duplicate: the first member is kept; no coordinator writes duplicates
	}
	m := &Member{
		ID: r.MemberID, InstanceID: r.GroupInstanceID, ClientID: r.ClientID, Host: r.ClientHost,
		RebalanceTimeout: r.RebalanceTimeout, SessionTimeout: r.SessionTimeout, Assignment: bytes.Clone(r.Assignment),
		loaded: true,
	}
	if m.RebalanceTimeout == -1 { // records of version 0 have no rebalance timeout
		m.RebalanceTimeout = m.SessionTimeout
	}
	if g.protocol != nil {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = *g.protocol, bytes.Clone(r.Subscription)
		m.Protocols = []kmsg.JoinGroupRequestProtocol{p}
	}
	g.add(m, g.protocolType, 0)
}

// Loaded starts the sessions of the loaded members.
func (gs *Groups) Loaded(now int64) Effects {
	var e Effects
	for _, id := range gs.IDs() {
		gs.start(gs.byID[id], now, &e)
	}
	return e
}

// start starts the sessions of a group that was created from its record, and a rebalance if the group needs one.
func (gs *Groups) start(g *Group, now int64, e *Effects) {
	for m := g.members.first; m != nil; m = m.next {
		gs.restartSession(g, m, now)
	}
	switch {
	case g.state != Stable:
	case g.members.len() > gs.cfg.MaxSize:
		gs.prepare(g, "the group is larger than it may be", now, e)
	case g.converted:
		gs.prepare(g, "the group moved to the classic protocol", now, e)
	}
}

// IDs returns the ids of all groups in order.
func (gs *Groups) IDs() []string {
	out := make([]string, 0, len(gs.byID))
	for id := range gs.byID {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}
