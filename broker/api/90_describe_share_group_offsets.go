package api

import (
	"encoding/json"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroupOffsets, versions 0 and 1: returns the offset from which share groups read each
// partition. v1: also the lag.
func newDescribeShareGroupOffsets(p Parts) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeShareGroupOffsetsRequest) {
		if query, found := conn.TagValue(&r.UnknownTags, extensions.JobsTag); found && len(r.Groups) == 1 {
			listJobs(&p, c, r, query)
			return
		}
		describes := p.Authorizer.describes(c)
		visible := func(id ids.TopicID) bool {
			t := p.Replicas.Image().Topics.ByID(id)
			return t != nil && (describes == nil || describes(t.Name))
		}
		p.Groups.DescribeShareGroupOffsets(r, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
			addShareStats(r, resp, p.ShareGroups, visible)
			c.Reply(resp)
		})
	})
}

// addShareStats adds the statistics of the share partitions that this broker leads, if the
// request has extensions.ShareStatsTag. It leaves out the topics for which visible() is false.
func addShareStats(r *kmsg.DescribeShareGroupOffsetsRequest, resp *kmsg.DescribeShareGroupOffsetsResponse, readers *sharegroup.Service, visible func(ids.TopicID) bool) {
	value, wanted := conn.TagValue(&r.UnknownTags, extensions.ShareStatsTag)
	if !wanted {
		return
	}
	groups := map[string]bool{}
	for i := range r.Groups {
		groups[r.Groups[i].GroupID] = true
	}
	list := []sharegroup.Stats{}
	readers.Each(func(s sharegroup.Stats) {
		if groups[s.Group] && (!s.OnlyCounters || string(value) == sharegroup.AlsoCounters) && visible(s.TopicID) {
			list = append(list, s)
		}
	})
	if text, err := json.Marshal(list); err == nil { // json.Marshal cannot fail here
		resp.UnknownTags.Set(extensions.ShareStatsTag, text)
	}
}
