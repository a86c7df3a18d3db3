package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/timer"
)

// A heartbeat whose answer would contain nothing new is held, so that the coordinator can answer it as
// soon as something changes. A held heartbeat is also answered when another request arrives on its
// connection, when its timer fires, and when the shard ends.
//
//	heartbeat ─▶ nothing new? ─▶ held ─┬─ the member is notified ─────────────┐
//	                                   ├─ another request on the connection ──┼─▶ ready ─▶ decided again ─▶ answer
//	                                   ├─ the heartbeat's timer fires ────────┘
//	                                   ├─ a newer heartbeat of the member (KIP-848) ─▶ the original answer
//	                                   └─ the shard ends ─▶ NOT_COORDINATOR
//
// Invariants: a member has at most one held heartbeat; a held heartbeat is answered once; a held
// heartbeat is either in heldHeartbeats.groups or in heldHeartbeats.released, never in both.
//
// A heartbeat is held for at most its interval (3 s for classic members, which do not send theirs), a third of the
// session timeout, and gregor.group.heartbeat.hold.max.ms. Threads of Kafka Streams get at most 1 s, because a member
// cannot be notified between an early answer and its next heartbeat.
//
// A client without a name gets the rest of its interval in the answer. It thus nearly always has a heartbeat waiting,
// but sends no more than it would to Kafka. An interval of 500 ms after each change would leave it without one, and a
// group of 1,000 members would need 5.7 s instead of 0.4 s to become stable. Java needs a steady interval instead
// (modern/pace.go).

// minHeartbeatInterval is the shortest heartbeat interval in an answer, in ms.
const minHeartbeatInterval = 20

// maxReleased is the largest number of held heartbeats that one outcome answers.
const maxReleased = 100

// heldHeartbeat is one heartbeat that is held.
type heldHeartbeat struct {
	group, member string
	timer         timer.Timer[*heldHeartbeat]
	unanswered    bool // the heartbeat is in heldHeartbeats.groups or in heldHeartbeats.released
	// decide handles the request as if it arrived now. The second result is true if the member received
	// partitions. In this case the records of the outcome must be applied before the next heartbeat is
	// decided.
	decide func(now int64) (out runtime.Outcome, acquired bool)
	fail   func(error)
	// answerOriginal sends the answer that was correct when the heartbeat arrived. If answerOriginal is
	// nil, decide() may be called instead.
	answerOriginal func(error)
}

// heldHeartbeats holds the held heartbeats of a shard.
type heldHeartbeats struct {
	groups   map[string]map[string]*heldHeartbeat // by group id and member id
	timers   timer.Queue[*heldHeartbeat]
	released []*heldHeartbeat // to be answered, in this order
	count    int
}

// add holds a heartbeat until the given time in ms. If an older heartbeat of the same member is still
// held, add releases the older heartbeat.
func (t *heldHeartbeats) add(h *heldHeartbeat, until int64) {
	t.releaseMember(h.group, h.member) // may remove the group's entry
	if t.groups == nil {
		t.groups = map[string]map[string]*heldHeartbeat{}
	}
	if t.groups[h.group] == nil {
		t.groups[h.group] = map[string]*heldHeartbeat{}
	}
	h.unanswered = true
	h.timer.Value = h
	t.timers.Set(&h.timer, until)
	t.groups[h.group][h.member] = h
	t.count++
}

// releaseGroup releases all held heartbeats of a group.
func (t *heldHeartbeats) releaseGroup(group string) {
	for _, h := range t.groups[group] {
		t.release(h)
	}
}

// releaseMember releases the held heartbeat of a member, if there is one.
func (t *heldHeartbeats) releaseMember(group, member string) {
	if h := t.groups[group][member]; h != nil {
		t.release(h)
	}
}

// supersede removes the held heartbeat of a member that has sent a newer heartbeat. If the result is
// not nil, the caller must call the returned function to answer the older heartbeat.
func (t *heldHeartbeats) supersede(group, member string) func(error) {
	h := t.groups[group][member]
	if h == nil || h.answerOriginal == nil {
		return nil
	}
	t.remove(h)
	return h.answerOriginal
}

// remove removes a heartbeat that the caller answers itself.
func (t *heldHeartbeats) remove(h *heldHeartbeat) {
	if t.release(h); h.unanswered {
		h.unanswered = false
	}
}

// release moves a held heartbeat to the list heldHeartbeats.released, so that it will be answered soon.
func (t *heldHeartbeats) release(h *heldHeartbeat) {
	g := t.groups[h.group]
	if g[h.member] != h {
		return
	}
	delete(g, h.member)
	t.count--
	if len(g) == 0 {
		delete(t.groups, h.group)
	}
	t.timers.Cancel(&h.timer)
	t.released = append(t.released, h)
}

// releaseDue releases the heartbeats whose timers are due.
func (t *heldHeartbeats) releaseDue(now int64) {
	for a := t.timers.Pop(now); a != nil; a = t.timers.Pop(now) {
		t.release(a.Value)
	}
}

// shift moves all deadlines by the given number of milliseconds, because the clock was set.
func (t *heldHeartbeats) shift(ms int64) { t.timers.Shift(ms) }

// deadline returns the time at which the next timer is due. If released heartbeats are not
// answered yet, it returns 0.
func (t *heldHeartbeats) deadline() (int64, bool) {
	if len(t.released) > 0 {
		return 0, true
	}
	return t.timers.Next()
}

// decideReady processes several released heartbeats of one group together. It stops after a member
// that has received partitions, because the answers to the following heartbeats depend on the records
// of this member.
func (t *heldHeartbeats) decideReady(now int64) runtime.Outcome {
	var out runtime.Outcome
	var done []func(int64, error)
	group := t.released[0].group
	n := 0
	for n < len(t.released) && n < maxReleased && t.released[n].group == group {
		h := t.released[n]
		n++
		if !h.unanswered {
			continue
		}
		h.unanswered = false
		o, acquired := h.decide(now)
		out.Records = append(out.Records, o.Records...)
		if o.Done != nil {
			done = append(done, o.Done)
		}
		if acquired {
			break
		}
	}
	clear(t.released[:n])
	if t.released = t.released[n:]; len(t.released) == 0 {
		t.released = nil
	}
	out.Split = true // members are independent of each other
	out.Done = func(now int64, err error) {
		for _, f := range done {
			f(now, err)
		}
	}
	return out
}

// failAll answers all heartbeats with err.
func (t *heldHeartbeats) failAll(err error) {
	for _, h := range t.released {
		if h.unanswered {
			h.unanswered = false
			h.fail(err)
		}
	}
	for _, g := range t.groups {
		for _, h := range g {
			h.unanswered = false
			h.fail(err)
		}
	}
	*t = heldHeartbeats{}
}

// holdHeartbeat tries to hold a heartbeat, and reports whether the heartbeat is held. It is held for
// at most `longest` ms. The function `ask` is Caller.Hold.
func (sh *shard) holdHeartbeat(h *heldHeartbeat, longest int64, ask func(func()) bool, s *Service, now int64) bool {
	longest = min(longest, sh.cfg.MaxHeartbeatHold)
	if longest <= minHeartbeatInterval {
		return false
	}
	sh.heldHeartbeats.add(h, now+longest)
	release := func() {
		s.resume(h.group, func(sh *shard, _ int64) runtime.Outcome {
			sh.heldHeartbeats.release(h)
			return runtime.Outcome{}
		}, func(error) {}) // nothing to do: the shard has ended, and has already answered the heartbeat
	}
	if ask(release) {
		return true
	}
	sh.heldHeartbeats.remove(h)
	return false
}
