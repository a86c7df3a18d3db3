package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndTxn, versions 0 to 5: a producer commits or aborts its transaction. The response is sent when the
// decision is replicated. The markers are written after that.
//
// v2: the error PRODUCER_FENCED. v3: flexible. v4: the error TRANSACTION_ABORTABLE. v5: the producer
// gets a new epoch for its next transaction (KIP-890).
func newEndTxn(t Transactions) Handle {
	return Typed(func(c *conn.Call, r *kmsg.EndTxnRequest) {
		t.End(c.Conn.NoteArrival(), r, func(resp *kmsg.EndTxnResponse) { c.Reply(resp) })
	})
}
