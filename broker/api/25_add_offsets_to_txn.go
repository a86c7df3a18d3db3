package api

import (
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddOffsetsToTxn, versions 0 to 4: adds the committed offsets of a group to the transaction. Clients
// that use TxnOffsetCommit v5 need not send this request (KIP-890).
//
// v2: the error PRODUCER_FENCED. v3: flexible. v4: the error TRANSACTION_ABORTABLE.
func newAddOffsetsToTxn(t Transactions, g Groups) Handle {
	return Typed(func(c *conn.Call, r *kmsg.AddOffsetsToTxnRequest) {
		c.Conn.InTransaction = true
		if t.MayBeLate(c.Arrival(), r.TransactionalID, txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}) {
			c.Reply(refused(r, kerr.CoordinatorLoadInProgress))
			return
		}
		t.AddOffsets(r, g.PartitionOf(r.Group), func(resp *kmsg.AddOffsetsToTxnResponse) { c.Reply(resp) })
	})
}
