package nodes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startTransactions runs overlapping transactions with records and offsets, and reads them with read_committed.
func startTransactions(r *run) (func() error, error) {
	var configs []string
	if r.size.on(compact) {
		configs = compacted
	}
	s, err := r.newStream("transactions", max(r.size.part(partitions, 8, 50), r.size[brokers]), configs...)
	if err != nil {
		return nil, err
	}
	if s.dropsAborted = r.size.on(compact); s.dropsAborted {
		s.markCompacted()
	}
	writers, err := s.transact(3 + r.size.part(clients, 4, 5))
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var live []history.Value
	reads := r.watch(&progress{name: "the read_committed consumer", controller: true})
	s.consume(reads.name, []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, func(p kgo.FetchTopicPartition) {
		mu.Lock()
		defer mu.Unlock()
		for _, record := range p.Records {
			live = append(live, load.Seen(record).Value)
			reads.mark(r.at(record.Timestamp))
		}
	})
	return func() error {
		logs, err := writers.judge()
		if err != nil {
			return err
		}
		err = r.await("the read_committed consumer", func(context.Context) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			if left := len(valuesOf(logs, 0)) - len(live); left > 0 {
				return left, fmt.Errorf("it lacks %d records", left)
			}
			r.report(history.CheckTransactions(reads.name, writers.all(), live))
			return 0, nil
		})
		return err
	}, nil
}

// valuesOf returns the values in the n-th replica of all partitions.
func valuesOf(logs [][]history.Log, n int) (values []history.Value) {
	for _, replicas := range logs {
		for _, record := range replicas[n].Records {
			values = append(values, record.Value)
		}
	}
	return values
}

// transactor is a producer with a transactional id. Each of its transactions also commits its own number as the offset of
// the group with the same name.
type transactor struct {
	*producer
	name    string
	topicID [16]byte
	steady  bool // it abandons no transaction, and so keeps its epoch through a fault
	aborts  int  // of 50 transactions
	inARow  int  // aborts since the last commit
	done    *progress
	list    []history.Transaction
	commits []history.Commit // one for each entry of list
	fetched []history.CommittedOffset
}

type transactors []*transactor

// transact starts n transactors.
func (s *stream) transact(n int) (all transactors, err error) {
	var topics []kmsg.MetadataResponseTopic
	if err := s.r.retry("the id of "+s.topic, func(ctx context.Context) (err error) {
		topics, err = s.r.metadata(ctx, 0, s.topic)
		return err
	}); err != nil {
		return nil, err
	}
	for i := range n {
		t := &transactor{producer: s.newProducer(fmt.Sprint(i), load.Idempotent), name: fmt.Sprint(s.topic, "-writer-", i), topicID: topics[0].TopicID}
		t.aborts = []int{10, 30}[random(s.r.seed, "aborts").IntN(2)]
		t.steady = i > 0
		t.shape = func(r *kgo.Record) { r.Key = r.Headers[0].Value } // compaction keeps every committed record
		t.done = s.r.watch(&progress{name: "the commits of " + t.name, controller: true})
		all = append(all, t)
		s.r.write(func(ctx context.Context) {
			for ; ctx.Err() == nil; t.r.rest(ctx, tick) {
				t.session(ctx)
			}
		})
	}
	return all, nil
}

// session runs transactions until one fails or is abandoned. The next session fences this one, or the coordinator aborts
// the last transaction after its timeout.
func (t *transactor) session(ctx context.Context) {
	alive, cancel := context.WithCancel(t.r.reading)
	opts := []kgo.Opt{kgo.WithContext(alive), kgo.TransactionalID(t.name), kgo.TransactionTimeout(2 * t.r.session())}
	if t.steady {
		opts = append(opts, kgo.TransactionTimeout(5*t.r.session()))
	}
	if t.r.size.on(oldProtocol) {
		opts = append(opts, kgo.MaxVersions(kversion.V3_8_0()))
	}
	t.connect(opts...)
	defer t.cl.Close()
	defer cancel()
	for ok := true; ok && ctx.Err() == nil; t.r.rest(ctx, tick) {
		limit := time.AfterFunc(4*t.r.session(), cancel)
		commit := history.Commit{Offset: int64(len(t.list)), Invoked: t.r.now()}
		txn, err := t.Transact(alive, t.cl, func(open *load.Transaction) (bool, error) { return t.fill(alive, open, commit.Offset) })
		if ok = err == nil; !ok {
			t.r.logs.note(fmt.Sprintf("%s begins a new epoch: %v", t.name, err))
		}
		commit.Completed, commit.Outcome = t.r.now(), txn.Outcome
		t.list, t.commits = append(t.list, txn), append(t.commits, commit)
		if txn.Outcome == history.OK {
			t.done.mark(commit.Invoked)
		}
		if ok && t.rnd.IntN(4) == 0 {
			_ = t.fetchOffset(alive, t.cl) // the history has only the answers
		}
		limit.Stop()
	}
}

