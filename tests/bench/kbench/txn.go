package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordsPerTransaction is the number of records in each transaction of the mode txn.
const recordsPerTransaction = 10

// transactions is a mode of kbench: for the time -d it commits one transaction after another. The
// first fifth of the time is not counted.
func transactions(ctx context.Context, o options) error {
	// Apache Kafka answers EndTxn before it has written the markers, so the next transaction may get
	// CONCURRENT_TRANSACTIONS. By default franz-go then waits up to 5 s for new metadata, which is not the server's time.
	cl, err := o.client(kgo.DefaultProduceTopic(o.topic), kgo.TransactionalID(o.topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ConcurrentTransactionsBackoff(time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
	if err != nil {
		return err
	}
	defer cl.Close()
	vs := values(o.size)
	if err := transaction(ctx, cl, vs); err != nil { // the first one may wait until the coordinator's topic exists
		return err
	}
	var all latencies
	start := time.Now()
	warm, end := start.Add(o.duration/5), start.Add(o.duration)
	var used float64
	var began time.Time
	for at := start; at.Before(end); at = time.Now() {
		if began.IsZero() && at.After(warm) {
			began, used = at, cpu(o.pid)
		}
		if err := transaction(ctx, cl, vs); err != nil {
			return err
		}
		if !began.IsZero() {
			all.add(time.Since(at))
		}
	}
	took, cost := time.Since(began).Seconds(), cpu(o.pid)-used
	n, q := all.quantiles()
	fmt.Printf("mode=txn n=%d rate=%.0f p50_ms=%.3f p99_ms=%.3f cpu_us=%.1f rss_mib=%.1f\n", n, float64(n)/took, q[0], q[1], cost/float64(n)*1e6, rss(o.pid))
	return nil
}

func transaction(ctx context.Context, cl *kgo.Client, values [][]byte) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	records := make([]*kgo.Record, recordsPerTransaction)
	for i := range records {
		records[i] = &kgo.Record{Value: values[i]}
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return cl.EndTransaction(ctx, kgo.TryCommit)
}

// perTransaction is the size of a transaction's payload in bytes, if produce runs with -transactional.
const perTransaction = 64 << 20

// transactional returns a function that commits a transaction after each perTransaction bytes. A
// producer calls this function before each record. After the last record, the producer calls it again
// with last=true.
func (o options) transactional(ctx context.Context, cl *kgo.Client) func(k int64, last bool) error {
	if !o.transactions {
		return func(int64, bool) error { return nil }
	}
	each := int64(perTransaction / o.size)
	return func(k int64, last bool) error {
		if k%each != 0 && !last {
			return nil
		}
		if k > 0 {
			if err := cl.Flush(ctx); err != nil {
				return err
			}
			if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil || last {
				return err
			}
		}
		return cl.BeginTransaction()
	}
}
