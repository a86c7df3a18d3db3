package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/twmb/franz-go/pkg/kerr"
)

// heartbeatOfKind is a heartbeat to a consumer, share or streams group. It keeps its decision.
type heartbeatOfKind interface {
	decide(sh *shard, now int64) (*modern.Reply, *modern.Refusal)
	// outcome appends the records of the decision, and then calls `then`.
	outcome(sh *shard, then func(now int64, err error)) runtime.Outcome
	// answer sends the reply of the decision.
	answer(sh *shard, now int64)
	refuse(*modern.Refusal)
}

// memberHeartbeat handles a heartbeatOfKind on its group's shard.
type memberHeartbeat struct {
	of    heartbeatOfKind
	group string
	epoch int32 // as in the request
	admit fair.Admission
}

// start queues the heartbeat on its group's shard.
func (b *memberHeartbeat) start(of heartbeatOfKind, s *Service, c Caller, group string, epoch int32) {
	*b = memberHeartbeat{of: of, group: group, epoch: epoch, admit: c.Admit}
	s.do(group, b.handle, b.fail)
}

// handle decides the heartbeat, and replies when its records are committed.
func (b *memberHeartbeat) handle(sh *shard, now int64) runtime.Outcome {
	if b.epoch == modern.EpochJoin {
		if err := sh.admitMember(b.admit, b.group, 0); err != nil {
			return runtime.Outcome{Done: func(int64, error) { b.of.refuse(tableIsFull(err)) }}
		}
	}
	r, bad := b.of.decide(sh, now)
	return b.of.outcome(sh, func(now int64, err error) {
		switch {
		case err != nil:
			b.fail(err)
		case bad != nil:
			b.of.refuse(bad)
		default:
			r.Interval = sh.cfg.nextInterval(r, sh.s.count.modernMembers.Load())
			b.of.answer(sh, now)
		}
	})
}

// tableIsFull turns the error of a fair.Admission into one that clients retry.
func tableIsFull(err error) *modern.Refusal {
	return modern.Refuse(kerr.CoordinatorLoadInProgress, "%v", err)
}

func (b *memberHeartbeat) fail(err error) {
	b.of.refuse(&modern.Refusal{Error: &kerr.Error{Code: code(err)}})
}
