package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets, version 0: changes the offsets from which an empty share group reads. A queue first gets its
// holds on the named topics, also on those without partitions in the request. A restore and a mirror also send the finished
// jobs after each offset (extensions.CopiedStateTag).
func newAlterShareGroupOffsets(p Parts) Handle {
	return Typed(func(c *conn.Call, r *kmsg.AlterShareGroupOffsetsRequest) {
		alter := func() {
			p.Groups.AlterShareGroupOffsets(r, func(resp *kmsg.AlterShareGroupOffsetsResponse) { c.Reply(resp) })
		}
		var topics []ids.TopicID
		for _, t := range r.Topics {
			if known := p.Cluster.Image().Topics.ByName(t.Topic); known != nil {
				topics = append(topics, known.ID)
			}
		}
		if topics = p.Holds.Lacking(r.GroupID, topics); len(topics) == 0 {
			alter()
			return
		}
		go func() {
			if p.Holds.Place(r.GroupID, topics) != nil {
				c.Reply(refused(r, kerr.CoordinatorNotAvailable))
				return
			}
			alter()
		}()
	})
}
