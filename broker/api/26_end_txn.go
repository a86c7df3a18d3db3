package api

import (
	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndTxn, versions 0 to 5: a producer commits or aborts its transaction. The response is sent when the
// decision is replicated. The markers are written after that.
//
// v2: the error PRODUCER_FENCED. v3: flexible. v4: the error TRANSACTION_ABORTABLE. v5: the producer
// gets a new epoch for its next transaction (KIP-890).
func newEndTxn(t Transactions) Handle {
	return Typed(func(c *conn.Call, r *kmsg.EndTxnRequest) {
		if r.Version < txn.EndWithEpoch && t.MayBeLate(c.Arrival(), r.TransactionalID, txnstate.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}) {
			c.Reply(refused(r, kerr.CoordinatorLoadInProgress))
			return
		}
		mayAbortNothing := !r.Commit && r.Version < txn.EndWithEpoch && abortsOnlyBeforeCommit(c)
		t.EndTxn(r, func(resp *kmsg.EndTxnResponse) {
			if mayAbortNothing && resp.ErrorCode == kerr.InvalidTxnState.Code {
				resp.ErrorCode = 0
			}
			c.Reply(resp)
		})
	})
}

// abortsOnlyBeforeCommit reports whether the client never aborts a transaction whose commit it has sent. If such a client
// aborts while no transaction is open, its AddPartitionsToTxn was lost or refused, and INVALID_TXN_STATE would end it. Other
// clients need this error to learn that their commit has succeeded. librdkafka 1.x aborts after a commit has timed out.
func abortsOnlyBeforeCommit(c *conn.Call) bool { return librdkafkaMajor(c.Conn.Software()) >= 2 }
