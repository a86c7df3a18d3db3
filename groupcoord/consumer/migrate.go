package consumer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A classic group becomes a consumer group when the first member joins with the consumer protocol. The
// group's generation becomes the group epoch. The existing members continue to use the classic
// protocol, and the partitions keep their owners. The group becomes a classic group again when the
// last member with the consumer protocol has left. Each conversion writes one batch, which deletes the
// records of the old protocol and contains the records of the new protocol.
//
// A conversion may interrupt a rebalance. It therefore carries over what each member may own, and not its target.

// ClassicGroup is the part of a classic group that a conversion keeps.
type ClassicGroup struct {
	ID         string
	Type       string // protocol type
	Protocol   *string
	Generation int32
	Members    []ClassicMember
	Tombstones []runtime.Record // delete the classic group
}

// ClassicMember is one member of a ClassicGroup.
type ClassicMember struct {
	ID               string
	Instance         *string
	ClientID, Host   string
	RebalanceTimeout int32 // ms
	SessionTimeout   int32 // ms
	Protocols        []records.ClassicProtocol
	Assignment       []byte
}

// Create returns a new group. The caller passes this group to the method Heartbeat, together with the
// heartbeat of the first member. The group exists when the records of this heartbeat are replayed.
func (gs *Groups) Create(id string) *Group {
	g := gs.newDetached().ensure(id)
	gs.unwritten[id] = g
	return g
}

// newDetached returns Groups with the same configuration and without active timers. They are used to
// compute the state of groups that are not written yet.
func (gs *Groups) newDetached() *Groups {
	out := New(gs.cfg)
	out.newTopics = gs.newTopics
	return out
}

// Upgrade returns a classic group as a consumer group, and the records that convert it.
// The first records delete the classic group.
func (gs *Groups) Upgrade(old *ClassicGroup, ctx modern.DecisionContext) (*Group, []runtime.Record, *modern.Refusal) {
	if bad := gs.checkUpgrade(old); bad != nil {
		return nil, nil, bad
	}
	members := make([]*draft, len(old.Members))
	for i := range old.Members {
		d, bad := gs.upgraded(old, &old.Members[i], ctx)
		if bad != nil {
			return nil, nil, bad
		}
		members[i] = d
	}
	dropOutdatedClaims(members)
	var recs []runtime.Record
	var names []string
	for _, d := range members {
		recs = append(recs, memberMetadataRecord(old.ID, d.ID, &d.MemberMetadata))
		names = append(names, d.Topics.Names()...)
	}
	recs = append(recs, epochRecord(old.ID, old.Generation, gs.Subscriptions.Hash(gs.Subscriptions.SetOf(names), ctx.Image)))
	for _, d := range members {
		recs = append(recs, targetRecord(old.ID, d.ID, d.Assigned.assignment()))
	}
	recs = append(recs, assignmentRecord(old.ID, old.Generation, 0))
	for _, d := range members {
		recs = append(recs, currentAssignmentRecord(old.ID, d.ID, &d.MemberState))
	}
	paper := gs.newDetached()
	for _, r := range recs {
		paper.apply(r)
	}
	g := paper.ensure(old.ID)
	g.needsOwnAssignment = old.Protocol == nil || !(&change{gs: gs, g: g, ctx: ctx}).assignorKeepsTargets()
	g.History.AddReason("the group moved to the consumer protocol")
	gs.unwritten[old.ID] = g
	return g, slices.Concat(old.Tombstones, recs), nil
}

// apply replays a record that was just created.
func (gs *Groups) apply(r runtime.Record) {
	key, err := records.ParseKey(r.Key)
	if err != nil {
		panic(err)
	}
	value, _, err := records.ParseValue(key, r.Value)
	if err != nil {
		panic(err)
	}
	gs.Replay(key, value, true, 0)
}

func (gs *Groups) checkUpgrade(old *ClassicGroup) *modern.Refusal {
	cannot := func(why string) *modern.Refusal {
		return newRefusal(kerr.GroupIDNotFound, "Cannot upgrade classic group "+old.ID+" to consumer group because "+why+".")
	}
	switch {
	case !gs.cfg.Upgrade:
		return cannot("online upgrade is disabled")
	case old.Type != ProtocolType:
		return cannot("the group does not use the consumer embedded protocol")
	case len(old.Members) > gs.cfg.MaxSize:
		return cannot("the group size exceeds the consumer group maximum size")
	case old.Protocol == nil && len(old.Members) > 0:
		return newRefusal(kerr.CoordinatorLoadInProgress, "Classic group "+old.ID+" is in its first rebalance.") // clients retry
	default:
		return nil
	}
}

