// Package rebalance records why groups rebalanced. It keeps the last rebalances of each group with
// their reasons, durations, and the members that were waited for. The history is only in memory, so it
// is empty after a change of coordinators.
package rebalance

import (
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// MaxKept is the number of rebalances kept per group.
const MaxKept = 8

// maxReasons is the largest number of reasons listed for one rebalance. More would not help: if a
// thousand members join, they all have the same reason.
const maxReasons = 4

// History is the list of one group's rebalances. The zero value is empty.
type History struct {
	list    []extensions.Rebalance
	reasons int // number of reasons of the current rebalance
	next    []string
}

// AddReason adds a reason for the rebalance that is about to begin.
func (s *History) AddReason(why string) {
	if len(s.next) <= maxReasons {
		s.next = append(s.next, why)
	}
}

// Begin records that the group must change from one epoch to another. It adds the reasons that were
// passed to AddReason, and the reason `why` unless it is empty. If a rebalance is already running,
// Begin extends this rebalance.
func (s *History) Begin(from, to int32, why string, now int64) {
	if !s.Running() {
		if len(s.list) == MaxKept {
			s.list = append(s.list[:0], s.list[1:]...)
		}
		s.list = append(s.list, extensions.Rebalance{From: from, Began: now})
		s.reasons = 0
	}
	r := &s.list[len(s.list)-1]
	r.To = to
	for _, w := range s.next {
		s.add(r, w)
	}
	s.next = s.next[:0]
	if why != "" {
		s.add(r, why)
	}
}

func (s *History) add(r *extensions.Rebalance, why string) {
	s.reasons++
	switch {
	case s.reasons == 1:
		r.Reason = why
	case s.reasons <= maxReasons:
		r.Reason += "; " + why
	}
}

// Bytes returns about the memory of the history.
func (s *History) Bytes() int {
	const rebalanceBytes, stringBytes = 80, 24
	n := cap(s.list) * rebalanceBytes
	for i := range s.list {
		n += len(s.list[i].Reason)
		for _, member := range s.list[i].WaitingFor {
			n += stringBytes + len(member)
		}
	}
	return n
}

// Running reports whether a rebalance has begun and not ended.
func (s *History) Running() bool { return len(s.list) > 0 && s.list[len(s.list)-1].Ended == 0 }

// To returns the epoch that the group has after the last rebalance.
func (s *History) To() int32 { return s.list[len(s.list)-1].To }

// MemberReady records that a member has done its part of the current rebalance.
func (s *History) MemberReady(member string) {
	if !s.Running() {
		return
	}
	r := &s.list[len(s.list)-1]
	r.WaitingFor = slices.DeleteFunc(r.WaitingFor, func(m string) bool { return m == member }) // a rebalance may have several epochs
	if len(r.WaitingFor) == maxReasons {
		copy(r.WaitingFor, r.WaitingFor[1:])
		r.WaitingFor = r.WaitingFor[:maxReasons-1]
	}
	r.WaitingFor = append(r.WaitingFor, member)
}

// End ends the current rebalance and returns it.
func (s *History) End(now int64) extensions.Rebalance {
	r := &s.list[len(s.list)-1]
	r.Ended = max(now, r.Began, 1)
	if more := s.reasons - maxReasons; more > 0 {
		r.Reason += "; and " + strconv.Itoa(more) + " more"
	}
	return *r
}

// Rebalances returns the rebalances, the newest last. The caller passes the members that the current
// rebalance waits for.
func (s *History) Rebalances(waiting []string) []extensions.Rebalance {
	out := append([]extensions.Rebalance{}, s.list...)
	if s.Running() {
		out[len(out)-1].WaitingFor = waiting
	}
	return out
}
