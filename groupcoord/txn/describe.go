package txn

import (
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/pattern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
)

// Describe handles one transactional id of DescribeTransactions, version 0.
func (s *Service) Describe(id string, reply func(kmsg.DescribeTransactionsResponseTransactionState)) {
	out := kmsg.NewDescribeTransactionsResponseTransactionState()
	out.TransactionalID = id
	if id == "" {
		out.ErrorCode = kerr.InvalidRequest.Code
		reply(out)
		return
	}
	answer := func(err error) {
		if err != nil {
			out.ErrorCode = groupcoord.Code(err)
		}
		reply(out)
	}
	p, ok := s.PartitionOf(id)
	if !ok {
		answer(runtime.ErrNotCoordinator)
		return
	}
	s.rt.Serve(p, id, func(sh *shard, _ int64) runtime.Outcome {
		t := sh.store.Get(id)
		if t == nil {
			return runtime.Outcome{Done: func(int64, error) { answer(kerr.TransactionalIDNotFound) }}
		}
		sh.describe(&out, t)
		return runtime.Outcome{Done: func(_ int64, err error) { answer(err) }}
	}, answer)
}

// describe lists the partitions of the transaction. While markers are being written, it lists only the
// partitions without a marker, as Kafka does.
func (sh *shard) describe(out *kmsg.DescribeTransactionsResponseTransactionState, t *txnstate.Transaction) {
	out.State, out.TimeoutMillis, out.StartTimestamp = t.Status().String(), t.Value.TransactionTimeoutMs, t.Value.TransactionStartTimestampMs
	out.ProducerID, out.ProducerEpoch = t.Value.ProducerID, t.Value.ProducerEpoch
	partitions := t.Partitions()
	if unmarked := sh.withoutMarker[t.ID]; unmarked != nil {
		partitions = unmarked()
	}
	for _, tp := range partitions {
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != tp.Topic {
			topic := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			topic.Topic = tp.Topic
			out.Topics = append(out.Topics, topic)
		}
		topic := &out.Topics[len(out.Topics)-1]
		topic.Partitions = append(topic.Partitions, tp.Partition)
	}
}

// listing is a ListTransactions request that is being handled.
type listing struct {
	req     *kmsg.ListTransactionsRequest // ProducerIDFilters is sorted
	states  map[txnstate.Status]bool
	pattern *regexp.Regexp // nil: every transactional id
}

// List handles ListTransactions, versions 0 to 2, for the partitions that this
// broker coordinates.
func (s *Service) List(req *kmsg.ListTransactionsRequest, reply func(*kmsg.ListTransactionsResponse)) {
	r := kmsg.NewPtrListTransactionsResponse()
	r.Version = req.Version
	l, err := newListing(req, r)
	if err != nil {
		r.ErrorCode = kerr.InvalidRegularExpression.Code
		reply(r)
		return
	}
	partitions := s.rt.Listed()
	found := make([][]kmsg.ListTransactionsResponseTransactionState, len(partitions))
	var left atomic.Int32
	var loading atomic.Bool
	left.Store(int32(len(partitions)) + 1)
	done := func(err error) {
		if err != nil && groupcoord.Code(err) == kerr.CoordinatorLoadInProgress.Code {
			loading.Store(true)
		}
		switch {
		case left.Add(-1) > 0:
		case loading.Load():
			r.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			reply(r)
		case l.pattern == nil:
			r.TransactionStates = slices.Concat(found...)
			reply(r)
		default:
			r.TransactionStates = slices.Concat(found...)
			go s.matchIDs(l.pattern, r, reply) // this function may run on the goroutine of a shard
		}
	}
	for i, p := range partitions {
		s.rt.Do(p, "", func(sh *shard, now int64) runtime.Outcome {
			found[i] = l.find(sh.store, now)
			return runtime.Outcome{Done: func(_ int64, err error) { done(err) }}
		}, done)
	}
	done(nil)
}

const (
	maxMatchers = 16     // requests that match ids or wait for that; each has a copy of all transactions
	matchTime   = 10_000 // ms; the longest time for which a request may match ids, including its wait
)

// matchIDs removes the transactional ids that do not match the pattern, and replies. One request at a time
// is matched, because any client may send an expression that takes milliseconds per id.
func (s *Service) matchIDs(re *regexp.Regexp, r *kmsg.ListTransactionsResponse, reply func(*kmsg.ListTransactionsResponse)) {
	defer s.matchers.Add(-1)
	end := s.o.Clock.Monotonic() + matchTime
	late := s.matchers.Add(1) > maxMatchers
	if !late {
		s.matching.Lock()
		r.TransactionStates = slices.DeleteFunc(r.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			late = late || s.o.Clock.Monotonic() > end
			return late || !re.MatchString(t.TransactionalID)
		})
		s.matching.Unlock()
	}
	if late { // the client tries again
		r.TransactionStates, r.ErrorCode = nil, kerr.CoordinatorLoadInProgress.Code
	}
	reply(r)
}

func newListing(req *kmsg.ListTransactionsRequest, r *kmsg.ListTransactionsResponse) (*listing, error) {
	l := &listing{req: req, states: map[txnstate.Status]bool{}}
	for _, name := range req.StateFilters {
		if s, ok := txnstate.StatusOf(name); ok {
			l.states[s] = true
		} else {
			r.UnknownStateFilters = append(r.UnknownStateFilters, name)
		}
	}
	slices.Sort(req.ProducerIDFilters)
	if req.TransactionalIDPattern == nil || *req.TransactionalIDPattern == "" {
		return l, nil
	}
	var err error
	l.pattern, err = pattern.Compile("^(?:" + *req.TransactionalIDPattern + ")$")
	return l, err
}

// find returns the transactions that pass all filters except the pattern.
func (l *listing) find(store *txnstate.Store, now int64) (out []kmsg.ListTransactionsResponseTransactionState) {
	for _, t := range store.Select(func(t *txnstate.Transaction) bool { return l.match(t, now) }) {
		s := kmsg.NewListTransactionsResponseTransactionState()
		s.TransactionalID, s.ProducerID, s.TransactionState = t.ID, t.Value.ProducerID, t.Status().String()
		out = append(out, s)
	}
	return out
}

func (l *listing) match(t *txnstate.Transaction, now int64) bool {
	if len(l.req.StateFilters) > 0 && !l.states[t.Status()] {
		return false
	}
	if _, found := slices.BinarySearch(l.req.ProducerIDFilters, t.Value.ProducerID); !found && len(l.req.ProducerIDFilters) > 0 {
		return false
	}
	return l.req.DurationFilterMillis < 0 || now-t.Value.TransactionStartTimestampMs > l.req.DurationFilterMillis
}