// builtInAssignors need no user data in their assignments. There may be some: librdkafka copies it from the
// subscription for cooperative-sticky, and that assignment remains until a rebalance with another assignor has ended.
// A custom assignor may depend on its user data, which a consumer group cannot supply.
var builtInAssignors = []string{"range", "roundrobin", "sticky", "cooperative-sticky"}

// upgraded returns a member of a classic group as a member of a consumer group. Revoking contains all partitions that
// the member has reported in its last JoinGroup.
func (gs *Groups) upgraded(old *ClassicGroup, m *ClassicMember, ctx modern.DecisionContext) (*draft, *modern.Refusal) {
	malformed := newRefusal(kerr.GroupIDNotFound, "Cannot upgrade classic group "+old.ID+" to consumer group because the embedded consumer protocol is malformed.")
	if len(m.Protocols) == 0 {
		return nil, malformed
	}
	sub, ok := subscriptionOf(m.Protocols[0].Metadata) // during a rebalance, a new member may lack the group's protocol
	if !ok {
		return nil, malformed
	}
	var assigned Ownership
	if len(m.Assignment) > 0 {
		var a kmsg.ConsumerMemberAssignment
		if err := a.ReadFrom(m.Assignment); err != nil || a.Version < 0 {
			return nil, malformed
		}
		if len(a.UserData) > 0 && !slices.Contains(builtInAssignors, *old.Protocol) {
			return nil, newRefusal(kerr.GroupIDNotFound, "Cannot upgrade classic group "+old.ID+" to consumer group because an unsupported custom assignor is in use. "+
				"Please refer to the documentation or switch to a default assignor before re-attempting the upgrade.")
		}
		assigned = ownedOf(a.Topics, old.Generation, ctx.Image)
	}
	var claimed []kmsg.ConsumerMemberAssignmentTopic
	for _, o := range sub.OwnedPartitions {
		claimed = append(claimed, kmsg.ConsumerMemberAssignmentTopic(o))
	}
	rack := sub.Rack
	if rack != nil && *rack == "" {
		rack = nil
	}
	return &draft{
		ID: m.ID,
		MemberMetadata: MemberMetadata{
			Instance: m.Instance, Rack: rack, ClientID: m.ClientID, Host: m.Host, Topics: gs.Subscriptions.SetOf(sub.Topics), Regex: new(""),
			RebalanceTimeout: m.RebalanceTimeout,
			Classic:          &records.ClassicMemberMetadata{SessionTimeoutMs: m.SessionTimeout, SupportedProtocols: m.Protocols},
		},
		MemberState: MemberState{
			Epoch: old.Generation, Previous: old.Generation, Assigned: assigned, Revoking: ownedOf(claimed, old.Generation, ctx.Image),
		},
	}, nil
}

// dropOutdatedClaims leaves in Revoking only the partitions that are assigned to nobody. A cooperative member may still
// read these: its leader assigns them again only after the member has rejoined without them.
func dropOutdatedClaims(members []*draft) {
	taken := map[ids.TopicIDPartition]bool{}
	for _, d := range members {
		d.Assigned.each(func(tp ids.TopicIDPartition) { taken[tp] = true })
	}
	for _, d := range members {
		claims := d.Revoking
		d.Revoking = nil
		for _, w := range claims {
			var left []int32
			for _, p := range w.Partitions {
				if tp := (ids.TopicIDPartition{Topic: w.Topic, Partition: p}); !taken[tp] {
					taken[tp] = true
					left = append(left, p)
				}
			}
			if left != nil {
				d.Revoking = append(d.Revoking, OwnedTopic{w.Topic, left, repeat(d.Epoch, len(left))})
				d.Status = MemberUnrevoked
			}
		}
	}
}

func metadataFor(protocols []records.ClassicProtocol, name string) []byte {
	for i := range protocols {
		if protocols[i].Name == name {
			return protocols[i].Metadata
		}
	}
	return nil
}

// subscriptionOf decodes the metadata of the embedded consumer protocol.
func subscriptionOf(b []byte) (*kmsg.ConsumerMemberMetadata, bool) {
	m := kmsg.NewConsumerMemberMetadata()
	if len(b) < 2 || m.ReadFrom(b) != nil || m.Version < 0 {
		return nil, false
	}
	return &m, true
}

// ownedOf converts an assignment with topic names to an Ownership with topic ids. Topics that do not
// exist are left out.
func ownedOf(topics []kmsg.ConsumerMemberAssignmentTopic, epoch int32, img modern.Image) Ownership {
	var out Ownership
	for _, named := range topics {
		t, ok := img.Topic(named.Topic)
		if !ok || len(named.Partitions) == 0 {
			continue
		}
		slices.Sort(named.Partitions)
		out = out.merge(Ownership{{Topic: t.ID, Partitions: named.Partitions, Epochs: repeat(epoch, len(named.Partitions))}})
	}
	return out
}

