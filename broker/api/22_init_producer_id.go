package api

import (
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerId (v0–v6)
//
// Behaviour: an idempotent producer always gets a new id with epoch 0. A transactional producer gets
// its id and epoch from its transaction coordinator, which fences earlier producers with the same
// transactional id.
//
// Versions: 2 flexible, 3 expected id and epoch (KIP-360), 4 the error PRODUCER_FENCED, 6 two-phase
// commit (KIP-939). As in Kafka 4.3, version 6 is unstable, and a producer cannot keep a prepared
// transaction.

// ProducerIDs allocates producer ids that are unique in the cluster.
type ProducerIDs interface {
	// Next allocates a producer id and passes it to done(). It calls done() exactly once, on this or
	// another goroutine.
	Next(done func(id int64, err error))
}

type initProducerID struct {
	ids          ProducerIDs
	config       *liveconfig.Config
	transactions Transactions
}

// maxTxnTimeout is transaction.max.timeout.ms.
func (h initProducerID) maxTxnTimeout() int32 {
	return h.config.Now().Int(prop.TransactionMaxTimeoutMs)
}

func newInitProducerID(p Parts) Handle {
	h := initProducerID{p.ProducerIDs, p.Config, p.Transactions}
	return Typed(func(c *conn.Call, req kmsg.Request) {
		switch r := req.(type) {
		case *kmsg.InitProducerIDRequest:
			h.handle(c, r, false, false, func(resp *kmsg.InitProducerIDResponse) {
				countProducer(c, r, resp)
				c.Reply(resp)
			})
		case *frame.InitProducerIDRequest:
			h.handle(c, &r.InitProducerIDRequest, r.Enable2PC, r.KeepPreparedTxn, func(resp *kmsg.InitProducerIDResponse) {
				countProducer(c, &r.InitProducerIDRequest, resp)
				out := r.ResponseKind().(*frame.InitProducerIDResponse)
				out.InitProducerIDResponse = *resp
				c.Reply(out)
			})
		}
	})
}

// handle answers a request. The parameters `twoPhase` and `keep` are the values of the two fields that
// only version 6 of the request has. A transaction with two-phase commit has no timeout.
func (h initProducerID) handle(c *conn.Call, req *kmsg.InitProducerIDRequest, twoPhase, keep bool, reply func(*kmsg.InitProducerIDResponse)) {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	hasID, hasEpoch := req.ProducerID != -1, req.ProducerEpoch != -1
	switch {
	case req.Version >= 3 && hasID != hasEpoch, req.TransactionalID != nil && *req.TransactionalID == "":
		resp.ErrorCode = kerr.InvalidRequest.Code
	case req.TransactionalID == nil:
		h.ids.Next(func(id int64, err error) {
			if err != nil {
				resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			} else {
				resp.ProducerID, resp.ProducerEpoch = id, 0
			}
			reply(resp)
		})
		return
	case twoPhase && !h.config.Now().Bool(prop.TransactionTwoPhaseCommitEnable):
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
	case keep:
		resp.ErrorCode = kerr.UnsupportedVersion.Code
	case !twoPhase && (req.TransactionTimeoutMillis <= 0 || req.TransactionTimeoutMillis > h.maxTxnTimeout()):
		resp.ErrorCode = kerr.InvalidTransactionTimeout.Code
	case h.transactions.MayBeLate(c.Arrival(), *req.TransactionalID, txnstate.Producer{ID: -1}): // it would fence any producer
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
	default:
		if twoPhase {
			req.TransactionTimeoutMillis = txnstate.NoTimeout
		}
		h.transactions.InitProducerID(admission(c), req, reply)
		return
	}
	reply(resp)
}
