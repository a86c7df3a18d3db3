package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// StreamsGroupDescribe handles versions 0–1.
func (s *Service) StreamsGroupDescribe(req *kmsg.StreamsGroupDescribeRequest, reply func(*kmsg.StreamsGroupDescribeResponse)) {
	type described = kmsg.StreamsGroupDescribeResponseGroup
	all := newFanIn(len(req.Groups), func(groups []described) {
		r := kmsg.NewPtrStreamsGroupDescribeResponse()
		r.Version, r.Groups = req.Version, groups
		reply(r)
	})
	named := frame.Repeats[string]{}
	for i, id := range req.Groups {
		failed := func(err error) described {
			g := kmsg.NewStreamsGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, code(err)
			return g
		}
		read := func(sh *shard) described {
			g := sh.streams.Get(id)
			if g == nil {
				out := failed(kerr.GroupIDNotFound)
				out.ErrorMessage = new(sh.missing(id, sh.streams))
				return out
			}
			out := g.Describe(sh.image(), req.IncludeTopologyDescription)
			if extensions.RebalancesTag.In(&req.UnknownTags) {
				extensions.RebalancesTag.Set(&out.UnknownTags, g.Rebalances())
			}
			return out
		}
		switch {
		case !s.streamsProtocol():
			all.set(i, failed(kerr.UnsupportedVersion))
		case id == "":
			all.set(i, failed(kerr.InvalidGroupID))
		case named.TooMany(id):
			all.set(i, failed(kerr.InvalidRequest))
		default:
			readGroup(s, id, read, failed, func(g described) { all.set(i, g) })
		}
	}
}

// StreamsGroupTopologyDescriptionUpdate handles version 0.
func (s *Service) StreamsGroupTopologyDescriptionUpdate(req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest,
	reply func(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse),
) {
	answer := func(bad *modern.Refusal) {
		r := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse()
		if r.Version = req.Version; bad != nil {
			r.ErrorCode, r.ErrorMessage = bad.Code, textOf(bad)
		}
		reply(r)
	}
	if !s.streamsProtocol() {
		reply(&kmsg.StreamsGroupTopologyDescriptionUpdateResponse{Version: req.Version, ErrorCode: kerr.UnsupportedVersion.Code})
		return
	}
	if bad := s.streamsConfig.CheckDescription(req); bad != nil {
		answer(bad)
		return
	}
	readGroup(s, req.Group, func(sh *shard) *modern.Refusal {
		if g := sh.streams.Get(req.Group); g != nil {
			return g.SetDescription(req)
		}
		return notFound(sh.missing(req.Group, sh.streams))
	}, func(err error) *modern.Refusal { return &modern.Refusal{Error: &kerr.Error{Code: code(err)}} }, answer)
}
