package streams

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// notValidated is the validated topology epoch of a group whose topics are missing or wrong.
const notValidated = -1

// Group is one streams group.
type Group struct {
	modern.Group[*Member]
	groups *Groups

	metadata   records.StreamsGroupMetadataValue // the last record of the group epoch
	topology   *storedTopology                   // never nil
	targets    map[string]holdings
	holders    map[task][]holder // of assigned tasks, and of tasks that are being revoked
	reconciled int               // members that are stable in the assignment epoch
	warmups    int               // that are assigned

	// The other fields are not replicated.
	layout     *layout           // nil: must be computed again
	plan       *plan             // of the assignment epoch; nil: must be computed
	waiters    map[task][]string // members that wait until others release the task
	progress   progress
	delayTimer modern.Timer // is set during the initial delay
	shutdownBy string       // the member that has asked the application to shut down
	endpoints  endpoints

	description      *kmsg.TopologyDescription
	descriptionBytes int
	askedAt          int64 // ms, when a member was last asked for the description

	settings        Settings
	settingsVersion uint64
}

// holder is a member that has a task.
type holder struct {
	member *Member
	role   role
}

// newGroup returns an empty group that is not yet in the table.
func (gs *Groups) newGroup(id string) *Group {
	g := &Group{Group: gs.NewGroup(id), groups: gs, topology: noTopology, targets: map[string]holdings{}, holders: map[task][]holder{}}
	g.metadata.Default()
	return g
}

// State returns the group's state, as ListGroups names it.
func (g *Group) State() string {
	switch {
	case g.IsEmpty():
		return "Empty"
	case g.topology == noTopology || g.metadata.ValidatedTopologyEpoch != g.topology.Epoch:
		return "NotReady"
	case g.Epoch > g.AssignmentEpoch:
		return "Assigning"
	case g.reconciled < len(g.List):
		return "Reconciling"
	default:
		return "Stable"
	}
}

// atRest reports whether all members have their goals.
func (g *Group) atRest() bool {
	return g.IsEmpty() || g.Epoch == g.AssignmentEpoch && g.reconciled == len(g.List)
}

// ownSettings returns the group's current settings, with those that only streams groups have.
func (g *Group) ownSettings() *Settings {
	if v := g.groups.SettingsVersion(); g.settingsVersion != v {
		g.settings, g.settingsVersion = g.groups.cfg.Settings(g.ID), v
	}
	return &g.settings
}

// memberStatus is the status of a member's reconciliation with its goal.
type memberStatus int8

// The statuses of a member, with their numbers in records.
const (
	stable     memberStatus = 1 // it has its goal
	unrevoked  memberStatus = 2 // it still has to revoke tasks
	unreleased memberStatus = 3 // it waits for tasks that other members hold
)

// Member is one thread of an application. A decision changes a copy, which draftOf makes.
type Member struct {
	modern.Member
	metadata records.StreamsGroupMemberMetadataValue
	memberState
	memberMemory
	// settled says that the member waits for tasks that other members hold, and that its situation has
	// not changed since its last heartbeat.
	settled bool
	listed  listedEndpoint
}

// memberState holds a member's epochs and tasks.
type memberState struct {
	epoch    int32
	previous int32 // the member may still send this epoch if the reply with the new one was lost
	status   memberStatus
	assigned holdings
	revoking holdings
}

// memberMemory is what the coordinator knows of a member without a record.
type memberMemory struct {
	noWarmups           bool // the member uses version 0, which reports no offsets
	offsets, endOffsets taskOffsets
	statuses            uint8          // one bit for each status code in the last answer
	endpointsAt         int64          // ms, when the member last got the endpoints; 0: not from this coordinator
	reports             modern.Reports // of active tasks
	confirmed           bool           // the member has reported its assignment since it last gained a task, so it will start no other
}

func (s *memberState) equal(o *memberState) bool {
	return s.epoch == o.epoch && s.previous == o.previous && s.status == o.status &&
		slices.Equal(s.assigned, o.assigned) && slices.Equal(s.revoking, o.revoking)
}

// reconciledTo reports whether the member has reached the epoch and its goal.
func (s *memberState) reconciledTo(epoch int32) bool { return s.status == stable && s.epoch == epoch }

// newMember returns a member without metadata and tasks.
func newMember(id string) *Member {
	m := &Member{Member: modern.Member{ID: id}, memberState: memberState{status: stable}}
	m.metadata.RebalanceTimeoutMs, m.metadata.TopologyEpoch = -1, -1
	return m
}

// draftOf returns a copy of a member, without its timers.
func draftOf(id string, m *Member) *Member {
	if m == nil {
		return newMember(id)
	}
	return &Member{Member: modern.Member{ID: id}, metadata: m.metadata, memberState: m.memberState, memberMemory: m.memberMemory}
}

// tag returns the value of one of the member's client tags.
func (m *Member) tag(key string) (string, bool) {
	for _, t := range m.metadata.ClientTags {
		if t.Key == key {
			return t.Value, true
		}
	}
	return "", false
}
