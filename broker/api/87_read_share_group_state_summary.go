package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ReadShareGroupStateSummary, versions 0 and 1: the group coordinator reads the start offset of a
// share group in a partition.
//
// v1: also the number of finished records, to calculate the lag (KIP-1226).
func newReadShareGroupStateSummary(parts Parts) Handle {
	return Typed(func(c *conn.Call, req *kmsg.ReadShareGroupStateSummaryRequest) {
		readSummaries(c, req, shareStatesFor(c, parts.ShareStates, parts.Authorizer))
	})
}

func readSummaries(c *conn.Call, req *kmsg.ReadShareGroupStateSummaryRequest, states deliverystate.Persister) {
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateSummaryResponse)
	g := gatherShareStates(c, resp)
	for _, t := range req.Topics {
		topic := kmsg.NewReadShareGroupStateSummaryResponseTopic()
		topic.TopicID, topic.Partitions = t.TopicID, make([]kmsg.ReadShareGroupStateSummaryResponseTopicPartition, len(t.Partitions))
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
			states.ReadSummary(k, ids.LeaderEpoch(p.LeaderEpoch), func(s deliverystate.State, err *kerr.Error) {
				if out.ErrorCode, out.ErrorMessage = codeAndMessage(err); err == nil {
					out.StateEpoch, out.LeaderEpoch = s.StateEpoch, int32(s.LeaderEpoch)
					out.StartOffset, out.DeliveryCompleteCount = int64(s.StartOffset), s.DeliveryCompleteCount
					if len(s.Epochs) > 0 && deliverystate.EpochsTag.In(&p.UnknownTags) {
						deliverystate.EpochsTag.Set(&out.UnknownTags, s.Epochs)
					}
				}
				g.done()
			})
		}
	}
	g.done()
}
