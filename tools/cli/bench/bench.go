// Package bench implements gregor bench, which measures how fast clients can write and read records.
package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// Result has the measurements for writing or for reading. Its JSON names must not change, because
// scripts use them.
type Result struct {
	Operation string  `json:"operation"` // produce or consume
	Records   int     `json:"records"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"recordsPerSecond"`
	MegaBytes float64 `json:"megabytesPerSecond"`
	// P50, P99 and Max are the latencies until a record was acknowledged, in ms. They are 0 for consume.
	P50 float64 `json:"p50Ms"`
	P99 float64 `json:"p99Ms"`
	Max float64 `json:"maxMs"`
}

func newResult(operation string, records, size int, took time.Duration) Result {
	s := took.Seconds()
	return Result{Operation: operation, Records: records, Seconds: s, PerSecond: float64(records) / s, MegaBytes: float64(records*size) / s / 1e6}
}

// latencies has the latency of each record. A mutex guards the fields, because callbacks of the client
// write them on another goroutine.
type latencies struct {
	mu    sync.Mutex
	times []time.Duration
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = append(l.times, d)
}

// measureProduce writes records of random bytes, at most perSecond records per second (0 = as many as
// possible).
func measureProduce(ctx context.Context, cl *kgo.Client, topic string, records, size, perSecond int, bar *command.Progress) (Result, error) {
	value := make([]byte, size)
	_, _ = rand.Read(value) // never fails
	l := latencies{times: make([]time.Duration, 0, records)}
	began := time.Now()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for i := 0; i < records && ctx.Err() == nil; i++ {
		if perSecond > 0 {
			if err := sleepUntil(ctx, began.Add(time.Duration(i)*time.Second/time.Duration(perSecond))); err != nil {
				break
			}
		}
		sent := time.Now()
		cl.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if l.add(time.Since(sent)); err != nil {
				stop(err)
			}
			bar.Add(1)
		})
	}
	if err := cl.Flush(ctx); err != nil || ctx.Err() != nil {
		return Result{}, fmt.Errorf("write records: %w", cmp.Or(context.Cause(ctx), err))
	}
	r := newResult("produce", records, size, time.Since(began))
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.times)
	ms := func(part float64) float64 {
		return float64(l.times[int(part*float64(len(l.times)-1))].Microseconds()) / 1000
	}
	r.P50, r.P99, r.Max = ms(0.5), ms(0.99), ms(1)
	return r, nil
}

func sleepUntil(ctx context.Context, t time.Time) error {
	wait := time.Until(t)
	if wait <= 0 {
		return ctx.Err()
	}
	if !sleep.For(ctx, wait) {
		return ctx.Err()
	}
	return nil
}

// readTimeout limits the wait for the next records, which may be lost with acks=0 or acks=1.
const readTimeout = 30 * time.Second

// measureConsume reads records from the start of the client's topic.
func measureConsume(ctx context.Context, cl *kgo.Client, records int, bar *command.Progress) (Result, error) {
	began, n, bytes := time.Now(), 0, 0
	for n < records {
		limited, cancel := context.WithTimeout(ctx, readTimeout)
		fetches := cl.PollFetches(limited)
		if cancel(); fetches.Err() != nil {
			return Result{}, fmt.Errorf("only %d of %d records were read: %w", n, records, cmp.Or(context.Cause(ctx), fetches.Err()))
		}
		fetches.EachRecord(func(r *kgo.Record) { n, bytes = n+1, bytes+len(r.Value) })
		bar.Add(int64(fetches.NumRecords()))
	}
	return newResult("consume", n, bytes/n, time.Since(began)), nil
}
