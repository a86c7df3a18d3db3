package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// WriteShareGroupState, versions 0 and 1: the leader of a partition stores which records a share
// group has finished.
//
// v1: also the number of finished records, to calculate the lag (KIP-1226).
func newWriteShareGroupState(all ShareStates, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, req *kmsg.WriteShareGroupStateRequest) {
		resp := req.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
		g, states := gatherShareStates(c, resp), shareStatesFor(c, all, access)
		for _, t := range req.Topics {
			topic := kmsg.NewWriteShareGroupStateResponseTopic()
			topic.TopicID, topic.Partitions = t.TopicID, make([]kmsg.WriteShareGroupStateResponseTopicPartition, len(t.Partitions))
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
				checkpoint, _ := deliverystate.CheckpointTag.Get(&p.UnknownTags)
				s := deliverystate.State{StateEpoch: p.StateEpoch, LeaderEpoch: ids.LeaderEpoch(p.LeaderEpoch), StartOffset: ids.Offset(p.StartOffset),
					DeliveryCompleteCount: p.DeliveryCompleteCount, Batches: writtenBatches(p.StateBatches), Checkpoint: checkpoint}
				s.Failures, _ = failures.Tag.Get(&p.UnknownTags)
				s.Replaces = extensions.ReplacesTag.In(&p.UnknownTags)
				states.Write(k, s, func(err *kerr.Error) {
					out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
					g.done()
				})
			}
		}
		g.done()
	})
}

func writtenBatches(list []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch) []deliverystate.Batch {
	out := make([]deliverystate.Batch, len(list))
	for i, b := range list {
		out[i] = deliverystate.Batch{First: ids.Offset(b.FirstOffset), Last: ids.Offset(b.LastOffset),
			DeliveryState: deliverystate.DeliveryState(b.DeliveryState), DeliveryCount: b.DeliveryCount}
	}
	return out
}
