package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (o options) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(o.addr, ",")...)}, opts...)...)
}

func (o options) producer(linger time.Duration) (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.DefaultProduceTopic(o.topic), kgo.ProducerBatchCompression(clients.Kgo[o.codec]), kgo.ProducerLinger(linger),
		kgo.ProducerBatchMaxBytes(int32(o.batch) - 512), kgo.MaxBufferedRecords(100_000)}
	switch o.acks {
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		opts = append(opts, kgo.RequiredAcks(kgo.AllISRAcks()))
		if o.transactions {
			opts = append(opts, kgo.TransactionalID(fmt.Sprint(o.topic, "-", rand.Uint64())))
		}
		if !o.idempotent {
			opts = append(opts, kgo.DisableIdempotentWrite())
		}
	}
	return o.client(opts...)
}

func create(ctx context.Context, o options) error {
	cl, err := o.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	configs := map[string]*string{}
	if key, value, ok := strings.Cut(o.config, "="); ok {
		configs[key] = &value
	}
	start := time.Now()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, int32(o.partitions), int16(o.rf), configs, o.topic); err != nil {
		return err
	}
	fmt.Printf("mode=create ms=%.1f\n", ms(time.Since(start)))
	return nil
}

// values returns payloads of random words that repeat, so that they can be compressed.
// The seed is fixed, so every server gets the same bytes.
func values(size int) [][]byte {
	r := rand.New(rand.NewPCG(1, 1))
	words := make([][]byte, 512)
	for i := range words {
		words[i] = make([]byte, 3+r.IntN(10))
		for j := range words[i] {
			words[i][j] = byte('a' + r.IntN(26))
		}
	}
	vs := make([][]byte, 256)
	for i := range vs {
		v := make([]byte, 0, size+16)
		for len(v) < size {
			v = append(append(v, words[r.IntN(len(words))]...), ' ')
		}
		vs[i] = v[:size]
	}
	return vs
}

func produce(ctx context.Context, o options) error {
	vs, per := values(o.size), o.bytes/int64(o.size)/int64(o.clients)
	u, err := o.measure(func() error { return together(o.clients, func(int) error { return o.produce(ctx, vs, per) }) })
	if err == nil {
		report("produce", o, per*int64(o.clients), u.took, u.cpu)
	}
	return err
}

// produce writes n records with one client.
func (o options) produce(ctx context.Context, vs [][]byte, n int64) error {
	cl, err := o.producer(o.linger)
	if err != nil {
		return err
	}
	defer cl.Close()
	var failed atomic.Int64
	commit := o.transactional(ctx, cl)
	for k := range n {
		if err := commit(k, false); err != nil {
			return err
		}
		cl.Produce(ctx, &kgo.Record{Value: vs[k&255]}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Add(1)
			}
		})
	}
	if err := errors.Join(cl.Flush(ctx), commit(n, true)); err != nil {
		return err
	}
	if n := failed.Load(); n > 0 {
		return fmt.Errorf("%d records failed", n)
	}
	return nil
}

func consume(ctx context.Context, o options) error {
	want, got := o.bytes/int64(o.size), int64(0)
	cl, err := o.client(kgo.ConsumeTopics(o.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxBytes(50<<20), kgo.FetchMaxPartitionBytes(int32(o.partitionBytes)), kgo.FetchMinBytes(int32(o.minBytes)))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	u, err := o.measure(func() error {
		for got < want {
			fs := cl.PollFetches(ctx)
			if err := fs.Err(); err != nil {
				return fmt.Errorf("after %d of %d records: %w", got, want, err)
			}
			got += int64(fs.NumRecords())
		}
		return nil
	})
	if err == nil {
		report("consume", o, got, u.took, u.cpu)
	}
	return err
}

func report(mode string, o options, records int64, took time.Duration, used float64) {
	gib := float64(records) * float64(o.size) / (1 << 30)
	fmt.Printf("mode=%s compression=%s acks=%s size=%d gib=%.3f s=%.3f MBps=%.1f krec_s=%.1f cpu_s=%.2f cpu_s_per_gib=%.3f rss_mib=%.1f\n",
		mode, o.codec, o.acks, o.size, gib, took.Seconds(), gib*1073.741824/took.Seconds(), float64(records)/took.Seconds()/1e3, used, used/gib, rss(o.pid))
}

func ms(d time.Duration) float64 { return d.Seconds() * 1e3 }
