package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/txn"
)

// transactions is a check that reports the transactions that block read_committed consumers and do not progress.
func (e *examination) transactions(ctx context.Context) {
	if e.answering[0].version(kmsg.DescribeProducers.Int16()) < 0 {
		return
	}
	cl, err := e.client(avoiding(e.dialer, e.search.Silent), e.answering[0])
	if !e.answered("transactions", err) {
		return
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	list, err := txn.List(ctx, cl, txn.Filter{OnlyOpen: true}, e.now) // a careless application leaves countless finished ones
	e.answered("transactions", err)
	for _, t := range list {
		held := slices.DeleteFunc(slices.Clone(t.Partitions), func(p txn.Partition) bool { return p.Held == 0 && !t.MarkersWait(e.now) })
		var names []string
		for _, p := range held {
			names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
		}
		blocks, open := "blocks read_committed consumers in "+firstOf(names), e.now.Sub(time.UnixMilli(t.StartedMs)).Round(time.Second)
		switch where := "transactional id " + t.ID; {
		case t.State == txn.StateHanging:
			e.add(TransactionHanging, fmt.Sprintf("producer %d", t.ProducerID), "a transaction that its coordinator will never end "+blocks,
				fmt.Sprintf("Abort it with 'gregor txn abort --hanging %d'", t.ProducerID))
		case t.MarkersWait(e.now):
			e.add(TransactionStuck, where, fmt.Sprintf("the markers of its transaction have waited for %v (%s), which %s",
				e.now.Sub(time.UnixMilli(t.MarkersSinceMs)).Round(time.Second), t.MarkersCause, blocks),
				fmt.Sprintf("The transaction completes once these partitions have enough in-sync replicas and a "+
					"leader that broker %d can reach", t.Coordinator))
		case !t.IsStuck(e.now):
		case strings.HasPrefix(t.State, "Prepare"):
			e.add(TransactionStuck, where, fmt.Sprintf("its transaction is in the state %s after %v, and %s", t.State, open, blocks),
				"The transaction completes once these partitions have a leader and enough in-sync replicas")
		default:
			e.add(TransactionStuck, where, fmt.Sprintf("its transaction has been open for %v, writes nothing, and %s", open, blocks),
				fmt.Sprintf("Restart its producer, abort it with 'gregor txn abort', or wait for its timeout of %v", time.Duration(t.TimeoutMs)*time.Millisecond))
		}
	}
}
