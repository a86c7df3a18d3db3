package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// modernKind is a kind of group whose members run on the package modern.
type modernKind interface {
	groupKind
	Has(id []byte) bool
	// GroupOf returns the group id in the key of a record, if the record belongs to this kind.
	GroupOf(key records.Record) (string, bool)
	Replay(key, value records.Record, loading bool, now int64)
	logReplayed()
	Loaded(modern.DecisionContext)
	TopicsChanged(names []string, created bool, ctx modern.DecisionContext)
	SettingsChanged(now int64)
}

// modernTable is the part of a pure package's groups that modernGroups needs.
type modernTable[G any] interface {
	Get(id string) G
	TakeEvents() []modern.LogEvent
	Deadline() (int64, bool)
}

// modernGroups has the methods that are equal for all modern kinds. It refuses members of the classic
// protocol.
type modernGroups[G interface {
	comparable
	group
}] struct {
	sh        *shard
	table     modernTable[G]
	logPrefix string
}

func (k *modernGroups[G]) find(id string) group {
	var none G
	if g := k.table.Get(id); g != none {
		return g
	}
	return nil
}

func (k *modernGroups[G]) deadline() (int64, bool) { return k.table.Deadline() }

// startJob computes an assignment on another goroutine, unless the job is nil. If the shard was loaded again meanwhile,
// it starts a job of its own.
func (k *modernGroups[G]) startJob(job *modern.Job, outcome func(modern.Decision) runtime.Outcome) {
	if job == nil {
		return
	}
	s := k.sh.s
	s.background.do(func() {
		job.Compute()
		s.resume(job.Group, func(sh *shard, now int64) runtime.Outcome {
			if sh != k.sh {
				return runtime.Outcome{}
			}
			return outcome(job.Finish(sh.context(now)))
		}, func(error) {})
	})
}

func (k *modernGroups[G]) logReplayed() { k.log(k.table.TakeEvents()) }

func (k *modernGroups[G]) log(events []modern.LogEvent) {
	for i := range events {
		e := &events[i]
		fields := append(rebalanceFields(e.Rebalance), zap.String("group", e.Group))
		if e.Epoch != 0 {
			fields = append(fields, zap.Int32("epoch", e.Epoch))
		}
		level := zap.InfoLevel
		if e.Warning {
			level = zap.WarnLevel
		}
		k.sh.logger.Log(level, k.logPrefix+e.Text, append(fields, zap.Int32("partition", k.sh.partition))...)
	}
}

// becomeClassic handles a JoinGroup to an empty group, which a classic group then replaces.
func (k *modernGroups[G]) becomeClassic(j classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), now int64) runtime.Outcome {
	o := k.sh.classic.joinGroup(j, answer, now)
	if len(o.Records) > 0 { // a classic group was created
		o.Records = append(k.table.Get(j.Req.Group).Tombstones(), o.Records...)
	}
	return o
}

func (k *modernGroups[G]) joinGroup(_ classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), _ int64) runtime.Outcome {
	return refuseWith(kerr.InconsistentGroupProtocol, func(code int16) { answer(joinFailed("", code)) })
}

func (k *modernGroups[G]) syncGroup(_ *kmsg.SyncGroupRequest, answer func(*kmsg.SyncGroupResponse), _ int64) runtime.Outcome {
	return refuseWith(kerr.UnknownMemberID, func(code int16) { answer(syncFailed(code)) })
}

func (k *modernGroups[G]) leaveGroup(req *leaveRequest, _ int64) runtime.Outcome {
	members := make([]kmsg.LeaveGroupResponseMember, len(req.members))
	for i, m := range req.members {
		members[i] = kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ErrorCode: kerr.UnknownMemberID.Code}
	}
	return runtime.Outcome{Done: func(_ int64, err error) { req.answer(members, code(err)) }}
}

func (k *modernGroups[G]) heartbeat(*kmsg.HeartbeatRequest, int64) *kerr.Error {
	return kerr.UnknownMemberID
}

func (k *modernGroups[G]) memberCommitted(string, string, int64) {} // a commit does not extend the session

// refuseWith returns an outcome that answers with an error once the state that it depends on is committed.
func refuseWith(bad *kerr.Error, answer func(code int16)) runtime.Outcome {
	return runtime.Outcome{Done: func(_ int64, err error) {
		if err == nil {
			err = bad
		}
		answer(code(err))
	}}
}

func notFound(text string) *modern.Refusal {
	return &modern.Refusal{Error: kerr.GroupIDNotFound, Message: text}
}

// missing returns the message for a group id that is not a group of the given kind.
func (sh *shard) missing(id string, kind groupKind) string {
	if _, other := sh.find(id); other != nil {
		return "Group " + id + " is not a " + kind.Name() + " group."
	}
	return "Group " + id + " not found."
}
