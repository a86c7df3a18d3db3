package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetCommit, versions 2 to 10: stores offsets for a member of a group, or for any
// client while the group is empty.
//
// v5: no retention time. v6: leader epochs. v7: static members. v9: member epochs, and the errors
// GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-848). v10: topics by id.
//
// The coordinator processes the requests of a group in the order in which the handler passes them on.
// The next request on a connection therefore need not wait until the commit is replicated.
func newOffsetCommit(g Groups) Handle {
	return Typed(func(c *conn.Call, r *kmsg.OffsetCommitRequest) {
		countCommit(c, r)
		g.CommitOffsets(admission(c), r, c.Conn, func(resp *kmsg.OffsetCommitResponse) { c.ReplyLater(resp) })
	})
}
