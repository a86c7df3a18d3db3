// Package parts has what the pages of both brokers and topics show: throughput, sizes and configurations.
package parts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	throughputPeriod = time.Hour
	// maxLookups limits the lookups by time for one chart, beside two for each partition. A busy cluster gets fewer points.
	maxLookups      = 6000
	fewestIntervals = 4
	mostIntervals   = 60
	parallelLookups = 4
)

// Throughput returns a chart of the records that were written to topics in the last hour; nil means all but internal ones.
// It looks up offsets by time, so nothing has to be sampled while nobody looks, and it works with any cluster.
func Throughput(r *web.Request, topics []string) templ.Component {
	now := time.Now()
	counts, err := countRecords(r.Context(), r.Client, topics, now.Add(-throughputPeriod))
	var total int64
	var points []web.Point
	for i, n := range counts {
		interval := throughputPeriod / time.Duration(len(counts))
		if i == 0 {
			points = append(points, web.Point{At: now.Add(-throughputPeriod), Value: float64(n) / interval.Seconds()})
		}
		points = append(points, web.Point{At: now.Add(-interval * time.Duration(len(counts)-1-i)), Value: float64(n) / interval.Seconds()})
		total += n
	}
	return throughput(r, points, total, web.Explained(r, "topic describe", err))
}

// countRecords returns the number of records in equal intervals of throughputPeriod. It leaves out the partitions of its error.
func countRecords(ctx context.Context, cl *kgo.Client, names []string, since time.Time) ([]int64, error) {
	topics, err := offsets.Describe(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	var partitions []ids.TopicPartition
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if names != nil || !topics[name].IsInternal {
			partitions = append(partitions, topics.Partitions(name)...)
		}
	}
	first := topics.List(ctx, cl, partitions, since.UnixMilli())
	partitions = slices.DeleteFunc(partitions, func(tp ids.TopicPartition) bool { return first[tp] == offsets.Found{Offset: -1} })
	intervals := min(max(maxLookups/max(len(partitions), 1), fewestIntervals), mostIntervals)
	marks := make([]map[ids.TopicPartition]offsets.Found, intervals+1)
	marks[0] = first
	var asking errgroup.Group
	asking.SetLimit(parallelLookups)
	for i := 1; i < intervals; i++ {
		at := since.Add(throughputPeriod * time.Duration(i) / time.Duration(intervals))
		asking.Go(func() error { marks[i] = topics.List(ctx, cl, partitions, at.UnixMilli()); return nil })
	}
	_ = asking.Wait()                                                // the errors are those of the partitions
	marks[intervals] = topics.List(ctx, cl, partitions, offsets.End) // last, so that no offset is after the end
	counts := make([]int64, intervals)
	var errs []error
	for _, tp := range partitions {
		errs = append(errs, offsets.Failed(tp, addCounts(counts, marks, tp)))
	}
	if err := errors.Join(errs...); err != nil {
		return counts, fmt.Errorf("the chart lacks %w", err)
	}
	return counts, nil
}

func addCounts(counts []int64, marks []map[ids.TopicPartition]offsets.Found, tp ids.TopicPartition) (err error) {
	for _, mark := range marks {
		err = cmp.Or(err, mark[tp].Err)
	}
	for i, next := len(counts)-1, marks[len(counts)][tp].Offset; i >= 0 && err == nil; i-- {
		if at := marks[i][tp].Offset; at >= 0 && at < next {
			counts[i], next = counts[i]+next-at, at
		}
	}
	return err
}