// fill adds records and an offset to a transaction. It aborts some transactions, and abandons a few.
func (t *transactor) fill(ctx context.Context, txn *load.Transaction, offset int64) (commit bool, _ error) {
	for range 1 + t.rnd.IntN(4) {
		txn.Send(t.rnd.Int32N(int32(len(t.parts))))
	}
	if err := txn.Await(ctx); err != nil {
		return false, err
	}
	for err := t.commitOffset(ctx, offset); err != nil; err = t.commitOffset(ctx, offset) {
		if t.r.pause(ctx, tick); !kerr.IsRetriable(err) {
			return false, err
		}
	}
	t.r.pause(ctx, time.Duration(t.rnd.IntN(100))*time.Millisecond)
	switch n := t.rnd.IntN(50); {
	case n < 2 && !t.steady && t.r.writing.Err() == nil:
		return false, context.Canceled
	case n <= t.aborts && t.inARow < 4: // more would look like a client that stands still
		t.inARow++
		return false, nil
	}
	t.inARow = 0
	return true, nil
}

// commitOffset adds an offset to the transaction. With transaction version 2, the coordinator adds the group's partition by itself (KIP-890).
func (t *transactor) commitOffset(ctx context.Context, offset int64) (err error) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	if req.ProducerID, req.ProducerEpoch, err = t.cl.ProducerID(ctx); err != nil {
		return err
	}
	req.TransactionalID, req.Group = t.name, t.name
	if t.r.size.on(oldProtocol) {
		add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: t.name, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Group: t.name}
		if resp, err := add.RequestWith(ctx, t.cl); err != nil {
			return err
		} else if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
	}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.topic, TopicID: t.topicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	resp, err := req.RequestWith(ctx, t.cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (t *transactor) fetchOffset(ctx context.Context, cl *kgo.Client) error {
	found, err := t.r.fetchOffsets(ctx, cl, t.name, t.topic, 1)
	t.fetched = append(t.fetched, found...)
	return err
}

func (all transactors) all() (list []history.Transaction) {
	for _, t := range all {
		list = append(list, t.list...)
	}
	return list
}

// judgeTransactions waits until no transaction is open, checks what each replica shows to a read_committed consumer, and returns that.
func (s *stream) judgeTransactions(list []history.Transaction) ([][]history.Log, error) {
	logs, err := s.readReplicas(true)
	if err != nil {
		return nil, err
	}
	for n := range s.r.replicas() {
		s.r.report(history.CheckTransactions(fmt.Sprintf("%s, replica number %d", s.topic, n+1), list, valuesOf(logs, n)))
	}
	return logs, nil
}

// judge is judgeTransactions, and also checks the committed offsets.
func (all transactors) judge() ([][]history.Log, error) {
	s := all[0].stream
	logs, err := s.judgeTransactions(all.all())
	if err != nil {
		return nil, err
	}
	visible := valuesOf(logs, 0)
	for _, t := range all {
		if err := s.r.retry("the offset of "+t.name, func(ctx context.Context) error { return t.fetchOffset(ctx, s.r.client) }); err != nil {
			return nil, err
		}
		// The records show whether a transaction without an answer was committed. Its offset must agree.
		for i, txn := range t.list {
			if txn.Outcome != history.Unknown {
				continue
			} else if !slices.Contains(visible, txn.Values[0]) {
				t.commits[i].Outcome = history.Failed
			} else if i+1 == len(t.list) {
				t.commits[i].Outcome, t.commits[i].Completed = history.OK, t.fetched[len(t.fetched)-1].Invoked-1
			}
		}
		s.r.report(history.CheckCommits("the group "+t.name, t.commits, t.fetched))
	}
	return logs, nil
}
