package keyhash

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

const (
	fetchBytes      = 16 << 10
	parallelFetches = 16
	// scanWait is the time for which a partition may fail. It outlasts the election after a broker has frozen.
	scanWait = 30 * time.Second
	// fetchWait is for records that a broker must load first.
	fetchWait = 500 * time.Millisecond
)

// offsetRange is a part of a partition, of which at most maxRecords are read.
type offsetRange struct {
	partition  int32
	from, to   int64
	maxRecords int
	isHeld     bool // the rest follows the start of an open transaction
}

// scanner reads the records of one topic, except for those that are known to be aborted.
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

func (s *scanner) logsWithRecords(ctx context.Context, all []ids.TopicPartition) (logs []offsetRange, _ error) {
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
			logs = append(logs, offsetRange{partition: tp.Partition, from: r.Start, to: r.End})
		}
	}
	return logs, nil
}

// scan calls visit for one record at a time, in the order of each range. It moves the ranges past what it has read.
func (s *scanner) scan(ctx context.Context, ranges []offsetRange, visit func(*record.Record)) error {
	var visiting sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelFetches)
	for i := range ranges {
		part := &ranges[i]
		group.Go(func() error {
			var records record.Reader
			for part.from < part.to && part.maxRecords > 0 {
				fetched, err := s.fetch(ctx, part)
				visiting.Lock()
				for records.Reset(fetched); err == nil && part.maxRecords > 0 && records.Next(); part.maxRecords-- {
					visit(&records.Record)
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
func (s *scanner) fetch(ctx context.Context, part *offsetRange) (fetched record.Fetched, err error) {
	err = s.leaders.Do(ctx, part.partition, scanWait, func(leader *kgo.Broker, at logread.Position) (err error) {
		at.Offset, at.MaxBytes = part.from, fetchBytes
		committed := !part.isHeld
		answers, _ := logread.Reader{Send: admin.FetchSender(leader), Committed: committed, MaxBytes: fetchBytes, Wait: fetchWait}.Fetch(ctx, at)
		if fetched, err = record.Take(&answers[0], committed, false); err != nil {
			return err
		}
		stable := answers[0].LastStableOffset
		if committed && 0 <= stable && stable <= fetched.To && stable < answers[0].HighWatermark {
			part.isHeld = true
		} else if fetched.To == part.from {
			return logread.ErrNoRecords
		}
		fetched.To = min(fetched.To, part.to)
		part.from = fetched.To
		return nil
	})
	return fetched, err
}
