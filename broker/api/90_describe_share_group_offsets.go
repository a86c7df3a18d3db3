package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
)

// DescribeShareGroupOffsets, versions 0 and 1: returns the offset from which share groups read each
// partition. v1: also the lag.
func newDescribeShareGroupOffsets(p Parts) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeShareGroupOffsetsRequest) {
		describes := p.Authorizer.describes(c)
		visible := func(id ids.TopicID) bool {
			t := p.Replicas.Image().Topics.ByID(id)
			return t != nil && (describes == nil || describes(t.Name))
		}
		p.Groups.DescribeShareGroupOffsets(r, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
			addShareStats(r, resp, p.ShareGroups, visible)
			markPausedGroups(r, resp, p.ShareGroups)
			c.Reply(resp)
		})
	})
}

// markPausedGroups answers extensions.PausedTag. The response has the groups in the order of the request.
func markPausedGroups(r *kmsg.DescribeShareGroupOffsetsRequest, resp *kmsg.DescribeShareGroupOffsetsResponse, readers *sharegroup.Service) {
	for i := range resp.Groups {
		if asked := &r.Groups[i]; extensions.PausedTag.In(&asked.UnknownTags) && readers.Settings(asked.GroupID).Paused {
			extensions.PausedTag.Set(&resp.Groups[i].UnknownTags)
		}
	}
}

// addShareStats adds the statistics of the share partitions that this broker leads, if the
// request has extensions.AskStatsTag. It leaves out the topics for which visible() is false.
func addShareStats(r *kmsg.DescribeShareGroupOffsetsRequest, resp *kmsg.DescribeShareGroupOffsetsResponse, readers *sharegroup.Service, visible func(ids.TopicID) bool) {
	if !extensions.AskStatsTag.In(&r.UnknownTags) {
		return
	}
	groups := map[string]bool{}
	for i := range r.Groups {
		groups[r.Groups[i].GroupID] = true
	}
	list := []extensions.ShareStats{}
	readers.Each(func(s extensions.ShareStats) {
		if groups[s.Group] && visible(s.TopicID) {
			list = append(list, s)
		}
	})
	extensions.ShareStatsTag.Set(&resp.UnknownTags, list)
}
