package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// DescribeGroups handles versions 0–6.
func (s *Service) DescribeGroups(req *kmsg.DescribeGroupsRequest, reply func(*kmsg.DescribeGroupsResponse)) {
	all := newFanIn(len(req.Groups), func(groups []kmsg.DescribeGroupsResponseGroup) {
		r := kmsg.NewPtrDescribeGroupsResponse()
		r.Version, r.Groups = req.Version, groups
		reply(r)
	})
	named := frame.Repeats[string]{}
	for i, id := range req.Groups {
		failed := func(code int16) kmsg.DescribeGroupsResponseGroup {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = id, code
			return g
		}
		if named.TooMany(id) {
			all.set(i, failed(kerr.InvalidRequest.Code))
			continue
		}
		readGroup(s, id,
			func(sh *shard) kmsg.DescribeGroupsResponseGroup {
				out := sh.describe(id, req.Version)
				if g := sh.classic.Get(id); g != nil && extensions.RebalancesTag.In(&req.UnknownTags) {
					extensions.RebalancesTag.Set(&out.UnknownTags, g.Rebalances())
				}
				return out
			},
			func(err error) kmsg.DescribeGroupsResponseGroup { return failed(code(err)) },
			func(g kmsg.DescribeGroupsResponseGroup) { all.set(i, g) })
	}
}

// describe describes one group. If the group does not exist, the response contains the state Dead, and
// since version 6 (KIP-1043) also an error.
func (sh *shard) describe(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	if g := sh.classic.Get(id); g != nil {
		return g.Describe()
	}
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group, out.State = id, "Dead"
	if version >= 6 {
		text := "Group " + id + " not found."
		if _, other := sh.find(id); other != nil {
			text = "Group " + id + " is not a classic group."
		}
		out.ErrorCode, out.ErrorMessage = kerr.GroupIDNotFound.Code, &text
	}
	return out
}
