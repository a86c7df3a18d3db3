package parts

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// A lookup by time finds the first record that is at least as new. One record from a fast clock therefore answers all
// lookups up to its timestamp, and the chart would show a pause and then a peak. Only the records tell that from a real pause.
const (
	// maxSamples is the number of places at which a run is read, with sampleBytes or one batch at each.
	maxSamples  = 60
	sampleBytes = 16 << 10
	// maxBatchBytes limits a batch without its compression.
	maxBatchBytes = 4 << 20
	// allSampleBytes limits the reads for one chart.
	allSampleBytes = 16 << 20
	// After maxRealPauses runs in a row that follow a real pause, the smaller ones are not read.
	maxRealPauses = 4
)

// run is the offsets [from, to) of a partition, which the lookups put into one interval of the chart.
type run struct {
	ids.TopicPartition
	from, to int64
	interval int
	pause    int // the number of intervals before it to which its records may belong
}

// chart has the number of records in equal intervals of throughputPeriod.
type chart struct {
	counts   []float64
	since    time.Time
	doubtful []run
	// unchecked is true if a pause may come from a fast clock.
	unchecked bool
}

// position returns a timestamp in intervals since the start of the chart.
func (c *chart) position(ms int64) float64 {
	return (float64(ms) - float64(c.since.UnixMilli())) / float64(throughputPeriod.Milliseconds()) * float64(len(c.counts))
}

// sampler reads the runs of one chart.
type sampler struct {
	*chart
	r      *web.Request
	topics admin.Topics
	bytes  int
}

// correct counts the doubtful runs again by their records, beginning with those that change the chart most.
func (c *chart) correct(r *web.Request, topics admin.Topics) {
	r, cancel := r.WithTimeout(r.Monitor.Limit)
	defer cancel()
	slices.SortFunc(c.doubtful, func(a, b run) int { return cmp.Compare((b.to-b.from)*int64(b.pause), (a.to-a.from)*int64(a.pause)) })
	s := sampler{chart: c, r: r, topics: topics}
	for i, real := 0, 0; i < len(c.doubtful) && real < maxRealPauses; i++ {
		one := c.doubtful[i]
		counts, ok := s.recount(one)
		c.unchecked = c.unchecked || !ok
		if real++; counts != nil {
			real, c.counts[one.interval] = 0, c.counts[one.interval]-float64(one.to-one.from)
		}
		for j, n := range counts {
			c.counts[j] += n
		}
	}
}

// recount returns the records of a run by interval, or nil if the lookups were right or it cannot be read.
func (s *sampler) recount(one run) (counts []float64, ok bool) {
	if !s.r.May(kmsg.ACLOperationRead, one.Topic) {
		return nil, false
	}
	counts, end := make([]float64, len(s.counts)), float64(len(s.counts))
	counted, last, disorderly := one.from, math.NaN(), false
	for n, at := 0, one.from; at < one.to; n++ {
		before := s.bytes
		next, ok := s.read(one, at, func(offset int64, position float64) {
			if position > end { // it is counted with its neighbours
				return
			}
			if disorderly = disorderly || position < float64(one.interval-1); math.IsNaN(last) {
				last = position
			}
			spread(counts, last, position, offset-counted)
			spread(counts, position, position, 1)
			counted, last = offset+1, position
		})
		if !ok || n > 0 && !disorderly { // the first sample may have only the batch from the fast clock
			return nil, ok
		}
		samples := min(max(allSampleBytes/4/(s.bytes-before), 4), maxSamples)
		at = max(next, min(at+(one.to-one.from)/int64(samples), one.to-1))
	}
	if !disorderly {
		return nil, true
	}
	spread(counts, last, last, one.to-counted)
	return counts, true
}

// spread adds n records evenly between two positions. Those before the chart are left out.
func spread(counts []float64, a, b float64, n int64) {
	switch low, high := min(a, b), max(a, b); {
	case n == 0 || high < 0:
	case low == high:
		counts[min(int(low), len(counts)-1)] += float64(n)
	default:
		if low < -float64(len(counts)) { // a very late record says nothing about its neighbours
			low = high - 1
		}
		for i := range counts {
			counts[i] += float64(n) * max(min(high, float64(i+1))-max(low, float64(i)), 0) / (high - low)
		}
	}
}

// read visits the records of one fetch, and returns the offset after them.
func (s *sampler) read(one run, at int64, visit func(offset int64, position float64)) (next int64, ok bool) {
	t := s.topics[one.Topic]
	p := t.Partitions[one.Partition]
	if s.bytes >= allSampleBytes || s.r.Monitor.Pause(p.Leader) > 0 {
		return 0, false
	}
	leader := logread.Reader{Send: s.r.Client.Broker(int(p.Leader)).Request, MaxBytes: sampleBytes}
	answers, _ := leader.Fetch(s.r.Context(), logread.Position{Topic: one.Topic, TopicID: t.TopicID, Partition: one.Partition, LeaderEpoch: p.LeaderEpoch, Offset: at, MaxBytes: sampleBytes})
	s.bytes += len(answers[0].RecordBatches)
	var it batch.Iterator
	defer it.Release()
	for b, err := range answers[0].Batches(maxBatchBytes) {
		var plain batch.View
		if err == nil {
			plain, err = Decompress(nil, b.View, maxBatchBytes)
		}
		if err != nil || it.Reset(plain, 0) != nil {
			return 0, false
		}
		for record := new(batch.Record); it.Next(record); {
			if offset := int64(record.Offset); at <= offset && offset < one.to {
				visit(offset, s.position(record.Timestamp))
			}
		}
		next = int64(b.NextOffset())
	}
	return next, next > at
}
