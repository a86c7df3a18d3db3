// Package txn shows and aborts transactions, also hanging ones (KIP-664).
package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// Transaction is the state of a transactional id. Its JSON names must not change, because scripts use them.
type Transaction struct {
	ID          string      `json:"transactionalId"`
	State       string      `json:"state"` // a state of Kafka's coordinator, or Hanging
	ProducerID  int64       `json:"producerId"`
	Epoch       int16       `json:"producerEpoch"`
	Coordinator int32       `json:"coordinator"` // -1 for a hanging transaction
	TimeoutMs   int32       `json:"timeoutMs"`   // -1 for a hanging transaction
	StartedMs   int64       `json:"startedMs"`   // ms since 1970, -1 without a transaction; the last write of a hanging one
	Partitions  []Partition `json:"partitions"`
	LastWriteMs int64       `json:"-"` // newest timestamp of its batches; 0 if none is known
	// Only gregor's coordinators say since when, in ms since 1970, and why the markers of an ended transaction wait.
	MarkersSinceMs int64  `json:"-"`
	MarkersCause   string `json:"-"`
}

// Partition is a partition of an open transaction.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Held is the number of committed offsets since the transaction's first record in the partition.
	// read_committed consumers cannot read them before the transaction ends. Of all open transactions in
	// the partition, the oldest has the largest number. Held is -1 if the number is not known, for example
	// because the user may not read the topic.
	Held int64 `json:"held"`
}

func (p Partition) name() ids.TopicPartition {
	return ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

// StateHanging is the state of a transaction that only a partition knows.
const StateHanging = "Hanging"

// IsOpen returns true while the transaction is open. During this time, read_committed consumers wait for
// its end.
func (t *Transaction) IsOpen() bool {
	return t.State == "Ongoing" || t.State == StateHanging || strings.HasPrefix(t.State, "Prepare")
}

// Describe returns the state of the named transactional ids, or of all ids if names is empty. Open transactions come
// first, the oldest first. The errors of ids, brokers and partitions are returned together with the other results.
func Describe(ctx context.Context, cl *kgo.Client, names ...string) ([]Transaction, error) {
	var unlisted error
	all := len(names) == 0
	if all {
		names, unlisted = listIDs(ctx, cl, Filter{})
	}
	out, err := describeIDs(ctx, cl, names, all)
	return out, errors.Join(unlisted, err, complete(ctx, cl, out))
}

// List returns what Describe returns for the selected ids, and one entry for each producer with hanging transactions.
func List(ctx context.Context, cl *kgo.Client, f Filter, now time.Time) ([]Transaction, error) {
	names, unlisted := listIDs(ctx, cl, f)
	out, undescribed := describeIDs(ctx, cl, names, true)
	var unsearched error
	if unlisted == nil { // without all coordinators, the search would only repeat their errors
		var hanging []Hanging
		hanging, unsearched = FindCertain(ctx, cl, now)
		out = append(out, ByProducer(hanging)...)
	}
	return out, errors.Join(unlisted, undescribed, unsearched, complete(ctx, cl, out))
}

// States is like Describe for all ids, but asks only the coordinators. [AddHeld] adds what the partitions know.
func States(ctx context.Context, cl *kgo.Client) ([]Transaction, error) {
	names, unlisted := listIDs(ctx, cl, Filter{})
	out, err := describeIDs(ctx, cl, names, true)
	slices.SortFunc(out, compareTransactions)
	return out, errors.Join(unlisted, err)
}

// ByProducer returns one entry for each producer with hanging transactions.
func ByProducer(hanging []Hanging) (out []Transaction) {
	index := map[int64]int{}
	for _, h := range hanging {
		if _, ok := index[h.ProducerID]; !ok {
			index[h.ProducerID] = len(out)
			out = append(out, Transaction{ID: h.ID, State: StateHanging, ProducerID: h.ProducerID, Epoch: h.Epoch, Coordinator: -1, TimeoutMs: -1})
		}
		t := &out[index[h.ProducerID]]
		t.StartedMs, t.Partitions = max(t.StartedMs, h.LastTimestampMs), append(t.Partitions, Partition{h.Topic, h.Partition, -1})
	}
	return out
}

// Filter selects transactional ids. Its zero value selects all.
type Filter struct {
	Producers []int64
	OnlyOpen  bool
	OpenForMs *int64 // only transactions that have been open for longer
	Pattern   string // a regular expression for the ids
}

// Listing is the answer of one coordinator. Its Broker is negative if the brokers are not known.
type Listing struct {
	Broker int32
	States []kmsg.ListTransactionsResponseTransactionState
	Err    error
}

// ListByBroker asks each broker for the transactional ids that it coordinates.
func ListByBroker(ctx context.Context, cl *kgo.Client, f Filter) (out []Listing) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters, req.DurationFilterMillis = f.Producers, *cmp.Or(f.OpenForMs, new(int64(-1)))
	if f.OnlyOpen {
		req.StateFilters = []string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}
	}
	if f.Pattern != "" {
		req.TransactionalIDPattern = &f.Pattern
	}
	for _, shard := range cl.RequestSharded(ctx, req) {
		l := Listing{Broker: shard.Meta.NodeID, Err: shard.Err}
		switch resp, _ := shard.Resp.(*kmsg.ListTransactionsResponse); {
		case l.Err != nil:
		case resp.Version < 1 && req.DurationFilterMillis >= 0, resp.Version < 2 && f.Pattern != "":
			l.Err = errors.New("it is too old for this filter")
		case resp.ErrorCode != 0:
			l.Err = kerr.ErrorForCode(resp.ErrorCode)
		default:
			l.States = resp.TransactionStates
		}
		out = append(out, l)
	}
	return out
}

