package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// If the record of a job is gone, redrive appends the letter's copy. The queue's state cannot take part in that
// transaction. So the step is stored as failures.Copies before the commit, and takes effect after it. If the run ends in
// between, the next one looks up whether the copies are committed.

// Limits of the copies that wait in memory, so that a transaction is open only for a moment.
const (
	maxTxnRecords = 10_000
	maxTxnBytes   = 8 << 20
	txnTimeout    = time.Minute
)

// maxBatchBytes limits the batches for topics that accept larger ones, because a request has at most 100 MiB.
const maxBatchBytes = 96 << 20

// copier writes copies in transactions. All runs for a group have the same transactional id, so only the latest can commit.
type copier struct {
	cl       *kgo.Client
	maxBytes sync.Map // the int that limits the batches of each topic
}

// openCopier fences earlier runs, and waits until their transactions have ended.
func (r *redrive) openCopier(ctx context.Context) error {
	if r.copier != nil {
		return nil
	}
	c, id := &copier{}, r.group+".gregor-redrive" // the ACLs of a prefix that covers the group cover this id too
	cl, err := r.Open(kgo.TransactionalID(id), kgo.TransactionTimeout(txnTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(2*maxTxnRecords), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ProducerBatchMaxBytesFn(c.batchLimit))
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, txnTimeout)
	defer cancel()
	if _, _, err := cl.ProducerID(limited); err != nil {
		cl.Close()
		return fmt.Errorf("transactional id %q: %w", id, err)
	}
	c.cl, r.copier = cl, c
	return nil
}

func (c *copier) batchLimit(topic string) int32 {
	const leastOfClient = 512
	limit, _ := c.maxBytes.LoadOrStore(topic, defaultMaxMessageBytes)
	return int32(max(limit.(int), leastOfClient))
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

// appendCopies commits the copies of a target's step.
func (r *redrive) appendCopies(ctx context.Context, t *target) error {
	if err := r.openCopier(ctx); err != nil {
		return err
	}
	r.copier.maxBytes.Store(t.topic, r.logsOf[t.topic].maxBytes)
	err := r.copier.transact(ctx, t.step.copies, func(first *kgo.Record) error {
		pending := &failures.Copies{Step: t.step.Step, Offset: ids.Offset(first.Offset), TimestampMs: first.Timestamp.UnixMilli()}
		return r.send(ctx, t, failures.Change{Copies: pending})
	})
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidTxnState) {
		return fmt.Errorf("another redrive of this group has started, or a transaction has timed out (%w)", err)
	}
	return err
}

func (c *copier) transact(ctx context.Context, copies []*kgo.Record, beforeCommit func(first *kgo.Record) error) error {
	ctx, cancel := context.WithTimeout(ctx, txnTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { // the client does not give up a record whose outcome is unknown
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.cl.Close()
		}
	})()
	if err := c.cl.BeginTransaction(); err != nil {
		return err
	}
	err := c.cl.ProduceSync(ctx, copies...).FirstErr()
	if err != nil {
		err = fmt.Errorf("append the copies: %w", cmp.Or(ctx.Err(), err))
	} else {
		err = beforeCommit(copies[0])
	}
	if err != nil {
		_ = c.cl.EndTransaction(ctx, kgo.TryAbort) // otherwise the timeout or the next run aborts it
		return err
	}
	if err := c.cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

// settleCopies finishes the step of an interrupted run. Copies that the log has deleted since count as not committed.
func (r *redrive) settleCopies(ctx context.Context, t *target) error {
	pending := t.failed.Copies
	if !r.DryRun {
		_ = r.openCopier(ctx) // without the fence, the read waits for the transaction's timeout
	}
	got, err := r.logs.fetch(ctx, t.topicPartition, int64(pending.Offset), true)
	if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
		return err
	}
	var change failures.Change
	if slices.ContainsFunc(got.records, func(c *kgo.Record) bool {
		return c.Offset == int64(pending.Offset) && (c.Timestamp.UnixMilli() == pending.TimestampMs || hasLogAppendTime(c))
	}) {
		change.Step = pending.Step
	}
	if err := r.send(ctx, t, change); err != nil {
		return err
	}
	change.Number = t.failed.Redrive
	t.failed, err = t.failed.After(&change, nil, 0)
	return err
}
