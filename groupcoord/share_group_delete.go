package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// deleteShareStates deletes the states of all partitions of a share group, and then the group. Until
// the group is deleted, its record lists the partitions as being deleted. The request can therefore be
// repeated after a failure.
func (s *Service) deleteShareStates(sh *shard, g *sharemembers.Group, id string, done func(code int16)) runtime.Outcome {
	partitions, records := sh.share.DeleteStates(g, sh.image(), sh.keptPartitions)
	return runtime.Outcome{Records: records, Done: func(_ int64, err error) {
		if err != nil {
			done(code(err))
			return
		}
		s.deleteStates(sh, id, partitions, func(errs []*kerr.Error) {
			for _, err := range errs {
				if err != nil {
					done(err.Code)
					return
				}
			}
			s.deleteGroup(id, true, done)
		})
	}}
}

// deleteStates deletes the state of partitions. The callback `done` receives one error, or nil, for
// each partition.
func (s *Service) deleteStates(sh *shard, group string, partitions []ids.TopicIDPartition, done func([]*kerr.Error)) {
	all := newFanIn(len(partitions), done)
	for i, tp := range partitions {
		sh.shareStates().Delete(stateKey(group, tp), func(err *kerr.Error) { all.set(i, err) })
	}
}
