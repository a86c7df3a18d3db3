package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// smallMemoryBytes is about half of oldBytes, so the old records replace the whole page cache more than once.
	smallMemoryBytes         = 128 << 20
	consumerLag, laggingTick = 5 * time.Second, 100 * time.Millisecond
)

// consumeBeyondMemory shows whether reading old records pushes live records out of the leader's page cache.
func consumeBeyondMemory(r *oldRound) error {
	if err := r.writeOld(10 * smallMemoryBytes); err != nil {
		return err
	}
	topics, err := kadm.NewClient(r.cl).ListTopics(r.ctx, r.live.topic)
	if err != nil {
		return err
	}
	files, _ := r.leader.segments(r.live.topic)
	segment, err := os.Open(files[0])
	if err != nil {
		return err
	}
	defer segment.Close()
	c := &laggingConsumer{round: r, topicID: topics[r.live.topic].ID, segment: segment}
	ctx, stop := context.WithCancel(r.ctx)
	stopped := make(chan error, 1)
	go func() { stopped <- c.run(ctx) }()
	time.Sleep(consumerLag - 2*oldMargin) // measureMove waits for the rest
	err = r.measureMove(r.runConsumer)
	stop()
	err = errors.Join(err, <-stopped)
	r.out["newest_uncached_pct"] = 100 * c.newestUncached / c.fetches
	r.out["lagging_uncached_pct"] = 100 * c.laggingUncached / c.fetches
	r.out["lagging_max_ms"] = milliseconds(c.slowest)
	return err
}

// laggingConsumer fetches batches of the first live partition when they are consumerLag old. Before each fetch it asks the
// kernel whether this batch and the newest one are cached. A client library would fetch ahead, and not lag.
type laggingConsumer struct {
	round   *oldRound
	topicID [16]byte
	segment *os.File

	fetches, newestUncached, laggingUncached float64
	slowest                                  time.Duration
}

// logEnd is the last offset of a log, and the position of its last byte.
type logEnd struct{ offset, position int64 }

func (c *laggingConsumer) run(ctx context.Context) error {
	var ends []logEnd
	for tick := time.Tick(laggingTick); ctx.Err() == nil; <-tick {
		info, err := c.segment.Stat()
		if err != nil {
			return err
		}
		newest := logEnd{c.round.live.newestOffset.Load(), info.Size() - 1}
		ends = append(ends, newest)
		// The kernel cannot evict dirty pages. It writes those of a busy broker soon, but those of this load only after 30 s.
		if aSecondAgo := len(ends) - int(time.Second/laggingTick); aSecondAgo >= 0 {
			err = startWriteback(c.segment, ends[aSecondAgo].position)
		}
		if due := len(ends) - 1 - int(consumerLag/laggingTick); due >= 0 {
			err = errors.Join(err, c.countUncached(newest, &c.newestUncached), c.countUncached(ends[due], &c.laggingUncached), c.fetch(ends[due].offset))
		}
		if err != nil {
			return fmt.Errorf("the lagging consumer: %w", err)
		}
	}
	return nil
}

func (c *laggingConsumer) countUncached(end logEnd, count *float64) error {
	cached, err := isCached(c.segment, end.position)
	if !cached {
		*count++
	}
	return err
}

// fetch reads one batch. It repeats the request after an empty response.
func (c *laggingConsumer) fetch(offset int64) error {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1
	req.MinBytes, req.MaxWaitMillis = 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: c.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	began := time.Now()
	err := poll(c.round.ctx, "a batch", func() (bool, error) {
		resp, err := req.RequestWith(c.round.ctx, c.round.cl.Broker(1))
		if err != nil {
			return false, err
		}
		if len(resp.Topics) == 0 {
			return false, kerr.ErrorForCode(resp.ErrorCode)
		}
		got := resp.Topics[0].Partitions[0]
		return len(got.RecordBatches) > 0, kerr.ErrorForCode(got.ErrorCode)
	})
	c.fetches++
	c.slowest = max(c.slowest, time.Since(began))
	return err
}
