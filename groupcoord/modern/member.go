package modern

import "github.com/twmb/franz-go/pkg/kerr"

// Special member epochs.
const (
	EpochJoin        = 0
	EpochLeave       = -1
	EpochLeaveStatic = -2 // a static member leaves temporarily
)

// Member is the part of a member that all kinds have: its id and deadlines.
type Member struct {
	ID string
	// OwnSessionTimeout, in ms, replaces the group's setting unless it is 0. Only members of the classic
	// protocol have one.
	OwnSessionTimeout int32

	in       *groupState
	instance *string
	bytes    int // see SetBytes
	removed  bool
	timers   [stepCount]Timer

	contestedAt int64 // ms, when another client asked for the member's instance id
	heardSince  bool  // the member has sent a heartbeat since contestedAt
}

func (m *Member) member() *Member { return m }

// Label identifies the member for an administrator.
func (m *Member) Label(clientID, host string) string {
	out := m.ID
	if m.instance != nil {
		out += " instance " + *m.instance
	}
	return out + " (client " + clientID + " at " + host + ")"
}

// CheckSize returns an error if the group is full, and has no member with this id or instance id. A static
// member that restarts has a new member id, but needs no further place.
func (g *Group[M]) CheckSize(id string, instance *string) *Refusal {
	rules := &g.table.rules
	_, known := g.byID[id]
	if !known && instance != nil {
		_, known = g.statics[*instance]
	}
	if known || len(g.List) < rules.MaxSize {
		return nil
	}
	return Refuse(kerr.GroupMaxSizeReached, "The %s group has reached its maximum capacity of %d members.", rules.Name, rules.MaxSize)
}

// Sender returns the member that has sent a request other than a join. The instance id is nil for a
// dynamic member.
func (g *Group[M]) Sender(id string, instance *string) (M, *Refusal) {
	var none M
	if instance == nil || id == "" { // a static member that has dropped its id must join again
		if m, ok := g.byID[id]; ok {
			return m, nil
		}
		return none, UnknownMember(g.ID, id)
	}
	m, ok := g.statics[*instance]
	switch {
	case !ok:
		return none, Refuse(kerr.UnknownMemberID, "Instance id %s is unknown.", *instance)
	case m.member().ID != id:
		return none, Refuse(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", id, *instance, m.member().ID)
	}
	return m, nil
}

// UnknownMember returns the error that makes a member join again. It also applies if the group has been deleted or
// converted since the member's session expired, because GROUP_ID_NOT_FOUND is fatal for Java and librdkafka.
func UnknownMember(group, id string) *Refusal {
	return Refuse(kerr.UnknownMemberID, "Member %s is not a member of group %s.", id, group)
}

// Unreleased returns the error for a client that joins with the instance id of m, which has not left. The client may
// be m itself, after a crash or a lost leave. It therefore retries until m expires, and gets the fatal
// UNRELEASED_INSTANCE_ID only after a heartbeat has shown that both are running.
func (m *Member) Unreleased(id string, now int64) *Refusal {
	if now > m.contestedAt+int64(m.SessionTimeout()) {
		m.contestedAt, m.heardSince = now, false
	}
	if !m.heardSince {
		return Refuse(kerr.CoordinatorLoadInProgress, "Instance id %s is owned by member %s until its session expires.",
			*m.instance, m.ID)
	}
	return Refuse(kerr.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
		id, *m.instance, m.ID)
}

// Fenced returns the error for a member that has sent another epoch than its own.
func (g *groupState) Fenced(sent, own int32) *Refusal {
	word := "greater"
	if sent < own {
		word = "smaller"
	}
	return Refuse(kerr.FencedMemberEpoch, "The %s group member has a %s member epoch (%d) than the one known by the group coordinator (%d). "+
		"The member must abandon all its partitions and rejoin.", g.table.rules.Name, word, sent, own)
}
