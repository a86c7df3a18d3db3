package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// classicGroups holds the groups of the classic protocol, and the groups that were created by offset
// commits. The package classic identifies each waiting request by a ticket. The callbacks that answer
// the requests are kept here.
type classicGroups struct {
	*classic.Groups
	sh         *shard
	waiting    map[classic.Ticket]waitingReply
	lastTicket classic.Ticket
	followUp   []runtime.Outcome // outcomes that were created in the callbacks Outcome.Done; expire() returns them one by one
}

// waitingReply answers a waiting JoinGroup or SyncGroup. Only one of the two fields is set.
type waitingReply struct {
	join func(*kmsg.JoinGroupResponse)
	sync func(*kmsg.SyncGroupResponse)
}

func newClassicGroups(sh *shard) groupKind {
	sh.classic = &classicGroups{sh: sh, waiting: map[classic.Ticket]waitingReply{}, Groups: classic.New(classic.Config{
		InitialDelay: int64(sh.cfg.InitialRebalanceDelay), NewMemberTimeout: int64(sh.cfg.NewMemberJoinTimeout),
		MaxSize: int(sh.cfg.GroupMaxSize),
	})}
	return sh.classic
}

// Name implements groupKind.
func (k *classicGroups) Name() string { return "classic" }

func (k *classicGroups) find(id string) group {
	if g := k.Get(id); g != nil {
		return g
	}
	return nil
}

func (k *classicGroups) joinGroup(j classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), now int64) runtime.Outcome {
	j.Ticket = k.addWaiting(waitingReply{join: answer})
	return k.outcome(k.Join(j, now), nil)
}

func (k *classicGroups) syncGroup(req *kmsg.SyncGroupRequest, answer func(*kmsg.SyncGroupResponse), now int64) runtime.Outcome {
	return k.outcome(k.Sync(req, k.addWaiting(waitingReply{sync: answer}), now), nil)
}

func (k *classicGroups) leaveGroup(req *leaveRequest, now int64) runtime.Outcome {
	members, effects := k.Leave(req.group, req.members, now)
	return k.outcome(effects, func(err error) { req.answer(members, code(err)) })
}

func (k *classicGroups) heartbeat(req *kmsg.HeartbeatRequest, now int64) *kerr.Error {
	return k.Heartbeat(req, now)
}

func (k *classicGroups) memberCommitted(group, member string, now int64) {
	k.RefreshSession(k.Get(group), member, now)
}

func (k *classicGroups) deadline() (int64, bool) {
	if len(k.followUp) > 0 {
		return 0, true
	}
	return k.Deadline()
}

func (k *classicGroups) expire(now int64) runtime.Outcome {
	if len(k.followUp) > 0 {
		o := k.followUp[0]
		k.followUp = k.followUp[1:]
		return o
	}
	return k.outcome(k.Expire(now), nil)
}

// unload answers all waiting requests with NOT_COORDINATOR.
func (k *classicGroups) unload() {
	k.answerWaiting(k.Shutdown(kerr.NotCoordinator.Code), nil)
	for _, o := range k.followUp {
		o.Done(0, runtime.ErrNotCoordinator)
	}
}

// addWaiting keeps a callback until its ticket is answered.
func (k *classicGroups) addWaiting(r waitingReply) classic.Ticket {
	k.lastTicket++
	k.waiting[k.lastTicket] = r
	return k.lastTicket
}

// outcome converts the effects of a decision to a runtime.Outcome. The last parameter is nil or a
// callback. The callback is called after the replies, with the result of the append.
func (k *classicGroups) outcome(e classic.Effects, then func(err error)) runtime.Outcome {
	k.log(e.Events)
	if e.Write == nil && len(e.Joins) == 0 && len(e.Syncs) == 0 && then == nil {
		return runtime.Outcome{}
	}
	var o runtime.Outcome
	if e.Write != nil {
		o.Records = e.Write.Records()
	}
	o.Done = func(now int64, err error) {
		if e.Write != nil {
			k.continueWith(k.WriteDone(e.Write, code(err), err == runtime.ErrCommitTimeout, now))
		}
		k.answerWaiting(e, err)
		if then != nil {
			then(err)
		}
	}
	return o
}

// continueWith handles effects that occur in a callback Outcome.Done, after an append has ended.
func (k *classicGroups) continueWith(e classic.Effects) {
	if e.Write == nil {
		k.log(e.Events)
		k.answerWaiting(e, nil) // everything that the answers depend on is already committed
		return
	}
	k.followUp = append(k.followUp, k.outcome(e, nil))
}

// answerWaiting sends the replies in e to the waiting requests. If err is not nil, the requests get
// this error instead.
func (k *classicGroups) answerWaiting(e classic.Effects, err error) {
	for _, r := range e.Joins {
		w := k.waiting[r.Ticket]
		delete(k.waiting, r.Ticket)
		if err != nil {
			r.Resp = joinFailed(r.Resp.MemberID, code(err))
		}
		if w.join != nil {
			w.join(r.Resp)
		}
	}
	for _, r := range e.Syncs {
		w := k.waiting[r.Ticket]
		delete(k.waiting, r.Ticket)
		if err != nil {
			r.Resp = syncFailed(code(err))
		}
		if w.sync != nil {
			w.sync(r.Resp)
		}
	}
}

func (k *classicGroups) log(events []classic.LogEvent) {
	for _, e := range events {
		k.sh.logger.Info("group "+e.Text, append(rebalanceFields(e.Rebalance), zap.String("group", e.Group), zap.Int32("generation", e.Generation),
			zap.Stringer("state", e.State), zap.Int32("partition", k.sh.partition))...)
	}
}
