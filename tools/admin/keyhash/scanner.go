package keyhash

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

const (
	sampleBytes, scanBytes = 16 << 10, 1 << 20
	parallelFetches        = 16
	// scanWait is the time for which a partition may fail.
	scanWait = 10 * time.Second
	// fetchWait is for records that a broker must load first.
	fetchWait = 500 * time.Millisecond
)

// offsetRange is a part of a partition, of which at most maxRecords are read.
type offsetRange struct {
	partition  int32
	from, to   int64
	maxRecords int
}

// scanner reads the committed records of one topic.
type scanner struct {
	leaders    admin.Leaders
	topics     admin.Topics
	partitions int32
}

func newScanner(ctx context.Context, cl *kgo.Client, topic string) (*scanner, error) {
	found, err := admin.DescribeTopics(ctx, cl, []string{topic})
	if err = cmp.Or(err, found.Err(topic)); err != nil {
		return nil, err
	}
	s := &scanner{leaders: admin.Leaders{Client: cl, Topic: topic}, topics: found, partitions: int32(len(found[topic].Partitions))}
	s.leaders.Learn(*found[topic])
	return s, nil
}

func (s *scanner) logsWithRecords(ctx context.Context) (logs []offsetRange, _ error) {
	all := s.topics.Partitions(s.leaders.Topic)
	listed := admin.Position{}.Resolve(ctx, s.leaders.Client, s.topics, all)
	for _, tp := range all {
		r := listed[tp]
		if r.Err != nil {
			r.Start, r.End, r.Err = s.leaders.Range(ctx, tp.Partition, scanWait)
		}
		if r.Err != nil {
			return nil, fmt.Errorf("partition %d: %w", tp.Partition, r.Err)
		}
		if r.Start < r.End {
			logs = append(logs, offsetRange{tp.Partition, r.Start, r.End, math.MaxInt})
		}
	}
	return logs, nil
}

// scan calls visit for one record at a time, in the order of each range. A range ends early at an open transaction.
func (s *scanner) scan(ctx context.Context, ranges []offsetRange, fetchBytes int32, visit func(*record.Record) error) error {
	var visiting sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelFetches)
	for _, part := range ranges {
		group.Go(func() error {
			var records record.Reader
			for part.from < part.to && part.maxRecords > 0 {
				fetched, err := s.fetch(ctx, &part, fetchBytes)
				visiting.Lock()
				for records.Reset(fetched); err == nil && part.maxRecords > 0 && records.Next(); part.maxRecords-- {
					err = visit(&records.Record)
				}
				visiting.Unlock()
				if err = cmp.Or(err, records.Err()); err != nil {
					return fmt.Errorf("partition %d: %w", part.partition, err)
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// fetch moves the start of the range past the returned records.
func (s *scanner) fetch(ctx context.Context, part *offsetRange, fetchBytes int32) (fetched record.Fetched, err error) {
	err = s.leaders.Do(ctx, part.partition, scanWait, func(leader *kgo.Broker, at logread.Position) (err error) {
		at.Offset, at.MaxBytes = part.from, fetchBytes
		answers, _ := logread.Reader{Send: admin.FetchSender(leader), Committed: true, MaxBytes: fetchBytes, Wait: fetchWait}.Fetch(ctx, at)
		if fetched, err = record.Take(&answers[0], true, false); err != nil {
			return err
		}
		if stable := answers[0].LastStableOffset; stable >= 0 {
			part.to = min(part.to, stable)
		}
		if fetched.To == part.from && part.from < part.to {
			return logread.ErrNoRecords
		}
		fetched.To = min(fetched.To, part.to)
		part.from = fetched.To
		return nil
	})
	return fetched, err
}
