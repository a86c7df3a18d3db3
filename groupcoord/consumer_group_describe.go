package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// ConsumerGroupDescribe handles versions 0–1.
func (s *Service) ConsumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, reply func(*kmsg.ConsumerGroupDescribeResponse)) {
	all := newFanIn(len(req.Groups), func(groups []kmsg.ConsumerGroupDescribeResponseGroup) {
		r := kmsg.NewPtrConsumerGroupDescribeResponse()
		r.Version, r.Groups = req.Version, groups
		reply(r)
	})
	named := frame.Repeats[string]{}
	for i, id := range req.Groups {
		failed := func(code int16) kmsg.ConsumerGroupDescribeResponseGroup {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, code
			return g
		}
		if !s.consumerProtocol() {
			all.set(i, failed(kerr.UnsupportedVersion.Code))
			continue
		}
		if id == "" {
			all.set(i, failed(kerr.InvalidGroupID.Code))
			continue
		}
		if named.TooMany(id) {
			all.set(i, failed(kerr.InvalidRequest.Code))
			continue
		}
		readGroup(s, id,
			func(sh *shard) kmsg.ConsumerGroupDescribeResponseGroup {
				g := sh.consumer.Get(id)
				if g == nil {
					out, text := failed(kerr.GroupIDNotFound.Code), sh.missing(id, sh.consumer)
					out.ErrorMessage = &text
					return out
				}
				out := g.Describe(sh.image())
				if extensions.RebalancesTag.In(&req.UnknownTags) {
					extensions.RebalancesTag.Set(&out.UnknownTags, g.Rebalances())
				}
				return out
			},
			func(err error) kmsg.ConsumerGroupDescribeResponseGroup { return failed(code(err)) },
			func(g kmsg.ConsumerGroupDescribeResponseGroup) { all.set(i, g) })
	}
}
