package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// membersPerGroup is the size of each consumer group of the mode batches.
const membersPerGroup = 3

// batchLoad is the state of the mode batches.
type batchLoad struct {
	options
	values         [][]byte
	counting       atomic.Bool
	sent           atomic.Int64 // records of the measured part
	batches, bytes atomic.Int64 // the same, as sent after compression
	acks, arrivals latencies    // of batches
}

// batches is a mode of kbench: -clients franz-go producers write -rate requests/s in total, or as many as they can if it is 0. A request has
// -per-request batches for random partitions, each of -least-batch to -batch bytes before compression. -n consumer groups read all records.
func batches(ctx context.Context, o options) error {
	l, rnd := &batchLoad{options: o}, rand.New(rand.NewPCG(1, 4))
	for range 4096 {
		l.values = append(l.values, jsonValue(rnd, o.size))
	}
	access, err := o.access()
	if err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	// A group that joins a cold server after the warm-up would miss measured batches if it began at the end.
	from := kgo.NewOffset().AfterMilli(time.Now().UnixMilli())
	for i := range o.n * membersPerGroup {
		cl, err := o.client(append(access, kgo.ConsumerGroup(fmt.Sprint(o.group, "-", i%o.n)), kgo.ConsumeTopics(o.topic), kgo.ConsumeResetOffset(from))...)
		if err != nil {
			return err
		}
		defer cl.Close()
		go read(reading, cl, &l.arrivals)
	}
	producers := make([]*kgo.Client, o.clients)
	for i := range producers {
		producers[i], err = o.client(append(access, kgo.DefaultProduceTopic(o.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
			kgo.ProducerBatchCompression(clients.Kgo[o.codec]), kgo.WithHooks(l))...)
		if err != nil {
			return err
		}
		defer producers[i].Close()
	}
	write := func(d time.Duration) error {
		return together(o.clients, func(i int) error { return l.produce(ctx, producers[i], d) })
	}
	if err := write(o.warm); err != nil {
		return err
	}
	l.counting.Store(true)
	u, err := o.measure(func() error { return write(o.duration) })
	if err != nil {
		return err
	}
	return l.finish(ctx, u)
}

// access returns the options for -ca and -login.
func (o options) access() (opts []kgo.Opt, err error) {
	if user, password, ok := strings.Cut(o.login, ":"); ok {
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	if o.ca == "" {
		return opts, nil
	}
	text, err := os.ReadFile(o.ca)
	roots := x509.NewCertPool()
	if err == nil && !roots.AppendCertsFromPEM(text) {
		err = fmt.Errorf("%s has no certificate", o.ca)
	}
	return append(opts, kgo.DialTLSConfig(&tls.Config{RootCAs: roots})), err
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (l *batchLoad) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	if l.counting.Load() {
		l.batches.Add(1)
		l.bytes.Add(int64(m.CompressedBytes))
	}
}

// produce sends each request at a random time of its interval. A latency counts from that time, so it includes the wait for a late previous request.
func (l *batchLoad) produce(ctx context.Context, cl *kgo.Client, d time.Duration) error {
	var every time.Duration
	if l.rate > 0 {
		every = time.Second * time.Duration(l.clients) / time.Duration(l.rate)
	}
	for next, end := time.Now(), time.Now().Add(d); next.Before(end) && time.Now().Before(end); next = next.Add(every) {
		due := time.Now()
		if every > 0 {
			if due = next.Add(rand.N(every)); time.Until(due) > 0 {
				time.Sleep(time.Until(due))
				due = time.Now() // Sleep takes longer than asked
			}
		}
		if err := l.send(ctx, cl, due); err != nil {
			return err
		}
	}
	return nil
}

// send writes one request's batches. If they are measured, the first record of each has the time as its key.
func (l *batchLoad) send(ctx context.Context, cl *kgo.Client, due time.Time) error {
	counts, first := l.counting.Load(), rand.IntN(l.partitions)
	var result kgo.FirstErrPromise
	for i := range l.perRequest {
		records := make([]kgo.Record, (l.leastBatch+rand.IntN(l.batch-l.leastBatch+1))/l.size)
		for j := range records {
			r := &records[j]
			r.Partition, r.Value = int32((first+i)%l.partitions), l.values[rand.IntN(len(l.values))]
			if counts && j == 0 && l.n > 0 {
				r.Key = binary.BigEndian.AppendUint64(nil, uint64(due.UnixNano()))
			}
			cl.Produce(ctx, r, result.Promise())
		}
		if counts {
			l.sent.Add(int64(len(records)))
		}
	}
	err := errors.Join(cl.Flush(ctx), result.Err())
	if counts {
		l.acks.add(time.Since(due))
	}
	return err
}

// finish waits until each group has read the measured batches, and prints the figures.
func (l *batchLoad) finish(ctx context.Context, u usage) error {
	requests, acks := l.acks.quantiles()
	want := requests * l.perRequest * l.n
	arrived, arrivals := l.arrivals.quantiles()
	for end := time.Now().Add(time.Minute); arrived < want; arrived, arrivals = l.arrivals.quantiles() {
		if time.Sleep(50 * time.Millisecond); ctx.Err() != nil || time.Now().After(end) {
			return fmt.Errorf("the groups have read %d of %d batches", arrived, want)
		}
	}
	fmt.Printf("rate=%.1f batch_bytes=%d cpu_pct=%.2f ack_p50_ms=%.3f ack_p99_ms=%.3f e2e_p99_ms=%.3f ", float64(requests)/u.took.Seconds(),
		l.bytes.Load()/max(l.batches.Load(), 1), 100*u.cpu/u.took.Seconds(), acks[0], acks[1], arrivals[1])
	report("batches", l.options, l.sent.Load(), u.took, u.cpu)
	return nil
}
