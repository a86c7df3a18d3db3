// Package parts has what several subjects share: throughput, sizes, configurations and batches.
package parts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/a-h/templ"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	throughputPeriod = time.Hour
	// maxLookups limits the lookups by time for one chart, beside three for each partition. A busy cluster gets fewer points.
	maxLookups      = 6000
	fewestIntervals = 4
	mostIntervals   = 60
	parallelLookups = 4
)

// Throughput returns a chart of the records that were written to topics in the last hour; nil means all but internal ones.
// It looks up offsets by time, so nothing has to be sampled while nobody looks, and it works with any cluster.
func Throughput(r *web.Request, topics []string) templ.Component {
	now := time.Now()
	c := &chart{since: now.Add(-throughputPeriod)}
	err := c.count(r, topics)
	counts, total := c.counts, 0.0
	var points []web.Point
	for i, n := range counts {
		interval := throughputPeriod / time.Duration(len(counts))
		if i == 0 {
			points = append(points, web.Point{At: now.Add(-throughputPeriod), Value: n / interval.Seconds()})
		}
		points = append(points, web.Point{At: now.Add(-interval * time.Duration(len(counts)-1-i)), Value: n / interval.Seconds()})
		total += n
	}
	return throughput(r, points, int64(math.Round(total)), c.unchecked, web.Explained(r, "topic describe", err))
}

// count fills the chart. It leaves out the partitions of its error.
func (c *chart) count(r *web.Request, names []string) error {
	ctx, cl, since := r.Context(), r.Client, c.since
	topics, err := admin.DescribeTopics(ctx, cl, names)
	if err != nil {
		return err
	}
	var partitions []ids.TopicPartition
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if names != nil || !topics[name].IsInternal {
			partitions = append(partitions, topics.Partitions(name)...)
		}
	}
	first := topics.ListOffsets(ctx, cl, partitions, since.UnixMilli())
	var errs []error
	leaveOut := func(tp ids.TopicPartition, err error) {
		if err != nil {
			errs = append(errs, admin.PartitionError(tp, fmt.Errorf("not in the chart: %w", err)))
		}
	}
	partitions = slices.DeleteFunc(partitions, func(tp ids.TopicPartition) bool {
		leaveOut(tp, first[tp].Err)
		return first[tp].Offset < 0
	})
	intervals := min(max(maxLookups/max(len(partitions), 1), fewestIntervals), mostIntervals)
	marks := make([]map[ids.TopicPartition]admin.Offset, intervals+1)
	marks[0] = first
	var asking errgroup.Group
	asking.SetLimit(parallelLookups)
	for i := 1; i < intervals; i++ {
		at := since.Add(throughputPeriod * time.Duration(i) / time.Duration(intervals))
		asking.Go(func() error { marks[i] = topics.ListOffsets(ctx, cl, partitions, at.UnixMilli()); return nil })
	}
	future := topics.ListOffsets(ctx, cl, partitions, since.Add(throughputPeriod+time.Minute).UnixMilli())
	_ = asking.Wait()                                                        // the errors are those of the partitions
	marks[intervals] = topics.ListOffsets(ctx, cl, partitions, admin.LogEnd) // last, so that no offset is after the end
	c.counts = make([]float64, intervals)
	for _, tp := range partitions {
		leaveOut(tp, c.add(marks, tp, future[tp].Offset >= 0))
	}
	c.correct(r, topics)
	return errors.Join(errs...)
}

// add counts a partition. If it has a timestamp in the future, all its marks may be too early.
func (c *chart) add(marks []map[ids.TopicPartition]admin.Offset, tp ids.TopicPartition, hasFuture bool) (err error) {
	for _, mark := range marks {
		err = cmp.Or(err, mark[tp].Err)
	}
	last := len(c.counts) - 1
	for i, next := last, marks[last+1][tp].Offset; i >= 0 && err == nil; i-- {
		one := run{TopicPartition: tp, from: marks[i][tp].Offset, to: next, interval: i}
		if one.from < 0 || one.from >= next {
			continue
		}
		for one.pause < i && marks[i-one.pause-1][tp].Offset == one.from {
			one.pause++
		}
		if hasFuture && i == last {
			one.pause = last
		}
		if c.counts[i], next = c.counts[i]+float64(next-one.from), one.from; one.pause > 0 && one.to-one.from > 1 {
			c.doubtful = append(c.doubtful, one)
		}
	}
	return err
}
