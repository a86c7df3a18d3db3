package nodes

import (
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// stream is a topic with the history of its partitions.
type stream struct {
	r          *run
	topic      string
	valueBytes int // of the largest value
	batchBytes int
	// dropsAborted means that compaction removes aborted records, which the history of a partition takes for a loss. The
	// workload then judges the topic alone.
	dropsAborted bool
	tiered       bool
	written      []*progress // for each partition; nil before the first call of produce

	mu    sync.Mutex // guards the contents of parts
	parts []history.Partition
}

// newStream creates a topic. Its records are small enough for the plan's segments. The configs are names and values in turn.
func (r *run) newStream(topic string, partitions int, configs ...string) (*stream, error) {
	return r.newStreamOf(topic, partitions, min(r.size[recordBytes], r.size[segmentBytes]/4, 64<<10), configs...)
}

// newStreamOf creates a topic with segments that are large enough for its values.
func (r *run) newStreamOf(topic string, partitions, valueBytes int, configs ...string) (*stream, error) {
	s := &stream{r: r, topic: topic, valueBytes: valueBytes, parts: make([]history.Partition, partitions)}
	s.batchBytes = max(valueBytes+1024, min(r.size[segmentBytes]/2, 512<<10))
	for i := range s.parts {
		s.parts[i].Name = fmt.Sprintf("%s-%d", topic, i)
	}
	r.streams = append(r.streams, s)
	segment := fmt.Sprint(max(r.size[segmentBytes], s.batchBytes+1024))
	return s, r.createTopic(r.replicated(topic, partitions, append(configs, "internal.segment.bytes", segment)...))
}

// compacted are the configs of a topic that the log cleaner compacts all the time.
var compacted = []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01", "segment.ms", "200", "delete.retention.ms", "300"}

func (s *stream) markCompacted() {
	for i := range s.parts {
		s.parts[i].Compacted, s.parts[i].TombstonesFrom = true, math.MaxInt64
	}
}

// edit changes the history of a partition.
func (s *stream) edit(partition int32, f func(*history.Partition)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.parts[partition])
}

// watchAll returns one progress for each partition.
func (s *stream) watchAll(what string) (list []*progress) {
	for i := range s.parts {
		list = append(list, s.r.watch(&progress{name: what + " " + s.parts[i].Name}))
	}
	return list
}

// recordPoll adds the records that a consumer has read from one partition.
func (s *stream) recordPoll(poll history.Poll, p kgo.FetchTopicPartition) {
	poll.Completed = s.r.now()
	for _, r := range p.Records {
		poll.Records = append(poll.Records, load.Seen(r))
	}
	s.edit(p.Partition, func(h *history.Partition) { h.Polls = append(h.Polls, poll) })
}

// fromStart returns the options of a client that reads all partitions, and fails instead of skipping records.
func (s *stream) fromStart(more ...kgo.Opt) []kgo.Opt {
	offsets := map[int32]kgo.Offset{}
	for p := range s.parts {
		offsets[int32(p)] = kgo.NewOffset().At(0)
	}
	return append(more, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: offsets}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
}

// consume polls until the readers end, and calls f for each partition with records.
func (s *stream) consume(who string, opts []kgo.Opt, f func(kgo.FetchTopicPartition)) {
	s.r.read(func(ctx context.Context) {
		cl := s.r.newClient(s.fromStart(opts...)...)
		defer cl.Close()
		for ctx.Err() == nil {
			fetches := cl.PollFetches(ctx)
			fetches.EachError(func(topic string, p int32, err error) { s.r.unexpected(fmt.Sprintf("%s of %s-%d", who, topic, p), err) })
			fetches.EachPartition(func(p kgo.FetchTopicPartition) {
				if len(p.Records) > 0 {
					f(p)
				}
			})
		}
	})
}

// follow starts a consumer that must keep up with every partition. It returns the consumer's position in a partition.
func (s *stream) follow() (position func(partition int32) int64) {
	id, read := s.r.ids.Add(1), s.watchAll("reads of")
	next := make([]int64, len(s.parts))
	s.consume("the consumer", nil, func(p kgo.FetchTopicPartition) {
		last := p.Records[len(p.Records)-1]
		s.recordPoll(history.Poll{Consumer: id}, p) // franz-go fetches ahead, so the time of the request is unknown
		s.edit(p.Partition, func(*history.Partition) { next[p.Partition] = last.Offset + 1 })
		read[p.Partition].mark(s.r.at(last.Timestamp))
	})
	position = func(p int32) (offset int64) {
		s.edit(p, func(*history.Partition) { offset = next[p] })
		return offset
	}
	for p := int32(0); s.tiered && int(p) < len(read); p++ {
		read[p].behind = func() bool { return s.isRemote(p, position(p)) }
	}
	return position
}
