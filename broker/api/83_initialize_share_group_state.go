package api

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitializeShareGroupState, version 0: the group coordinator creates the state of partitions for a
// share group.
func newInitializeShareGroupState(all ShareStates, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, req *kmsg.InitializeShareGroupStateRequest) {
		resp := req.ResponseKind().(*kmsg.InitializeShareGroupStateResponse)
		g, states := gatherShareStates(c, resp), shareStatesFor(c, all, access)
		for _, t := range req.Topics {
			topic := kmsg.NewInitializeShareGroupStateResponseTopic()
			topic.TopicID, topic.Partitions = t.TopicID, make([]kmsg.InitializeShareGroupStateResponseTopicPartition, len(t.Partitions))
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
				first, err := deliverystate.InitialState(ids.Offset(p.StartOffset), &p.UnknownTags)
				if err != nil {
					out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
					continue
				}
				first.StateEpoch = p.StateEpoch
				g.add()
				states.Initialize(k, first, func(err *kerr.Error) {
					out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
					g.done()
				})
			}
		}
		g.done()
	})
}
