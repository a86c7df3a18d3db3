package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/txn"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// transactionList is one page of the transactional ids.
type transactionList struct {
	rows   []txn.Transaction
	paging web.Paging
	open   int
	oldest time.Duration // negative if none is open
	err    error
}

var transactionOrders = web.Orders[txn.Transaction]{
	"id":      func(a, b txn.Transaction) int { return cmp.Compare(a.ID, b.ID) },
	"state":   func(a, b txn.Transaction) int { return cmp.Compare(a.State, b.State) },
	"timeout": func(a, b txn.Transaction) int { return cmp.Compare(a.TimeoutMs, b.TimeoutMs) },
}

func listTransactions(r *web.Request) (web.View, error) {
	all, err := txn.States(r.Context(), r.Client)
	list := transactionList{oldest: -1}
	for _, t := range all {
		if t.IsOpen() {
			list.open, list.oldest = list.open+1, max(list.oldest, age(t))
		}
	}
	list.rows, list.paging = web.List(r, all, searchText, transactionOrders)
	limited, cancel := r.WithTimeout(detailTimeout)
	defer cancel()
	list.err = web.Explained(r, "txn list", errors.Join(err, r.Health().Incomplete(), txn.AddHeld(limited.Context(), r.Client, list.rows)))
	return web.View{Title: "Transactions", Body: transactionsPage(r, list)}, nil
}

func searchText(t txn.Transaction) string {
	words := []string{t.ID, t.State}
	for _, p := range t.Partitions {
		words = append(words, partitionName(p.Topic, p.Partition))
	}
	return strings.Join(words, " ")
}

// findHanging finds nothing while a broker is silent, because each transaction of that coordinator would seem to hang.
func findHanging(r *web.Request) ([]txn.Hanging, error) {
	before := r.Health().Incomplete()
	found, err := txn.FindCertain(r.Context(), r.Client, time.Now())
	if silent := cmp.Or(before, r.Health().Incomplete()); silent != nil {
		return nil, silent
	}
	return found, err
}

func listHanging(r *web.Request) templ.Component {
	found, err := findHanging(r)
	all := txn.ByProducer(found)
	slices.SortStableFunc(all, func(a, b txn.Transaction) int { return cmp.Compare(a.StartedMs, b.StartedMs) })
	err = errors.Join(err, txn.AddHeld(r.Context(), r.Client, head(all, previewRows)))
	return hangingTransactions(r, all, web.Explained(r, "txn list", err))
}

// age returns for how long a transaction has been open, by this machine's clock. It is negative if none is open.
func age(t txn.Transaction) time.Duration {
	if !t.IsOpen() || t.StartedMs < 0 {
		return -1
	}
	return max(time.Since(time.UnixMilli(t.StartedMs)), 0)
}

func timeout(t txn.Transaction) time.Duration { return time.Duration(t.TimeoutMs) * time.Millisecond }

// stateBadge is never green, because an open transaction holds records back even while its producer works.
func stateBadge(t txn.Transaction) (web.Tone, string) {
	isKnown := !slices.ContainsFunc(t.Partitions, func(p txn.Partition) bool { return p.Held < 0 })
	switch now := time.Now(); {
	case t.MarkersWait(now), isKnown && t.IsStuck(now):
		return web.Bad, t.State + ", stuck"
	case t.IsOpen() && age(t) > timeout(t):
		return web.Warning, t.State
	}
	return web.Plain, t.State
}

func partitionName(topic string, partition int32) string {
	return web.Text(topic) + "-" + web.ID(partition)
}

// mostHeld returns the partitions of a transaction, beginning with those in which it holds back the most.
func mostHeld(t txn.Transaction) []txn.Partition {
	return slices.SortedStableFunc(slices.Values(t.Partitions), func(a, b txn.Partition) int { return cmp.Compare(b.Held, a.Held) })
}

func abortForm(r *web.Request) (web.View, error) {
	if r.Param("id") == "" {
		return web.View{},
			web.Invalid("The URL does not name a transactional id. Choose one in the list of transactions.")
	}
	return web.View{Title: "Abort the transaction of " + r.Param("id"), Parents: []web.Link{web.Transactions}}, nil
}

func planAbort(r *web.Request) (web.Plan, error) {
	found, err := txn.Describe(r.Context(), r.Client, r.Param("id"))
	if err = web.Explained(r, "txn describe", err); len(found) == 0 {
		return web.Plan{}, err
	}
	t := found[0]
	if t.State != "Ongoing" {
		return web.Plan{Preview: nothingToDo("No transaction of this id can be aborted: its state is " + t.State + ".")}, nil
	}
	return web.Plan{
		Preview:  abortPreview(r, t, err),
		Commands: []web.Command{web.Gregor("txn abort", t.ID).Flag("started-ms", web.ID(t.StartedMs)).Switch("execute", true)},
		Check:    func(ctx context.Context, cl *kgo.Client) error { return txn.CheckOngoing(ctx, cl, t.ID, t.StartedMs) },
		Button:   "Abort transaction", Destroys: t.ID, Next: web.Transactions.URL,
	}, nil
}

func producerOf(r *web.Request) (int64, error) {
	id, err := strconv.ParseInt(r.Param("producer"), 10, 64)
	if err != nil || id < 0 {
		return 0, web.Invalid("The URL does not name a producer id. Choose one in the list of hanging transactions.")
	}
	return id, nil
}

func abortHangingForm(r *web.Request) (web.View, error) {
	id, err := producerOf(r)
	return web.View{Title: "Abort the hanging transaction of producer " + web.ID(id), Parents: []web.Link{web.Transactions}}, err
}

func hangingOf(ctx context.Context, cl *kgo.Client, producer int64) ([]txn.Hanging, error) {
	found, err := txn.FindCertain(ctx, cl, time.Now())
	return slices.DeleteFunc(found, func(h txn.Hanging) bool { return h.ProducerID != producer }), err
}

func planAbortHanging(r *web.Request) (web.Plan, error) {
	if err := r.Health().Incomplete(); err != nil { // see findHanging
		return web.Plan{}, err
	}
	id, _ := producerOf(r) // the form has checked it
	shown, err := hangingOf(r.Context(), r.Client, id)
	if len(shown) == 0 && err != nil {
		return web.Plan{}, web.Explained(r, "txn list", err)
	} else if len(shown) == 0 {
		return web.Plan{Preview: nothingToDo("This producer has no hanging transaction in the topics that you may read.")}, nil
	}
	check := func(ctx context.Context, cl *kgo.Client) error {
		now, _ := hangingOf(ctx, cl, id) // the command reports the partitions that it cannot search
		for _, h := range now {
			if !slices.ContainsFunc(shown, func(s txn.Hanging) bool {
				return s.TopicPartition == h.TopicPartition && s.StartOffset == h.StartOffset
			}) {
				return fmt.Errorf("the preview is missing a transaction that now hangs in %v; begin the action again", h.TopicPartition)
			}
		}
		return nil
	}
	list := txn.ByProducer(shown)
	err = errors.Join(err, txn.AddHeld(r.Context(), r.Client, list))
	return web.Plan{
		Preview:  abortPreview(r, list[0], web.Explained(r, "txn list", err)),
		Commands: []web.Command{web.Gregor("txn abort").Flag("hanging", web.ID(id)).Switch("execute", true)},
		Check:    check, Button: "Abort transaction", Destroys: web.ID(id), Next: web.Transactions.URL,
	}, nil
}
