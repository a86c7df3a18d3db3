package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ReadShareGroupState, version 0: the leader of a partition reads the state of a share group, and
// fences earlier leaders.
func newReadShareGroupState(all ShareStates, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, req *kmsg.ReadShareGroupStateRequest) {
		resp := req.ResponseKind().(*kmsg.ReadShareGroupStateResponse)
		g, states := gatherShareStates(c, resp), shareStatesFor(c, all, access)
		for _, t := range req.Topics {
			topic := kmsg.NewReadShareGroupStateResponseTopic()
			topic.TopicID, topic.Partitions = t.TopicID, make([]kmsg.ReadShareGroupStateResponseTopicPartition, len(t.Partitions))
			resp.Topics = append(resp.Topics, topic)
			if req.GroupID == "" || len(t.Partitions) == 0 {
				resp.Topics = nil
				break
			}
		}
		for i := range resp.Topics {
			for j, p := range req.Topics[i].Partitions {
				k := deliverystate.Key{Group: req.GroupID, TopicID: req.Topics[i].TopicID, Partition: p.Partition}
				out := &resp.Topics[i].Partitions[j]
				out.Default()
				out.Partition = p.Partition
				g.add()
				log, _ := deliverystate.EpochsTag.Get(&p.UnknownTags)
				states.Load(k, ids.LeaderEpoch(p.LeaderEpoch), log, func(s deliverystate.State, err *kerr.Error) {
					if out.ErrorCode, out.ErrorMessage = codeAndMessage(err); err == nil {
						out.StateEpoch, out.StartOffset, out.StateBatches = s.StateEpoch, int64(s.StartOffset), readBatches(s.Batches)
						if s.Checkpoint != (deliverystate.Checkpoint{}) {
							deliverystate.CheckpointTag.Set(&out.UnknownTags, s.Checkpoint)
						}
						if !s.Failures.IsZero() {
							failures.Tag.Set(&out.UnknownTags, s.Failures)
						}
					}
					g.done()
				})
			}
		}
		g.done()
	})
}

func readBatches(list []deliverystate.Batch) []kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch {
	out := make([]kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch, len(list))
	for i, b := range list {
		out[i].FirstOffset, out[i].LastOffset = int64(b.First), int64(b.Last)
		out[i].DeliveryState, out[i].DeliveryCount = int8(b.DeliveryState), b.DeliveryCount
	}
	return out
}
