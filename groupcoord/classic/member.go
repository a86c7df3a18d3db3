package classic

import (
	"bytes"

	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Ticket identifies a request that waits for its answer. The caller chooses the value; 0 means that
// there is no request.
type Ticket uint64

// Member is one member of a group.
type Member struct {
	ID               string
	InstanceID       *string // static members only
	ClientID         string
	Host             string
	RebalanceTimeout int32 // ms
	SessionTimeout   int32 // ms
	Protocols        []kmsg.JoinGroupRequestProtocol
	Assignment       []byte // set when the assignment of the current generation is stored

	heldJoin     Ticket     // waiting JoinGroup
	heldSync     Ticket     // waiting SyncGroup
	isNew        bool       // its first JoinGroup is not answered yet; the member may expire although this request waits
	loaded       bool       // has not joined at this coordinator, so Protocols contains only the selected one
	unsynced     bool       // has not sent SyncGroup in this generation
	joinedOn     uint32     // the connection of the JoinGroup that has created the member id
	joinedAt     ids.Offset // JoinRequest.MetadataOffset of that request; 0 for a loaded member
	refusedOn    uint32     // an older connection whose JoinGroup was taken for a late copy
	isRecorded   bool       // the group's last record has the member, at recordIndex
	isRenamed    bool       // that record has another id of this static member
	recordIndex  int32
	sessionTimer timer.Timer[timerTarget]

	prev, next *Member // in the order of joining
}

// waitsForReply reports whether the member has a waiting request, so that it needs no
// heartbeat.
func (m *Member) waitsForReply() bool { return !m.isNew && (m.heldJoin != 0 || m.heldSync != 0) }

// metadata returns the member's metadata for a protocol.
func (m *Member) metadata(protocol string) []byte {
	for i := range m.Protocols {
		if m.Protocols[i].Name == protocol {
			return m.Protocols[i].Metadata
		}
	}
	return nil
}

// matches returns true if the member's current protocols equal the given ones.
func (m *Member) matches(protocols []kmsg.JoinGroupRequestProtocol) bool {
	if len(protocols) != len(m.Protocols) {
		return false
	}
	for i := range protocols {
		if protocols[i].Name != m.Protocols[i].Name || !bytes.Equal(protocols[i].Metadata, m.Protocols[i].Metadata) {
			return false
		}
	}
	return true
}

// memberList holds the members of a group by id and in the order in which they joined.
type memberList struct {
	byID        map[string]*Member
	first, last *Member
}

func (l *memberList) len() int { return len(l.byID) }

func (l *memberList) add(m *Member) {
	if l.byID == nil {
		l.byID = map[string]*Member{}
	}
	l.byID[m.ID] = m
	m.prev, m.next = l.last, nil
	if l.last != nil {
		l.last.next = m
	} else {
		l.first = m
	}
	l.last = m
}

func (l *memberList) remove(m *Member) {
	delete(l.byID, m.ID)
	if m.prev != nil {
		m.prev.next = m.next
	} else {
		l.first = m.next
	}
	if m.next != nil {
		m.next.prev = m.prev
	} else {
		l.last = m.prev
	}
	m.prev, m.next = nil, nil
	if l.first == nil {
		l.byID = nil // a map never shrinks
	}
}

// replace removes the member `old` from the list and puts the member m at the same position.
func (l *memberList) replace(old, m *Member) {
	delete(l.byID, old.ID)
	l.byID[m.ID] = m
	m.prev, m.next = old.prev, old.next
	if m.prev != nil {
		m.prev.next = m
	} else {
		l.first = m
	}
	if m.next != nil {
		m.next.prev = m
	} else {
		l.last = m
	}
	old.prev, old.next = nil, nil
}
