package consumer

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReportedPartitions are the partitions that a member reports as its own. The value is nil if the
// heartbeat contains no such report.
type ReportedPartitions []kmsg.ConsumerGroupHeartbeatRequestTopic

// intersects returns true if the member may still own one of the partitions in o.
func (c ReportedPartitions) intersects(o Ownership) bool {
	if c == nil {
		return true
	}
	for i := range c {
		w := o.topic(c[i].TopicID)
		if w == nil {
			continue
		}
		for _, p := range c[i].Partitions {
			if _, has := slices.BinarySearch(w.Partitions, p); has {
				return true
			}
		}
	}
	return false
}

// subsetOf reports whether o contains all reported partitions.
func (c ReportedPartitions) subsetOf(o Ownership) bool {
	for i := range c {
		w := o.topic(c[i].TopicID)
		if w == nil {
			return false
		}
		for _, p := range c[i].Partitions {
			if _, has := slices.BinarySearch(w.Partitions, p); !has {
				return false
			}
		}
	}
	return true
}

// covers reports whether there is a report, and it has all partitions of o.
func (c ReportedPartitions) covers(o Ownership) bool { return c != nil && c.countIn(o) >= o.count() }

// countIn returns the number of reported partitions that o has.
func (c ReportedPartitions) countIn(o Ownership) (n int) {
	for i := range c {
		for _, p := range c[i].Partitions {
			if o.has(c[i].TopicID, p) {
				n++
			}
		}
	}
	return n
}

// step is one step of a member towards its target assignment.
type step struct {
	group        *Group
	from         MemberState
	subscription subscription
	epoch        int32 // of the target assignment
	target       assignor.Assignment
	changed      bool // the subscription has changed
	reported     ReportedPartitions
	starting     bool // the member may be starting partitions that its report lacks
	image        modern.Image
}

// mayOwn reports whether the member may own one of the partitions that this step takes from it.
func (s *step) mayOwn(o Ownership) bool {
	return s.reported.intersects(o) || s.starting && slices.ContainsFunc(o, func(w OwnedTopic) bool {
		_, exists := s.image.TopicByID(w.Topic)
		return exists
	})
}

// acknowledges reports whether the member's report shows the revocation that the state asks for.
func (s *step) acknowledges(state *MemberState) bool {
	if s.reported.intersects(state.Revoking) {
		return false
	}
	// A client cannot start the partitions of a topic that was deleted, or that it no longer subscribes to.
	return !s.starting || s.reported.covers(slices.DeleteFunc(slices.Clone(state.Assigned), func(w OwnedTopic) bool { return !s.subscribes(w.Topic) }))
}

// take returns the member's state after the step, or its former state if nothing changes.
func (s *step) take() (MemberState, *modern.Refusal) {
	switch s.from.Status {
	case MemberStable:
		switch {
		case s.from.Epoch != s.epoch:
			return s.next(s.from.Epoch), nil
		case s.changed:
			return s.unsubscribe(), nil
		}
	case MemberUnrevoked:
		switch {
		case s.acknowledges(&s.from):
			return s.next(s.from.Epoch), nil
		case s.changed:
			return s.unsubscribe(), nil
		}
	case MemberUnreleased:
		return s.next(s.from.Epoch), nil
	default:
		// The member's status is unknown, because a later version of this software wrote it. The member has to
		// rejoin.
		if s.reported == nil || len(s.reported) > 0 {
			return s.from, newRefusal(kerr.FencedMemberEpoch, "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.")
		}
		return s.next(s.epoch), nil
	}
	return s.from, nil
}

func (s *step) subscribes(topic ids.TopicID) bool {
	t, exists := s.image.TopicByID(topic)
	return exists && s.subscription.has(t.Name)
}