// listIDs returns the transactional ids that a filter selects.
func listIDs(ctx context.Context, cl *kgo.Client, f Filter) (names []string, _ error) {
	var failed []error
	for _, l := range ListByBroker(ctx, cl, f) {
		if l.Err != nil && l.Broker < 0 {
			return nil, l.Err
		} else if l.Err != nil {
			failed = append(failed, fmt.Errorf("transactions of broker %d: %w", l.Broker, l.Err))
		}
		for _, t := range l.States {
			names = append(names, t.TransactionalID)
		}
	}
	return names, errors.Join(append(failed, admin.CheckCoordinators(ctx, cl, ids.TransactionsTopic))...)
}

// describeIDs asks the coordinators. Ids that were listed may have expired since, which is no error.
func describeIDs(ctx context.Context, cl *kgo.Client, names []string, listed bool) (out []Transaction, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = slices.Compact(slices.Sorted(slices.Values(names)))
	results := map[string]error{}
	for _, shard := range cl.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, name := range shard.Req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
				results[name] = shard.Err
			}
			continue
		}
		for _, d := range shard.Resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
			if results[d.TransactionalID] = kerr.ErrorForCode(d.ErrorCode); d.ErrorCode == 0 {
				out = append(out, newTransaction(&d, shard.Meta.NodeID))
			}
		}
	}
	var all []error
	for _, name := range req.TransactionalIDs {
		if err, ok := results[name]; !ok {
			all = append(all, failed(name, admin.ErrNoAnswer))
		} else if err != nil && (!listed || !errors.Is(err, kerr.TransactionalIDNotFound)) {
			all = append(all, failed(name, err))
		}
	}
	return out, errors.Join(all...)
}

func failed(id string, err error) error {
	return fmt.Errorf("transactional id %s: %w", human.Text(id), err)
}

func newTransaction(d *kmsg.DescribeTransactionsResponseTransactionState, coordinator int32) Transaction {
	t := Transaction{ID: d.TransactionalID, State: d.State, ProducerID: d.ProducerID, Epoch: d.ProducerEpoch, Coordinator: coordinator,
		TimeoutMs: d.TimeoutMillis, StartedMs: d.StartTimestamp, Partitions: []Partition{}}
	if !t.IsOpen() {
		return t
	}
	if wait, ok := extensions.MarkerWaitTag.Get(&d.UnknownTags); ok {
		t.MarkersSinceMs, t.MarkersCause = wait.SinceMs, human.Text(wait.Cause)
	}
	for _, topic := range d.Topics {
		for _, p := range topic.Partitions {
			t.Partitions = append(t.Partitions, Partition{topic.Topic, p, -1})
		}
	}
	slices.SortFunc(t.Partitions, func(a, b Partition) int { return ids.TopicPartition.Compare(a.name(), b.name()) })
	return t
}

// complete sorts the transactions, and asks the leaders of their partitions what they hold back.
func complete(ctx context.Context, cl *kgo.Client, list []Transaction) error {
	slices.SortFunc(list, compareTransactions)
	return AddHeld(ctx, cl, list)
}