// downgrades reports whether the group becomes a classic group when the given members leave.
func (gs *Groups) downgrades(g *Group, leaving []*Member) bool {
	left, classic := len(g.List)-len(leaving), g.classic
	support := maps.Clone(g.protocols)
	for _, m := range leaving {
		if m.Classic == nil {
			continue
		}
		classic--
		for i := range m.Classic.SupportedProtocols {
			support[m.Classic.SupportedProtocols[i].Name]--
		}
	}
	onlyClassicRemain := left > 0 && left == classic
	if !gs.cfg.Downgrade || !onlyClassicRemain || left > gs.cfg.ClassicMaxSize {
		return false
	}
	haveCommonAssignor := slices.Contains(slices.Collect(maps.Values(support)), left)
	return haveCommonAssignor
}

// downgrade removes the leaving members and converts the group to the classic protocol. If the draft d
// is not nil, the member in this draft replaces a static member.
func (c *change) downgrade(leaving []*Member, d *draft) Decision {
	g := c.g
	gone := map[*Member]bool{}
	for _, m := range leaving {
		gone[m] = true
	}
	var stay []*draft
	for _, m := range g.List {
		if !gone[m] && (d == nil || m != d.replaces) {
			stay = append(stay, draftOf(m.ID, m))
		}
	}
	if d != nil {
		stay = append(stay, d)
		c.out = append(c.out, g.tombstones(d.replaces, &d.ID)...)
	} else {
		c.out = append(c.out, g.Tombstones()...)
	}
	v := c.classicValue(stay)
	c.put(runtime.Record{Key: records.AppendKey(nil, &records.GroupMetadataKey{Group: g.ID}), Value: records.AppendValue(nil, v, classicVersion)})
	out := c.decision()
	out.Split = false // an incomplete classic group cannot be loaded
	out.Downgraded = true
	out.Events = append(out.Events, modern.LogEvent{Group: g.ID, Epoch: g.Epoch, Text: fmt.Sprintf("moved to the classic protocol with %d members", len(stay))})
	return out
}

// classicVersion is the version of GroupMetadataValue that Kafka writes.
const classicVersion = 3

// classicValue returns the record of the classic group. It names no leader, so the group rebalances, also after a failover.
// Only a client that has computed an assignment watches the topics for new partitions.
func (c *change) classicValue(members []*draft) *records.GroupMetadataValue {
	protocol := selectProtocol(members)
	v := &records.GroupMetadataValue{
		ProtocolType: ProtocolType, Generation: c.g.Epoch, Protocol: &protocol, CurrentStateTimestamp: c.ctx.Now,
	}
	for _, d := range members {
		metadata := metadataFor(d.Classic.SupportedProtocols, protocol)
		owned := d.Assigned.merge(d.Revoking).assignment()
		v.Members = append(v.Members, records.MemberMetadata{
			MemberID: d.ID, GroupInstanceID: d.Instance, ClientID: d.ClientID, ClientHost: d.Host,
			RebalanceTimeout: d.RebalanceTimeout, SessionTimeout: d.Classic.SessionTimeoutMs,
			Subscription: metadata, Assignment: classicAssignment(owned, metadata, c.ctx.Image),
		})
	}
	return v
}

// selectProtocol returns the protocol with the most votes. Each member votes for the first
// of its protocols that all members support.
func selectProtocol(members []*draft) string {
	support, votes := map[string]int{}, map[string]int{}
	for _, d := range members {
		for i := range d.Classic.SupportedProtocols {
			support[d.Classic.SupportedProtocols[i].Name]++
		}
	}
	best := ""
	for _, d := range members {
		for i := range d.Classic.SupportedProtocols {
			if name := d.Classic.SupportedProtocols[i].Name; support[name] == len(members) {
				votes[name]++
				if best == "" || votes[name] > votes[best] {
					best = name
				}
				break
			}
		}
	}
	return best
}

// classicAssignment encodes an assignment for a classic member in the version of the
// member's metadata.
func classicAssignment(a assignor.Assignment, metadata []byte, img modern.Image) []byte {
	out := kmsg.NewConsumerMemberAssignment()
	if len(metadata) >= 2 {
		out.Version = min(int16(metadata[0])<<8|int16(metadata[1]), maxEmbedded)
	}
	for _, tp := range a {
		if t, ok := img.TopicByID(tp.Topic); ok {
			out.Topics = append(out.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name, Partitions: tp.Partitions})
		}
	}
	return out.AppendTo(nil)
}

// maxEmbedded is the highest version of the embedded consumer protocol.
const maxEmbedded = 3
