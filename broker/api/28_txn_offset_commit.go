package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOffsetCommit, versions 0 to 6: a producer commits the offsets of a group as part of its
// transaction. The offsets become visible when the transaction is committed.
//
// v2: leader epochs. v3: flexible; member id and generation (KIP-447). v4: the error
// TRANSACTION_ABORTABLE. v5: AddOffsetsToTxn is not needed (KIP-890). v6: topics by id, and the errors
// GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).
func newTxnOffsetCommit(t Transactions) Handle {
	return Typed(func(c *conn.Call, r *kmsg.TxnOffsetCommitRequest) {
		arrival := c.Arrival()
		c.Conn.Yield() // CommitOffsets may wait for the transaction coordinator
		t.CommitOffsets(admission(c), arrival, r, func(resp *kmsg.TxnOffsetCommitResponse) { c.Reply(resp) })
	})
}
