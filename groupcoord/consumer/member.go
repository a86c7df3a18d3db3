package consumer

import (
	"bytes"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// MemberStatus is the status of a member's reconciliation with its target assignment.
type MemberStatus int8

// The statuses of a member, with their numbers in records.
const (
	MemberStable     MemberStatus = 0   // it has its target assignment
	MemberUnrevoked  MemberStatus = 1   // it still has to revoke partitions
	MemberUnreleased MemberStatus = 2   // it waits for partitions that other members own
	MemberUnknown    MemberStatus = 127 // a status of a later version
)

var memberStatusNames = map[MemberStatus]string{
	MemberStable: "stable", MemberUnrevoked: "revoking", MemberUnreleased: "waiting for partitions", MemberUnknown: "unknown",
}

func (s MemberStatus) String() string { return memberStatusNames[s] }

// MemberMetadata contains the properties of a member that it sends with its requests, such as its
// subscription.
type MemberMetadata struct {
	Instance, Rack   *string
	ClientID, Host   string
	Topics           *modern.Set // never nil
	Regex            *string     // "" and nil both mean that there is none
	RebalanceTimeout int32       // ms
	Assignor         *string     // nil: no preference
	// Classic is the metadata of a member that uses the classic protocol, nil for others.
	Classic *records.ClassicMemberMetadata
}

// regex returns the regular expression, "" for none.
func (a *MemberMetadata) regex() string {
	if a.Regex == nil {
		return ""
	}
	return *a.Regex
}

func (a *MemberMetadata) equal(b *MemberMetadata) bool {
	return modern.Same(a.Instance, b.Instance) && modern.Same(a.Rack, b.Rack) && a.ClientID == b.ClientID && a.Host == b.Host &&
		a.Topics.Equal(b.Topics) && modern.Same(a.Regex, b.Regex) && a.RebalanceTimeout == b.RebalanceTimeout &&
		modern.Same(a.Assignor, b.Assignor) && sameClassic(a.Classic, b.Classic)
}

func sameClassic(a, b *records.ClassicMemberMetadata) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.SessionTimeoutMs == b.SessionTimeoutMs && slices.EqualFunc(a.SupportedProtocols, b.SupportedProtocols,
		func(x, y records.ClassicProtocol) bool {
			return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
		})
}

// MemberState holds a member's epochs and assigned partitions.
type MemberState struct {
	Epoch    int32
	Previous int32 // the previous epoch; the member may still send it if the reply with the new epoch was lost
	Status   MemberStatus
	Assigned Ownership
	Revoking Ownership // partitions that the member still has to revoke
}

func (s *MemberState) equal(o *MemberState) bool {
	return s.Epoch == o.Epoch && s.Previous == o.Previous && s.Status == o.Status &&
		s.Assigned.equal(o.Assigned) && s.Revoking.equal(o.Revoking)
}

// Member is one member of a group.
type Member struct {
	modern.Member
	joinedAt ids.Offset // the version of the metadata image when the member joined; 0: unknown
	MemberMetadata
	MemberState

	// settled says that the member waits for partitions that other members own, and that its situation has
	// not changed since its last heartbeat.
	settled bool
	reports modern.Reports
	sentOn  uint32 // the connection of the last answer with the assignment; 0 if it has changed since
}

// reconciledTo reports whether the member has reached the epoch and its target assignment.
func (m *MemberState) reconciledTo(epoch int32) bool {
	return m.Status == MemberStable && m.Epoch == epoch
}

// Ownership is a list of partitions with the epoch since which each partition is owned. Topics are in
// order and have at least one partition. An Ownership is immutable.
type Ownership []OwnedTopic

// OwnedTopic contains the owned partitions of one topic, in order, and the epoch of each partition.
type OwnedTopic struct {
	Topic      ids.TopicID
	Partitions []int32
	Epochs     []int32
}

