package lag

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

// Limits of the fetches from one leader for one Measure. A broker returns no part of a batch, so a partition gets room
// for a usual batch first, and for a large one if that returns nothing.
const (
	usualBatchBytes = 32 << 10
	largeBatchBytes = 1<<20 + 12
	fetchBytes      = 4 << 20 // of one response
	allFetchBytes   = 16 << 20
	// A request names a partition once, so groups at distant offsets of one partition need a fetch each.
	minFetches, maxFetches = 4, 64
	fetchTime              = 200 * time.Millisecond // after which only the first minFetches are sent
)

// The cache of timestamps is emptied at one of these limits. Retention and compaction can change a timestamp.
const (
	maxCachedTimes = 20_000
	cacheLifetime  = 5 * time.Minute
)

// TimeCache has the fetched timestamps of a user, so that a group that does not advance causes no reads.
type TimeCache struct {
	mu    sync.Mutex
	times map[timeKey]recordTime
	began time.Time
}

type timeKey struct {
	group.Position
	topic [16]byte
	epoch int32 // the log may be truncated between two leader epochs
}

func keyOf(topics admin.Topics, at group.Position) timeKey {
	t := topics[at.Topic]
	return timeKey{at, t.TopicID, t.Partitions[at.Partition].LeaderEpoch}
}

func (c *TimeCache) get(key timeKey) (recordTime, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.times[key]
	return t, ok && time.Since(c.began) < cacheLifetime
}

func (c *TimeCache) add(key timeKey, t recordTime) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.times) >= maxCachedTimes || time.Since(c.began) >= cacheLifetime {
		c.times, c.began = map[timeKey]recordTime{}, time.Now()
	}
	c.times[key] = t
}

// timeSearch reads the headers of batches from one leader. It decodes no record.
type timeSearch struct {
	topics admin.Topics
	cache  *TimeCache
	open   map[ids.TopicPartition]*openPositions
	found  recordTimes
}

// openPositions are the positions in a partition whose timestamps are not found yet.
type openPositions struct {
	offsets  []ids.Offset // ascending
	from     ids.Offset   // the log has no record from the first position up to here
	maxBytes int32
}

// fetchTimes returns an entry for each position. All positions have the same leader.
func fetchTimes(ctx context.Context, cl *kgo.Client, cache *TimeCache, topics admin.Topics, leader int32, list []group.Position) recordTimes {
	s := timeSearch{topics, cache, map[ids.TopicPartition]*openPositions{}, recordTimes{}}
	for _, at := range list {
		switch cached, ok := s.cache.get(keyOf(topics, at)); {
		case !topics.MayRead(at.Topic):
			s.found[at] = recordTime{problem: mayNotRead}
		case ok:
			s.found[at] = cached
		case s.open[at.TopicPartition] == nil:
			s.open[at.TopicPartition] = &openPositions{offsets: []ids.Offset{at.Offset}, maxBytes: usualBatchBytes}
		default:
			s.open[at.TopicPartition].offsets = append(s.open[at.TopicPartition].offsets, at.Offset)
		}
	}
	for tp, start := range topics.ListOffsets(ctx, cl, slices.Collect(maps.Keys(s.open)), admin.LogStart) {
		slices.Sort(s.open[tp].offsets)
		if s.open[tp].from = ids.Offset(start.Offset); start.Err != nil {
			s.finish(tp, recordTime{problem: notAnswered})
		}
	}
	for n, bytes, began := 0, 0, time.Now(); len(s.open) > 0 && n < maxFetches && bytes < allFetchBytes && (n < minFetches || time.Since(began) < fetchTime); n++ {
		bytes += s.fetch(ctx, cl.Broker(int(leader)))
	}
	for tp := range s.open {
		s.finish(tp, recordTime{problem: notReached})
	}
	return s.found
}

// finish gives all open positions of a partition the same result.
func (s *timeSearch) finish(tp ids.TopicPartition, t recordTime) {
	for _, offset := range s.open[tp].offsets {
		s.found[group.Position{TopicPartition: tp, Offset: offset}] = t
	}
	delete(s.open, tp)
}

// fetch sends one request, and returns the size of the batches in the response. The order of the partitions varies,
// and the first one gets a batch of any size.
func (s *timeSearch) fetch(ctx context.Context, leader *kgo.Broker) (bytes int) {
	var positions []logread.Position
	for tp, open := range s.open {
		t := s.topics[tp.Topic]
		positions = append(positions, logread.Position{Topic: tp.Topic, TopicID: t.TopicID, Partition: tp.Partition,
			LeaderEpoch: t.Partitions[tp.Partition].LeaderEpoch, Offset: int64(max(open.from, open.offsets[0])), MaxBytes: open.maxBytes})
	}
	answers, _ := logread.Reader{Send: leader.Request, MaxBytes: fetchBytes}.Fetch(ctx, positions...)
	for _, a := range answers {
		if bytes += len(a.RecordBatches); a.Err != logread.ErrThrottled {
			s.read(ids.TopicPartition{Topic: a.From.Topic, Partition: a.From.Partition}, &a)
		}
	}
	return bytes
}

// read finds the timestamps of the positions that the response for a partition covers. It skips transaction markers.
func (s *timeSearch) read(tp ids.TopicPartition, p *logread.Answer) {
	open := s.open[tp]
	for b, err := range p.Batches(0) {
		if err != nil {
			s.finish(tp, recordTime{problem: notAnswered})
			return
		}
		open.from = b.NextOffset()
		for !b.IsControl() && b.Count() > 0 && len(open.offsets) > 0 && open.offsets[0] < open.from {
			at := group.Position{TopicPartition: tp, Offset: open.offsets[0]}
			s.found[at], open.offsets = timeOf(b.View), open.offsets[1:]
			s.cache.add(keyOf(s.topics, at), s.found[at])
		}
	}
	if int64(open.from) <= p.From.Offset {
		open.maxBytes = largeBatchBytes
	}
	if len(open.offsets) == 0 || int64(max(open.from, open.offsets[0])) >= p.HighWatermark {
		s.finish(tp, recordTime{ms: group.NoRecord})
	}
}

// timeOf returns the timestamp that backlog.RecordTimes takes from a batch.
func timeOf(b batch.View) recordTime {
	ms := b.BaseTimestamp()
	if b.TimestampType() == batch.LogAppendTime || b.HasDeleteHorizon() {
		ms = b.MaxTimestamp()
	}
	if ms < 0 {
		return recordTime{problem: noTimestamp}
	}
	return recordTime{ms: ms}
}
