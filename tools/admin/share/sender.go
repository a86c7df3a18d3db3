package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"time"
)

// Limits of one transaction. Its records wait in memory, so that the transaction is open only for a moment.
const (
	maxTxnRecords = 10_000
	maxTxnBytes   = 8 << 20
	maxTxnWait    = 2 * time.Second
	txnTimeout    = time.Minute
)

// maxBatchBytes limits the batches for topics that accept larger ones, because a request has at most 100 MiB.
const maxBatchBytes = 96 << 20

// sender writes records together with the changes of sentLetters, in transactions. All runs for a group have the
// same transactional id, so only the latest can commit. The methods of a nil sender do nothing.
type sender struct {
	cl   *kgo.Client
	sent *sentLetters

	records []*kgo.Record
	counts  []*LetterCounts // of each record
	bytes   int
	since   time.Time // when the first record was added
	failed  error     // no transaction may follow a failed one, because sentLetters has its letters
}

// newSender fences earlier runs, and waits until their transactions have ended.
func newSender(ctx context.Context, r *redrive) (*sender, error) {
	for name, t := range r.targets {
		t.maxBytes = min(t.maxBytes, maxBatchBytes)
		r.targets[name] = t
	}
	id := r.group + ".gregor-redrive" // the ACLs of a prefix that covers the group cover this id too
	cl, err := r.Open(kgo.TransactionalID(id), kgo.TransactionTimeout(txnTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(2*maxTxnRecords), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return int32(max(cmp.Or(r.targets[topic].maxBytes, 64<<10), 512)) }))
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, txnTimeout)
	defer cancel()
	if _, _, err := cl.ProducerID(limited); err != nil {
		cl.Close()
		return nil, fmt.Errorf("transactional id %q: %w", id, err)
	}
	return &sender{cl: cl, sent: r.sent}, nil
}

func (s *sender) close() { s.cl.Close() }

// send adds a letter's record to the next transaction. The commit raises counts.Sent.
func (s *sender) send(l *letter, r *kgo.Record, to target, counts *LetterCounts) {
	if len(s.records) == 0 {
		s.since = time.Now()
	}
	s.sent.add(l, r, to)
	s.records, s.counts, s.bytes = append(s.records, detach(r)), append(s.counts, counts), s.bytes+batchSize(r)
}

// detach copies the content of a record, which would otherwise keep a whole response in memory.
func detach(r *kgo.Record) *kgo.Record {
	buf := make([]byte, 0, batchSize(r))
	move := func(b *[]byte) {
		if *b != nil {
			buf = append(buf, *b...)
			*b = buf[len(buf)-len(*b):]
		}
	}
	move(&r.Key)
	move(&r.Value)
	r.Headers = append([]kgo.RecordHeader(nil), r.Headers...)
	for i := range r.Headers {
		move(&r.Headers[i].Value)
	}
	return r
}

// skip records a letter as sent, without a record.
func (s *sender) skip(l *letter) {
	if s != nil {
		s.sent.add(l, nil, target{})
	}
}

func (s *sender) commitIfDue() error {
	if s == nil || len(s.records) == 0 || len(s.records) < maxTxnRecords && s.bytes < maxTxnBytes && time.Since(s.since) < maxTxnWait {
		return nil
	}
	return s.commit()
}

// commit writes the added records in one transaction. A signal does not interrupt it.
func (s *sender) commit() error {
	if s == nil {
		return nil
	}
	if s.failed != nil || len(s.sent.changed) == 0 {
		return s.failed
	}
	switch err := s.transact(); {
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch), errors.Is(err, kerr.InvalidTxnState):
		s.failed = fmt.Errorf("another redrive of this group has started, or a transaction has timed out (%w); repeat the command to send the other letters", err)
	case err != nil:
		s.failed = fmt.Errorf("%w; remove the cause and repeat the command to send the other letters", err)
	default:
		for _, c := range s.counts {
			c.Sent++
		}
	}
	s.records, s.counts, s.bytes = nil, nil, 0
	return s.failed
}

// transact writes to the topic of notes first: a fenced run then fails before it has written a record that a
// read_uncommitted group would get. The receipts are last, because they contain the offsets of the records.
func (s *sender) transact() error {
	ctx, cancel := context.WithTimeout(context.Background(), txnTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { // the client does not give up a record whose outcome is unknown
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			s.cl.Close()
		}
	})()
	if err := s.cl.BeginTransaction(); err != nil {
		return err
	}
	err := s.produce(ctx, []*kgo.Record{s.sent.fence()})
	if err == nil {
		err = s.produce(ctx, s.records)
	}
	if err == nil {
		err = s.produce(ctx, s.sent.takeReceipts())
	}
	if err != nil {
		_ = s.cl.EndTransaction(ctx, kgo.TryAbort) // otherwise the timeout or the next run aborts it
		return err
	}
	if err := s.cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

func (s *sender) produce(ctx context.Context, records []*kgo.Record) error {
	for _, result := range s.cl.ProduceSync(ctx, records...) {
		if result.Err != nil {
			return fmt.Errorf("write to %v: %w", topicPartition{result.Record.Topic, result.Record.Partition}, cmp.Or(ctx.Err(), result.Err))
		}
	}
	return nil
}