func (o Ownership) equal(p Ownership) bool {
	return slices.EqualFunc(o, p, func(a, b OwnedTopic) bool {
		return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions) && slices.Equal(a.Epochs, b.Epochs)
	})
}

// topic returns the owned partitions of a topic, or nil.
func (o Ownership) topic(topic ids.TopicID) *OwnedTopic {
	i, ok := slices.BinarySearchFunc(o, topic, func(w OwnedTopic, t ids.TopicID) int { return compareTopics(w.Topic, t) })
	if !ok {
		return nil
	}
	return &o[i]
}

// epoch returns the epoch since which a partition is owned.
func (o Ownership) epoch(topic ids.TopicID, partition int32) (int32, bool) {
	w := o.topic(topic)
	if w == nil {
		return 0, false
	}
	i, ok := slices.BinarySearch(w.Partitions, partition)
	if !ok {
		return 0, false
	}
	return w.Epochs[i], true
}

func (o Ownership) has(topic ids.TopicID, partition int32) bool {
	_, ok := o.epoch(topic, partition)
	return ok
}

// contains reports whether o has all partitions of p.
func (o Ownership) contains(p Ownership) bool {
	all := true
	p.each(func(tp ids.TopicIDPartition) { all = all && o.has(tp.Topic, tp.Partition) })
	return all
}

// each calls f with every partition.
func (o Ownership) each(f func(ids.TopicIDPartition)) {
	for i := range o {
		for _, p := range o[i].Partitions {
			f(ids.TopicIDPartition{Topic: o[i].Topic, Partition: p})
		}
	}
}

// assignment returns the partitions without epochs.
func (o Ownership) assignment() assignor.Assignment {
	out := make(assignor.Assignment, len(o))
	for i := range o {
		out[i] = assignor.TopicPartitions{Topic: o[i].Topic, Partitions: o[i].Partitions}
	}
	return out
}

// count returns the number of partitions.
func (o Ownership) count() int {
	n := 0
	for i := range o {
		n += len(o[i].Partitions)
	}
	return n
}

// withEpoch returns the same partitions, but with the given epoch for each of them.
func (o Ownership) withEpoch(epoch int32) Ownership {
	out := make(Ownership, len(o))
	for i := range o {
		out[i] = OwnedTopic{Topic: o[i].Topic, Partitions: o[i].Partitions, Epochs: repeat(epoch, len(o[i].Partitions))}
	}
	return out
}

func repeat(v int32, n int) []int32 {
	out := make([]int32, n)
	for i := range out {
		out[i] = v
	}
	return out
}

func compareTopics(a, b ids.TopicID) int { return bytes.Compare(a[:], b[:]) }

// merge returns the partitions of both lists.
func (o Ownership) merge(p Ownership) Ownership {
	out := slices.Clone(o)
	for _, w := range p {
		i, there := slices.BinarySearchFunc(out, w.Topic, func(x OwnedTopic, t ids.TopicID) int { return compareTopics(x.Topic, t) })
		if !there {
			out = slices.Insert(out, i, w)
			continue
		}
		out[i] = out[i].join(w)
	}
	return out
}

// join returns the partitions of w and p, which belong to the same topic. If both contain a partition,
// the epoch in p is used.
func (w OwnedTopic) join(p OwnedTopic) OwnedTopic {
	out := OwnedTopic{Topic: w.Topic}
	add := func(o *OwnedTopic, i int) {
		out.Partitions = append(out.Partitions, o.Partitions[i])
		out.Epochs = append(out.Epochs, o.Epochs[i])
	}
	i, j := 0, 0
	for i < len(w.Partitions) || j < len(p.Partitions) {
		switch {
		case j == len(p.Partitions) || i < len(w.Partitions) && w.Partitions[i] < p.Partitions[j]:
			add(&w, i)
			i++
		default:
			if i < len(w.Partitions) && w.Partitions[i] == p.Partitions[j] {
				i++
			}
			add(&p, j)
			j++
		}
	}
	return out
}
