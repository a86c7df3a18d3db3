package replica

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// transactionGuards is what a leader remembers in order to refuse late batches and markers (marker_fence.go) of transactions.
// It is guarded by Partition.mu, and ends with the leadership.
type transactionGuards struct {
	// lowestUnconfirmed is used while the coordinator has not confirmed a transaction yet. The key is the id of a producer
	// whose next sequence number the log does not know.
	// The value is the lowest sequence number of the producer's refused batches.
	lowestUnconfirmed map[int64]int32
	markers           *appendedMarkers // nil until this leader has appended one
	// skippedMarkers counts the markers that were not appended, because the topic was closed. They do not change the
	// producer's Guard, but a confirmation from before them is just as outdated when the topic opens again.
	skippedMarkers uint32
}

// checkTransaction returns an error if the transaction check c does not allow the append.
func (g *transactionGuards) checkTransaction(log *partlog.Log, c *TransactionCheck, epoch ids.LeaderEpoch) error {
	now, err := log.TransactionGuard(c.ProducerID, c.Epoch)
	if err != nil || now.Open {
		return err
	}
	if !c.Confirmed || now != c.guard || epoch != c.leaderEpoch || g.skippedMarkers != c.skippedMarkers {
		c.Confirmed, c.guard, c.leaderEpoch, c.skippedMarkers = false, now, epoch, g.skippedMarkers
		g.noteUnconfirmed(c)
		return fmt.Errorf("%w: producer %d, epoch %d", ErrUnconfirmed, c.ProducerID, c.Epoch)
	}
	return g.checkFirstSequence(c)
}

// maxUnconfirmed is the maximum size of lowestUnconfirmed. Most producers are in this map only for
// milliseconds.
const maxUnconfirmed = 10_000

func (g *transactionGuards) noteUnconfirmed(c *TransactionCheck) {
	if !c.guard.AnySequence {
		return
	}
	if g.lowestUnconfirmed == nil || len(g.lowestUnconfirmed) >= maxUnconfirmed {
		g.lowestUnconfirmed = map[int64]int32{}
	}
	if lowest, ok := g.lowestUnconfirmed[c.ProducerID]; !ok || c.Sequence < lowest {
		g.lowestUnconfirmed[c.ProducerID] = c.Sequence
	}
}

// checkFirstSequence is for producers whose next sequence number the log does not know, and keeps their batches in
// order. The coordinator may fail to confirm the producer's first batch, and then confirm the second
// one. The second batch must then be refused until the first one is appended. With transaction version
// 2 the first batch always has the sequence number 0.
func (g *transactionGuards) checkFirstSequence(c *TransactionCheck) error {
	if !c.guard.AnySequence {
		return nil
	}
	lowest, refused := g.lowestUnconfirmed[c.ProducerID]
	overtakes := refused && c.Sequence > lowest
	if overtakes || c.implicit && c.Sequence > 0 {
		return fmt.Errorf("%w: producer %d begins a transaction with %d", producers.ErrOutOfOrderSequence, c.ProducerID, c.Sequence)
	}
	delete(g.lowestUnconfirmed, c.ProducerID)
	return nil
}