// unsubscribe revokes the partitions of topics that the member no longer subscribes to,
// before there is a new target assignment.
func (s *step) unsubscribe() MemberState {
	var keep, lost Ownership
	for _, w := range s.from.Assigned {
		if s.subscribes(w.Topic) {
			keep = append(keep, w)
		} else {
			lost = append(lost, w)
		}
	}
	if lost == nil {
		return s.from
	}
	to := s.from
	to.Previous, to.Assigned = s.from.Epoch, keep
	if revoking := s.from.Revoking.merge(lost); s.mayOwn(revoking) {
		to.Status, to.Revoking = MemberUnrevoked, revoking
	}
	return to
}

// next returns the state of the member after its next step. The member moves as far towards its target
// assignment as possible. It remains in its epoch while it may still own partitions that it has to
// revoke.
func (s *step) next(epoch int32) MemberState {
	var assigned, revoking Ownership
	var free []assignor.TopicPartitions
	waiting := false
	s.eachTopic(func(topic ids.TopicID, has *OwnedTopic, target []int32) {
		keep, give := split(topic, has, target)
		if len(keep.Partitions) > 0 {
			assigned = append(assigned, keep)
		}
		if len(give.Partitions) > 0 {
			revoking = append(revoking, give)
		}
		get := assignor.TopicPartitions{Topic: topic}
		for _, p := range target {
			if _, has := slices.BinarySearch(keep.Partitions, p); has {
				continue
			}
			// A partition that the member still has to revoke may be assigned to this member again, but to no
			// other member.
			if s.group.owner(topic, p) != nil && !s.from.Revoking.has(topic, p) {
				waiting = true
				continue
			}
			get.Partitions = append(get.Partitions, p)
		}
		if len(get.Partitions) > 0 {
			free = append(free, get)
		}
	})
	to := MemberState{Epoch: epoch, Previous: s.from.Epoch, Status: MemberUnrevoked, Assigned: assigned, Revoking: revoking}
	if len(revoking) > 0 && s.mayOwn(revoking) {
		return to
	}
	to.Epoch, to.Revoking, to.Status = s.epoch, nil, MemberStable
	if waiting {
		to.Status = MemberUnreleased
	}
	for _, t := range free {
		to.Assigned = to.Assigned.merge(Ownership{{Topic: t.Topic, Partitions: t.Partitions, Epochs: repeat(s.epoch, len(t.Partitions))}})
	}
	return to
}

// eachTopic calls f, in order, with every topic of which the member owns partitions or has partitions
// in its target assignment. For topics that the member does not subscribe to, the argument `target` is
// empty.
func (s *step) eachTopic(f func(topic ids.TopicID, has *OwnedTopic, target []int32)) {
	has, target := s.from.Assigned, s.target
	for len(has) > 0 || len(target) > 0 {
		order := 0
		switch {
		case len(has) == 0:
			order = 1
		case len(target) == 0:
			order = -1
		default:
			order = compareTopics(has[0].Topic, target[0].Topic)
		}
		topic, w, t := ids.TopicID{}, (*OwnedTopic)(nil), []int32(nil)
		if order <= 0 {
			topic, w, has = has[0].Topic, &has[0], has[1:]
		}
		if order >= 0 {
			topic, t, target = target[0].Topic, target[0].Partitions, target[1:]
		}
		if !s.subscribes(topic) {
			t = nil
		}
		f(topic, w, t)
	}
}

// split divides the owned partitions of a topic into two parts. The first result contains the
// partitions that are in the target assignment. The second result contains all other partitions.
func split(topic ids.TopicID, has *OwnedTopic, target []int32) (keep, give OwnedTopic) {
	keep.Topic, give.Topic = topic, topic
	if has == nil {
		return keep, give
	}
	for i, p := range has.Partitions {
		to := &give
		if _, in := slices.BinarySearch(target, p); in {
			to = &keep
		}
		to.Partitions = append(to.Partitions, p)
		to.Epochs = append(to.Epochs, has.Epochs[i])
	}
	return keep, give
}
