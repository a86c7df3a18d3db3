package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	lagInterval = 10 * time.Second
	// A group without members is running if it has committed within this time, as Flink and Spark do.
	runningMs = 120_000
	// queuesAtOnce limits the requests that a round has in flight for share groups.
	queuesAtOnce = 64
)

// lagSampler records the lag of the running groups that this broker coordinates, so that a command can show a trend
// without waiting. A round sends no request if no group is running.
type lagSampler struct {
	groups  *coord.Groups
	image   func() *image.Image
	nowMs   func() int64
	history lagHistory

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newLagSampler(b *Broker) *lagSampler {
	s := &lagSampler{groups: b.groups, image: b.Image, nowMs: b.nowMs}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// LagHistory returns the lags of a group in the last 90 s, the oldest first.
func (b *Broker) LagHistory(group string, isVisible func(topic string) bool) []extensions.LagSample {
	return b.lags.history.of(group, monotonicMs(), isVisible)
}

func (s *lagSampler) start() {
	s.running.Go(func() {
		for sleep.For(s.ctx, lagInterval) {
			s.history.add(s.sample())
		}
	})
}

func (s *lagSampler) stop() {
	s.cancel()
	s.running.Wait()
}

// commits are the offsets of a group in a topic, by partition. A partition without an offset has -1.
type commits struct {
	group, topic string
	offsets      []ids.Offset
}

func (s *lagSampler) sample() lagRound {
	round := lagRound{ms: monotonicMs(), groups: map[string][]topicLag{}}
	img, now := s.image(), s.nowMs()
	var queues []string
	var all []commits
	s.groups.EachGroup(func(g groupcoord.GroupInfo) {
		if g.Members == 0 && now-g.LastCommit > runningMs {
			return
		}
		round.groups[g.Group] = nil
		if g.Type == "share" {
			queues = append(queues, g.Group)
		}
		all = appendCommits(all, g, img)
	})
	if len(all) > 0 {
		s.addGroups(round, all)
	}
	// A leader that hangs must not delay the next round for long.
	ctx, cancel := context.WithTimeout(s.ctx, lagInterval/2)
	defer cancel()
	for part := range slices.Chunk(queues, queuesAtOnce) {
		if ctx.Err() == nil {
			s.addQueues(ctx, round, part)
		}
	}
	return round
}

// appendCommits relies on the offsets of a topic being next to each other. It leaves out deleted topics.
func appendCommits(all []commits, g groupcoord.GroupInfo, img *image.Image) []commits {
	var offsets []ids.Offset
	for i, o := range g.Offsets {
		if i == 0 || o.Topic != g.Offsets[i-1].Topic {
			offsets = nil
			if t := img.Topics.ByName(o.Topic); t != nil {
				offsets = slices.Repeat([]ids.Offset{-1}, len(t.Partitions))
				all = append(all, commits{g.Group, o.Topic, offsets})
			}
		}
		if o.Partition >= 0 && int(o.Partition) < len(offsets) {
			offsets[o.Partition] = o.Offset
		}
	}
	return all
}

func (s *lagSampler) addGroups(round lagRound, all []commits) {
	read, uncommitted := map[ids.TopicPartition]bool{}, map[ids.TopicPartition]bool{}
	for _, c := range all {
		for i, offset := range c.offsets {
			tp := ids.TopicPartition{Topic: c.topic, Partition: int32(i)}
			read[tp] = true
			if offset < 0 {
				uncommitted[tp] = true
			}
		}
	}
	ends, starts := s.ask(s.groups.HighWatermarks, read), s.ask(s.groups.LogStarts, uncommitted)
	for _, c := range all {
		if records, isKnown := c.lag(starts, ends); isKnown {
			round.groups[c.group] = append(round.groups[c.group], topicLag{c.topic, records})
		}
	}
}

type offsetsByPartition = map[ids.TopicPartition]ids.Offset

func (s *lagSampler) ask(list func(context.Context, []ids.TopicPartition) offsetsByPartition, set map[ids.TopicPartition]bool) offsetsByPartition {
	ctx, cancel := context.WithTimeout(s.ctx, endsTimeout)
	defer cancel()
	return list(ctx, slices.Collect(maps.Keys(set)))
}

// lag counts a partition without an offset from its start, as gregor group describe does.
func (c commits) lag(starts, ends offsetsByPartition) (records int64, isKnown bool) {
	for i, offset := range c.offsets {
		tp := ids.TopicPartition{Topic: c.topic, Partition: int32(i)}
		end, hasEnd := ends[tp]
		hasOffset := offset >= 0
		if !hasOffset {
			offset, hasOffset = starts[tp]
		}
		if !hasEnd || !hasOffset {
			return 0, false
		}
		records += int64(max(end-offset, 0))
	}
	return records, true
}

func (s *lagSampler) addQueues(ctx context.Context, round lagRound, names []string) {
	answers := make(chan *kmsg.DescribeShareGroupOffsetsResponse, len(names))
	for _, name := range names { // one request each, so that a slow queue does not hide the others
		req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}}
		s.groups.DescribeShareGroupOffsets(req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) { answers <- resp })
	}
	for range names {
		select {
		case resp := <-answers:
			round.groups[resp.Groups[0].GroupID] = queueLags(resp.Groups[0].Topics)
		case <-ctx.Done():
			return
		}
	}
}

// queueLags skips the partitions from which the group has not read yet, as gregor share describe does.
func queueLags(topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) (lags []topicLag) {
	for _, t := range topics {
		sum, isKnown := topicLag{topic: t.Topic}, true
		for _, p := range t.Partitions {
			sum.records += max(p.Lag, 0)
			isKnown = isKnown && p.ErrorCode == 0 && (p.Lag >= 0 || p.StartOffset < 0)
		}
		if isKnown {
			lags = append(lags, sum)
		}
	}
	return lags
}
