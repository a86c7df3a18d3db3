package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"
)

// shareGroups holds the share groups (KIP-932). Members of the classic protocol cannot join
// them.
type shareGroups struct {
	*sharemembers.Groups
	modernGroups[*sharemembers.Group]
}

func newShareGroups(sh *shard) groupKind {
	cfg := sh.cfg.shareGroups(sh.s.share.Settings)
	cfg.Starts, cfg.NewIn = &sh.newPartitions.Table, sh.newPartitions.newToShareGroup
	cfg.IsQueue = sh.s.share.IsQueue
	cfg.IsClosed = func(topic string) bool { return sh.s.topics.MirrorSource(topic) != "" }
	gs := sharemembers.New(cfg)
	sh.share = &shareGroups{gs, modernGroups[*sharemembers.Group]{sh, gs, "share group "}}
	return sh.share
}

func (k *shareGroups) expire(now int64) runtime.Outcome {
	d := k.Expire(k.sh.context(now))
	k.startJob(d.Job, func(d modern.Decision) runtime.Outcome {
		return k.outcome(sharemembers.Decision{Decision: d, Regrouped: true}, nil)
	})
	return k.outcome(d, nil)
}

// outcome converts a decision into an Outcome. The callback `then`, if it is not nil, is called after
// the append. It receives the error of the append, or nil.
func (k *shareGroups) outcome(d sharemembers.Decision, then func(now int64, err error)) runtime.Outcome {
	k.log(d.Events)
	return runtime.Outcome{Records: d.Records, Done: func(now int64, err error) {
		if err != nil {
			k.Failed(d, now)
		} else if d.Initialize != nil {
			k.sh.s.initializeStates(k.sh, d.Initialize, func([]*kerr.Error) {})
		}
		if then != nil {
			then(now, err)
		}
	}}
}

// initializeStates creates the state of partitions that a group wants to read, and then reports to the
// group that these partitions can be assigned. The callback `done` receives one error, or nil, for
// each partition.
func (s *Service) initializeStates(sh *shard, init *sharemembers.Initialization, done func([]*kerr.Error)) {
	all := newFanIn(len(init.Partitions), func(errs []*kerr.Error) {
		failed := make([]bool, len(errs))
		for i, err := range errs {
			if failed[i] = err != nil; failed[i] {
				s.logger.Warn("the state of a share partition could not be created, and will be requested again", zap.String("group", init.Group),
					zap.Stringer("topic_id", init.Partitions[i].Topic), zap.Int32("partition", init.Partitions[i].Partition), zap.Error(err))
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
		s.resume(init.Group, func(current *shard, now int64) runtime.Outcome {
			if current != sh { // a new shard waits for the results of its own requests
				report(runtime.ErrNotCoordinator)
				return runtime.Outcome{}
			}
			return sh.share.outcome(sh.share.StatesInitialized(init, failed, sh.context(now)), func(_ int64, err error) { report(err) })
		}, report)
	})
	for i, tp := range init.Partitions {
		sh.shareStates().Initialize(stateKey(init.Group, tp), init.State(i), func(err *kerr.Error) { all.set(i, err) })
	}
}

// shareStates returns a Persister that creates and deletes states only while this shard is the coordinator.
func (sh *shard) shareStates() deliverystate.Persister {
	return sh.s.share.States.While(func() bool { return sh.s.rt.Serves(sh.partition, sh) })
}

func stateKey(group string, tp ids.TopicIDPartition) deliverystate.Key {
	return deliverystate.Key{Group: group, TopicID: tp.Topic, Partition: tp.Partition}
}