// AddHeld asks the leaders of the transactions' partitions, and sets Held and LastWriteMs.
func AddHeld(ctx context.Context, cl *kgo.Client, list []Transaction) error {
	var partitions []ids.TopicPartition
	for _, t := range list {
		for _, p := range t.Partitions {
			partitions = append(partitions, p.name())
		}
	}
	partitions = slices.Compact(slices.SortedFunc(slices.Values(partitions), ids.TopicPartition.Compare))
	names := []string{}
	for topic := range admin.ByTopic(partitions) {
		names = append(names, topic)
	}
	topics, err := admin.DescribeTopicsWithOperations(ctx, cl, names)
	if err != nil {
		return err
	}
	ends, producers := topics.ListOffsets(ctx, cl, partitions, admin.LogEnd), DescribeProducers(ctx, cl, topics, partitions, Leaders)
	for i := range list {
		for j, p := range list[i].Partitions {
			list[i].addHeld(j, ends[p.name()], producers[p.name()])
		}
	}
	var all []error
	for _, tp := range partitions {
		if err := cmp.Or(ends[tp].Err, producers[tp].Err); !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			all = append(all, admin.PartitionError(tp, err))
		}
	}
	return errors.Join(all...)
}

func (t *Transaction) addHeld(partition int, end admin.Offset, producers Producers) {
	if end.Err != nil || producers.Err != nil {
		return
	}
	t.Partitions[partition].Held = 0
	for _, p := range producers.Active {
		if p.ProducerID == t.ProducerID && p.CurrentTxnStartOffset >= 0 {
			t.Partitions[partition].Held, t.LastWriteMs = max(0, end.Offset-p.CurrentTxnStartOffset), max(t.LastWriteMs, p.LastTimestamp)
		}
	}
}

func compareTransactions(a, b Transaction) int {
	switch {
	case a.IsOpen() && b.IsOpen():
		return cmp.Or(cmp.Compare(a.StartedMs, b.StartedMs), cmp.Compare(a.ID, b.ID))
	case a.IsOpen():
		return -1
	case b.IsOpen():
		return 1
	}
	return cmp.Compare(a.ID, b.ID)
}

// CheckOngoing returns an error unless the ongoing transaction of an id is the one that began at startedMs.
func CheckOngoing(ctx context.Context, cl *kgo.Client, id string, startedMs int64) error {
	now, err := describeIDs(ctx, cl, []string{id}, false)
	switch {
	case err != nil:
		return err
	case now[0].State != "Ongoing":
		return failed(id, fmt.Errorf("the transaction has ended meanwhile; the state is %s", human.Text(now[0].State)))
	case now[0].StartedMs != startedMs:
		return failed(id, errors.New("the transaction has ended meanwhile, and a newer one is open"))
	}
	return nil
}

// Abort aborts the open transaction of a transactional id and fences its producer, which must then be restarted. It
// reports whether a transaction was aborted: there may have been none, or its commit may have begun. An unknown id
// is created.
func Abort(ctx context.Context, cl *kgo.Client, id string) (aborted bool, _ error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 1000
	for end := time.Now().Add(abortLimit); ; {
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != kerr.ConcurrentTransactions { // ConcurrentTransactions means that the markers are being written
			return aborted, err
		}
		if time.Now().After(end) {
			return false, fmt.Errorf("the transaction has not ended after %v, because a partition does not take its marker; run 'gregor doctor': %w", abortLimit, err)
		}
		// The state shows how the transaction ends, until the next request replaces it.
		states, err := describeIDs(ctx, cl, []string{id}, false)
		if err != nil {
			return false, err
		}
		aborted = aborted || strings.HasSuffix(states[0].State, "Abort") || states[0].State == "PrepareEpochFence"
		if !sleep.For(ctx, 20*time.Millisecond) {
			return false, ctx.Err()
		}
	}
}

// abortLimit is the time for which Abort waits for the markers.
const abortLimit = 30 * time.Second

// MarkersWait reports whether the transaction has ended, and its markers have waited for long.
func (t *Transaction) MarkersWait(now time.Time) bool {
	return t.MarkersCause != "" && now.Sub(time.UnixMilli(t.MarkersSinceMs)) > extensions.LongMarkerWait
}
