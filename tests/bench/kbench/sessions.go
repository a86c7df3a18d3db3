package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// fetchWait is the default of fetch.max.wait.ms.
const fetchWait = 500 * time.Millisecond

// sessions is a mode of kbench: -n consumers each poll the ends of -per-request partitions. A consumer without a
// session asks for one with every fetch.
func sessions(ctx context.Context, o options) error {
	all, err := o.writeToEach(ctx)
	if err != nil {
		return err
	}
	polling, stop := context.WithCancel(ctx)
	defer stop()
	var fetches, rejected atomic.Int64
	ended := make(chan error, 1)
	go func() {
		ended <- together(o.n, func(i int) error {
			time.Sleep(fetchWait * time.Duration(i) / time.Duration(o.n)) // so that the consumers do not move in step
			return pollInSession(polling, all[:o.perRequest], &fetches, &rejected)
		})
	}()
	var n, withoutSession float64
	sleep.For(ctx, o.warm)
	u, err := o.measure(func() error {
		fetches.Store(0)
		rejected.Store(0)
		sleep.For(ctx, o.duration)
		n, withoutSession = float64(fetches.Load()), float64(rejected.Load())
		return ctx.Err()
	})
	stop()
	if err = errors.Join(err, <-ended); err != nil {
		return err
	}
	fmt.Printf("fetches_s=%.0f rejected_pct=%.0f fetch_us=%.1f\n", n/u.took.Seconds(), 100*withoutSession/n, u.cpu/n*1e6)
	return nil
}

// pollInSession fetches after the only record of each partition until ctx ends, and then closes its session.
func pollInSession(ctx context.Context, from []led, fetches, rejected *atomic.Int64) error {
	w, err := dialWire(from[0].addr, "kbench")
	if err != nil {
		return err
	}
	defer w.conn.Close()
	full := []kmsg.FetchRequestTopic{{Topic: from[0].topic}}
	for _, l := range from {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = l.partition, 1, 1<<20
		full[0].Partitions = append(full[0].Partitions, p)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 12, int32(fetchWait.Milliseconds()), 1, fetchBytes
	req.SessionEpoch, req.Topics = 0, full
	for ctx.Err() == nil {
		r, err := w.do(req)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.FetchResponse)
		fetches.Add(1)
		switch err := kerr.ErrorForCode(resp.ErrorCode); {
		case err != nil && err != kerr.FetchSessionIDNotFound:
			return err
		case err != nil || resp.SessionID == 0:
			rejected.Add(1)
			req.SessionID, req.SessionEpoch, req.Topics = 0, 0, full
		default:
			req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, req.SessionEpoch+1, nil
		}
	}
	req.SessionEpoch, req.MaxWaitMillis, req.Topics = -1, 0, nil
	_, err = w.do(req)
	return err
}
