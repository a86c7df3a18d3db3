package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/share"
	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// shareGroups holds the share groups (KIP-932). Members of the classic protocol cannot join
// them.
type shareGroups struct {
	*share.Groups
	sh *shard
}

func (k *shareGroups) find(id string) group {
	if g := k.Get(id); g != nil {
		return g
	}
	return nil
}

func (k *shareGroups) joinGroup(_ classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), _ int64) runtime.Outcome {
	return runtime.Outcome{Done: func(_ int64, err error) {
		if err == nil {
			err = kerr.InconsistentGroupProtocol
		}
		answer(joinFailed("", code(err)))
	}}
}

func (k *shareGroups) syncGroup(_ *kmsg.SyncGroupRequest, answer func(*kmsg.SyncGroupResponse), _ int64) runtime.Outcome {
	return runtime.Outcome{Done: func(_ int64, err error) {
		if err == nil {
			err = kerr.UnknownMemberID
		}
		answer(syncFailed(code(err)))
	}}
}

func (k *shareGroups) leaveGroup(req *leaveRequest, _ int64) runtime.Outcome {
	return runtime.Outcome{Done: func(_ int64, err error) {
		if err == nil {
			err = kerr.UnknownMemberID
		}
		req.answer(nil, code(err))
	}}
}

func (k *shareGroups) heartbeat(*kmsg.HeartbeatRequest, int64) *kerr.Error {
	return kerr.UnknownMemberID
}

func (k *shareGroups) recheck(*kmsg.HeartbeatRequest, int64) *kerr.Error { return kerr.UnknownMemberID }

func (k *shareGroups) maxHold(*kmsg.HeartbeatRequest) int64 { return 0 }

func (k *shareGroups) memberCommitted(string, string, int64) {} // share groups do not commit offsets

func (k *shareGroups) releaseNotified(int64) { k.TakeNotifications(k.sh.heldHeartbeats.releaseGroup) }

func (k *shareGroups) deadline() (int64, bool) { return k.Deadline() }

func (k *shareGroups) expire(now int64) runtime.Outcome {
	return k.outcome(k.Expire(k.sh.context(now)), nil)
}

// outcome converts a decision into an Outcome. The callback `then`, if it is not nil, is called after
// the append. It receives the error of the append, or nil.
func (k *shareGroups) outcome(d share.Decision, then func(err error)) runtime.Outcome {
	for _, e := range d.Events {
		k.sh.logger.Info("share group "+e.Text, zap.String("group", e.Group), zap.Int32("partition", k.sh.partition))
	}
	return runtime.Outcome{Records: d.Records, Done: func(now int64, err error) {
		if err != nil {
			k.Failed(d, now)
		} else if d.Initialize != nil {
			k.sh.s.initializeStates(d.Initialize, func([]*kerr.Error) {})
		}
		if then != nil {
			then(err)
		}
	}}
}

// initializeStates creates the state of partitions that a group wants to read, and then reports to the
// group that these partitions can be assigned. The callback `done` receives one error, or nil, for
// each partition.
func (s *Service) initializeStates(init *share.Initialization, done func([]*kerr.Error)) {
	all := newFanIn(len(init.Partitions), func(errs []*kerr.Error) {
		failed := make([]bool, len(errs))
		for i, err := range errs {
			if failed[i] = err != nil; failed[i] {
				s.logger.Warn("the state of a share partition could not be created, and will be requested again", zap.String("group", init.Group),
					zap.Stringer("topicId", init.Partitions[i].Topic), zap.Int32("partition", init.Partitions[i].Partition), zap.Error(err))
			}
		}
		// If the group could not record the result, its states are created again later, with other start offsets.
		report := func(err error) {
			for i := range errs {
				if err != nil && errs[i] == nil {
					errs[i] = kerr.TypedErrorForCode(code(err))
				}
			}
			done(errs)
		}
		s.resume(init.Group, func(sh *shard, now int64) runtime.Outcome {
			return sh.share.outcome(sh.share.StatesInitialized(init, failed, sh.context(now)), report)
		}, report)
	})
	for i, tp := range init.Partitions {
		s.share.States.Initialize(stateKey(init.Group, tp), init.Epoch, init.Offsets[i], func(err *kerr.Error) { all.set(i, err) })
	}
}

func stateKey(group string, tp ids.TopicIDPartition) sharestate.Key {
	return sharestate.Key{Group: group, TopicID: tp.Topic, Partition: tp.Partition}
}
