package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// txnTopic is the topic of the transactions. Each transaction writes to several of its partitions.
const txnTopic = "chaos-txn"

// txnName is the transactional id of a producer, and the group whose offset of partition 0 of `topic` it commits.
func txnName(producer int32) string { return fmt.Sprint("chaos-", producer) }

// transaction is what a producer knows about a transaction that has ended.
type transaction struct {
	history.Transaction
	producer           int32
	invoked, completed int64
	open               int   // the number of records that had no answer when the producer began to abort
	offset             int64 // the offset that it sent, or -1
}

func (l *traffic) addTransaction(t transaction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.txns = append(l.txns, t)
	for word, outcome := range outcomes {
		if outcome == t.Outcome {
			l.note("txn", t.invoked, t.completed, word, t.Values, "open", t.open, "offset", t.offset)
		}
	}
	p := l.producers[t.producer-1]
	p.outcomes[t.Outcome]++
	if t.open > 0 {
		p.open++
	}
	if t.Outcome != history.OK {
		return
	}
	if p.lastCommit > 0 {
		l.waited(p, p.lastCommit, t.completed)
	}
	p.served[0], p.lastCommit = t.invoked, t.completed
}

// transact runs transactions with franz-go until ctx ends. After a failure, a new client fences the previous one.
func (l *traffic) transact(ctx context.Context, id int32) {
	p := newProducer(id, func(v history.Value, partition int32) *kgo.Record {
		return &kgo.Record{Partition: partition, Value: []byte(payload(v))}
	})
	for n := 0; ctx.Err() == nil; {
		cl, err := l.connect(l.relayed(), kgo.TransactionalID(txnName(id)), kgo.TransactionTimeout(10*time.Second),
			kgo.DefaultProduceTopic(txnTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(250*time.Millisecond))
		if err != nil {
			l.fail(err)
			return
		}
		for ; err == nil && ctx.Err() == nil; n++ {
			t := transaction{producer: id, invoked: time.Now().UnixMicro(), offset: -1}
			t.Transaction, err = runTransaction(p, cl, n%5 != 0)
			t.completed = time.Now().UnixMicro()
			l.addTransaction(t)
			load.Pause(ctx, 200*time.Millisecond)
		}
		cl.Close()
	}
}

// runTransaction writes one record to each partition, so that the partitions join the transaction one after another.
func runTransaction(p *load.Producer, cl *kgo.Client, commit bool) (history.Transaction, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return p.Transact(ctx, cl, func(txn *load.Transaction) (_ bool, err error) {
		for partition := int32(0); partition < partitions && err == nil; partition++ {
			txn.Send(partition)
			err = txn.Await(ctx)
		}
		return commit, err
	})
}

// watchOffsets fetches the offsets that the transactions commit, again and again until ctx ends.
func (l *traffic) watchOffsets(ctx context.Context) {
	for ; ctx.Err() == nil; load.Pause(ctx, 250*time.Millisecond) {
		once, cancel := context.WithTimeout(ctx, 2*time.Second)
		_ = l.fetchOffsets(once) // coordinators fail, and offsets are unstable
		cancel()
	}
}

// fetchOffsets adds the stable offsets of the transactional producers' groups to the history.
func (l *traffic) fetchOffsets(ctx context.Context) (err error) {
	var groups []string
	for _, p := range l.producers {
		if p.transactional {
			groups = append(groups, txnName(p.id))
		}
	}
	begin := time.Now().UnixMicro()
	fetched := l.admin.FetchManyOffsets(kadm.RequireStable(ctx), groups...)
	l.mu.Lock()
	defer l.mu.Unlock()
	for group, r := range fetched {
		if failed := errors.Join(r.Err, r.Fetched.Error()); failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		read := history.CommittedOffset{Offset: -1, Invoked: begin, Completed: time.Now().UnixMicro()}
		if o, ok := r.Fetched.Lookup(topic, 0); ok {
			read.Offset = o.At
		}
		l.offsets[group] = append(l.offsets[group], read)
		l.note("offset", read.Invoked, read.Completed, group, read.Offset)
	}
	return err
}

// checkOffsets checks that a group has the offsets of committed transactions, and never those of aborted ones.
func (l *traffic) checkOffsets() (found []history.Violation) {
	commits := map[string][]history.Commit{}
	for _, t := range l.txns {
		if group := txnName(t.producer); t.offset >= 0 {
			commits[group] = append(commits[group], history.Commit{Offset: t.offset, Invoked: t.invoked, Completed: t.completed, Outcome: t.Outcome})
		}
	}
	for _, p := range l.producers {
		group := txnName(p.id)
		found = append(found, history.CheckCommits("group "+group, commits[group], l.offsets[group])...)
	}
	return found
}

// judgeTransactions waits until no transaction is open, and returns the violations. It judges what the read_committed
// consumer got during the faults, and what a new one gets. The producers must have been stopped.
func (l *traffic) judgeTransactions() ([]history.Violation, error) {
	ends, err := l.stableEnds()
	if err != nil {
		return nil, err
	}
	afterwards, err := l.readCommitted()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(l.committed.finish(ends), afterwards.finish(ends)); err != nil {
		return nil, err
	}
	found := l.checkTransactions(txnTopic, afterwards.values)
	if !slices.EqualFunc(afterwards.values[:], l.committed.values[:], slices.Equal) {
		found = append(found, l.checkTransactions(txnTopic+" during the faults", l.committed.values)...)
	}
	err = load.Await(healing, "the offsets of the groups", l.fetchOffsets)
	return append(found, l.checkOffsets()...), err
}

func (l *traffic) checkTransactions(where string, read [partitions][]history.Value) []history.Violation {
	var list []history.Transaction
	for _, t := range l.txns {
		list = append(list, t.Transaction)
	}
	found := history.CheckTransactions(where, list, slices.Concat(read[:]...))
	for p, values := range read {
		found = append(found, history.CheckProducerOrder(fmt.Sprintf("%s, partition %d", where, p), values)...)
	}
	return found
}

// stableEnds waits until no transaction is open, and returns the end offsets of txnTopic.
func (l *traffic) stableEnds() (ends [partitions]int64, err error) {
	err = load.Await(healing, "the end of all transactions", func(ctx context.Context) error {
		stable, err := l.admin.ListCommittedOffsets(ctx, txnTopic)
		if err = errors.Join(err, stable.Error()); err != nil {
			return err
		}
		listed, err := l.admin.ListEndOffsets(ctx, txnTopic)
		if err != nil {
			return err
		}
		for p := range int32(partitions) {
			s, _ := stable.Lookup(txnTopic, p)
			e, ok := listed.Lookup(txnTopic, p)
			if !ok || e.Err != nil || s.Offset < e.Offset {
				return fmt.Errorf("hung-txn: partition %d is stable up to %d and ends at %d (%v)", p, s.Offset, e.Offset, e.Err)
			}
			ends[p] = e.Offset
		}
		return nil
	})
	return ends, err
}

// committedReader reads txnTopic from the start, with read_committed.
type committedReader struct {
	values [partitions][]history.Value // complete when finish has returned nil
	ends   chan [partitions]int64
	done   chan error
}

func (l *traffic) readCommitted() (*committedReader, error) {
	cl, err := l.connect(l.seeds(), kgo.ConsumeTopics(txnTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.MetadataMinAge(250*time.Millisecond))
	if err != nil {
		return nil, err
	}
	r := &committedReader{ends: make(chan [partitions]int64, 1), done: make(chan error, 1)}
	go func() {
		defer cl.Close()
		r.done <- r.run(cl)
	}()
	return r, nil
}

func (r *committedReader) run(cl *kgo.Client) error {
	var next [partitions]int64
	var ends []int64
	for !slices.EqualFunc(next[:], ends, func(next, end int64) bool { return next >= end }) {
		fetches, err := poll(cl)
		if err != nil {
			return err
		}
		fetches.EachRecord(func(record *kgo.Record) {
			next[record.Partition] = record.Offset + 1 // the last record of a partition is a marker
			if !record.Attrs.IsControl() {
				r.values[record.Partition] = append(r.values[record.Partition], parse(string(record.Value)))
			}
		})
		select {
		case e := <-r.ends:
			ends = e[:]
		default:
		}
	}
	return nil
}

// finish waits until the reader has reached the given offsets.
func (r *committedReader) finish(ends [partitions]int64) error {
	r.ends <- ends
	select {
	case err := <-r.done:
		return err
	case <-time.After(healing):
		return fmt.Errorf("a consumer of %s did not reach the ends %v within %v", txnTopic, ends, healing)
	}
}
