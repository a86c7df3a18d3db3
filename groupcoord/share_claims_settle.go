package groupcoord

import (
	"time"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/backoff"
)

// Delays between attempts to settle a committed claim.
const (
	firstSettleRetry = 10 * time.Millisecond
	lastSettleRetry  = time.Second
)

// settlements has the claims whose transactions have ended, until their leaders are told.
type settlements struct {
	waiting []settlement
	due     deadline // the earliest of those that wait
}

type settlement struct {
	claim    *claims.Entry
	at       int64 // ms
	failures int
}

func (q *settlements) add(x settlement) {
	q.waiting = append(q.waiting, x)
	q.due.add(x.at, true)
}

// takeDue removes and returns the settlements that are due.
func (q *settlements) takeDue(now int64) (due []settlement) {
	all := q.waiting
	*q = settlements{}
	for _, x := range all {
		if x.at <= now {
			due = append(due, x)
		} else {
			q.add(x)
		}
	}
	return due
}

func (q *settlements) shift(ms int64) {
	for i := range q.waiting {
		q.waiting[i].at += ms
	}
	q.due.at += ms
}

// endClaims applies a marker. The markers of a load need no message: Loaded finds the claims that are not
// settled, and leaders ask about aborted ones.
func (sh *shard) endClaims(producerID int64, commit bool) {
	if ended := sh.claims.EndTransaction(producerID, commit); sh.loaded {
		sh.settleSoon(ended)
	}
}

func (sh *shard) settleSoon(list []*claims.Entry) {
	for _, e := range list {
		sh.settlements.add(settlement{claim: e})
	}
}

// settleDue tells the leaders about ended transactions, as soon as the markers are committed.
func (sh *shard) settleDue(now int64) runtime.Outcome {
	due := sh.settlements.takeDue(now)
	return runtime.Outcome{Done: func(now int64, err error) {
		for _, x := range due {
			switch {
			case err != nil:
				sh.settleLater(x, now)
			case x.claim.Committed():
				sh.settle(x)
			default:
				sh.release(x.claim)
			}
		}
	}}
}

func (sh *shard) settleLater(x settlement, now int64) {
	x.failures++
	x.at = now + backoff.Delay(firstSettleRetry, lastSettleRetry, x.failures).Milliseconds()
	sh.settlements.add(x)
}

// settle has the leader store the acknowledgement, and then removes the claim. Until then, the claim
// keeps other transactions from the records.
func (sh *shard) settle(x settlement) {
	e := x.claim
	sh.s.share.Leaders(e.Request(claims.Commit), func(a claims.Reply) {
		sh.s.resume(e.Key.Group, func(current *shard, now int64) runtime.Outcome {
			switch {
			case current != sh || !e.Committed(): // a new shard settles its own claims
				return runtime.Outcome{}
			case a.Status != claims.Done && sh.keepsShareState(e.Key):
				sh.settleLater(x, now)
				return runtime.Outcome{}
			}
			return runtime.Outcome{Records: []runtime.Record{e.Tombstone()}, Done: func(now int64, _ error) {
				if e.Committed() { // the append has failed
					sh.settleLater(x, now)
				}
			}}
		}, func(error) {})
	})
}

// release tells the leader that a claim has ended without a commit. One attempt is enough, because a
// leader asks about the claims that it holds for long.
func (sh *shard) release(e *claims.Entry) {
	sh.s.share.Leaders(e.Request(claims.Abort), func(claims.Reply) {})
}
