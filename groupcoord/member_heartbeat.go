package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/twmb/franz-go/pkg/kerr"
)

// heartbeatOfKind is a heartbeat to a consumer, share or streams group. It keeps its last decision.
type heartbeatOfKind interface {
	kind(*shard) modernKind
	// decide handles the request. The reply is valid until the next call. `exclusive` is true if the
	// records must be applied before the next heartbeat to the group is decided.
	decide(sh *shard, wasHeld bool, now int64) (r *modern.Reply, exclusive bool, bad *modern.Refusal)
	// outcome appends the records of the last decision, and then calls `then`.
	outcome(sh *shard, then func(now int64, err error)) runtime.Outcome
	// answer sends the last reply.
	answer(sh *shard, now int64)
	refuse(*modern.Refusal)
}

// memberHeartbeat answers or holds a heartbeatOfKind, and chooses the member's next interval.
type memberHeartbeat struct {
	of            heartbeatOfKind
	s             *Service
	group, member string
	epoch         int32 // as in the request
	hold          func(release func()) bool
	admit         fair.Admission
	paced         bool  // Caller.Paced
	receivedAt    int64 // ms
}

// start queues the heartbeat on its group's shard.
func (b *memberHeartbeat) start(of heartbeatOfKind, s *Service, c Caller, group, member string, epoch int32) {
	*b = memberHeartbeat{of: of, s: s, group: group, member: member, epoch: epoch, admit: c.Admit}
	if s.holds(c) {
		b.hold, b.paced = c.Hold, c.Paced
	}
	s.do(group, b.handle, b.fail)
}

// holds reports whether heartbeats of this client are held.
func (s *Service) holds(c Caller) bool { return c.Hold != nil && s.cfg.MaxHeartbeatHold > 0 }

// handle processes the heartbeat, and then answers it or holds it. An earlier heartbeat of the same
// member may still be held. In this case the client no longer uses the connection of the earlier
// heartbeat. handle answers the earlier heartbeat without new information, so that only the current
// connection receives new information.
func (b *memberHeartbeat) handle(sh *shard, now int64) runtime.Outcome {
	if b.epoch == modern.EpochJoin {
		if err := sh.admitMember(b.admit, b.group, 0); err != nil {
			if b.delayRefusal(sh, tableIsFull(err), now) {
				return runtime.Outcome{}
			}
			return runtime.Outcome{Done: func(int64, error) { b.of.refuse(tableIsFull(err)) }}
		}
	}
	b.receivedAt = now
	answerEarlier := sh.heldHeartbeats.supersede(b.group, b.member)
	r, _, bad := b.of.decide(sh, false, now)
	var o runtime.Outcome
	var held bool
	if bad != nil {
		held = b.delayRefusal(sh, bad, now)
	} else if r.Idle {
		held = b.tryHold(sh, r, now)
	}
	if !held {
		o = b.conclude(sh, r, bad)
	}
	if answerEarlier == nil {
		return o
	}
	done := o.Done
	o.Done = func(now int64, err error) {
		answerEarlier(err)
		if done != nil {
			done(now, err)
		}
	}
	return o
}

// tableIsFull turns the error of a fair.Admission into one that clients retry.
func tableIsFull(err error) *modern.Refusal {
	return modern.Refuse(kerr.CoordinatorLoadInProgress, "%v", err)
}

// retryDelayMs is the time for which a retriable refusal is held. Java repeats its first heartbeat without a pause.
const retryDelayMs = 500

// delayRefusal holds a refusal after which the client retries, and reports whether it is held.
func (b *memberHeartbeat) delayRefusal(sh *shard, bad *modern.Refusal, now int64) bool {
	if b.hold == nil || bad.Code != kerr.CoordinatorLoadInProgress.Code {
		return false
	}
	refuse := runtime.Outcome{Done: func(int64, error) { b.of.refuse(bad) }}
	return sh.holdHeartbeat(&heldHeartbeat{
		group: b.group, member: b.member, fail: b.fail,
		decide: func(int64) (runtime.Outcome, bool) { return refuse, false },
	}, retryDelayMs, b.hold, b.s, now)
}

// tryHold holds the heartbeat if its client allows this. It reports whether the heartbeat is held.
func (b *memberHeartbeat) tryHold(sh *shard, r *modern.Reply, now int64) bool {
	if b.hold == nil {
		return false
	}
	longest := b.of.kind(sh).MaxHold(b.group)
	if b.paced {
		longest = min(longest, b.of.kind(sh).MaxPacedHold(b.group, r.MemberID))
	}
	return sh.holdHeartbeat(&heldHeartbeat{
		group: b.group, member: r.MemberID, fail: b.fail,
		decide: func(now int64) (runtime.Outcome, bool) { return b.decideAgain(sh, now) },
		answerOriginal: func(err error) {
			if err != nil {
				b.fail(err)
				return
			}
			b.of.answer(sh, now)
		},
	}, longest, b.hold, b.s, now)
}

// decideAgain processes a held heartbeat for the second time, to answer it.
func (b *memberHeartbeat) decideAgain(sh *shard, now int64) (runtime.Outcome, bool) {
	r, exclusive, bad := b.of.decide(sh, true, now)
	if bad == nil && !b.paced && !r.FixedInterval {
		waited := min(max(now-b.receivedAt, 0), int64(r.Interval)) // the clock may have been set meanwhile
		r.Interval = max(minHeartbeatInterval, r.Interval-int32(waited))
	}
	return b.conclude(sh, r, bad), exclusive
}

// conclude appends the records of the decision and then replies.
func (b *memberHeartbeat) conclude(sh *shard, r *modern.Reply, bad *modern.Refusal) runtime.Outcome {
	return b.of.outcome(sh, func(now int64, err error) {
		switch {
		case err != nil:
			b.fail(err)
		case bad != nil:
			b.of.refuse(bad)
		default:
			r.Interval = b.nextInterval(b.of.kind(sh), r, now)
			b.of.answer(sh, now)
		}
	})
}

// nextInterval returns the heartbeat interval for an answer, in ms. If the member's heartbeats are held
// and the answer contains a new assignment or epoch, the interval is very short: the member soon sends its
// next heartbeat, and the coordinator can hold it. For other answers that are not idle the interval is
// longer, because the member may need time to process an earlier assignment.
func (b *memberHeartbeat) nextInterval(kind modernKind, r *modern.Reply, now int64) int32 {
	switch {
	case b.paced:
		return kind.Pace(b.group, r, now)
	case b.hold == nil || r.Idle || r.FixedInterval:
		return r.Interval
	case r.Assignment || r.Epoch != b.epoch:
		return min(r.Interval, minHeartbeatInterval)
	default:
		return min(r.Interval, kind.RebalanceInterval(b.group))
	}
}

func (b *memberHeartbeat) fail(err error) {
	b.of.refuse(&modern.Refusal{Error: &kerr.Error{Code: code(err)}})
}
