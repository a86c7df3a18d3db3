package broker

import (
	"context"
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
	s.ctx, s.cancel = context.WithCancel(coord.ForMeasuring(context.Background()))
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

func (s *lagSampler) sample() lagRound {
	round := lagRound{ms: monotonicMs(), groups: map[string][]topicLag{}}
	img, now := s.image(), s.nowMs()
	var queues []string
	var all commitTable
	s.groups.EachGroup(func(g groupcoord.GroupInfo) {
		if g.Members == 0 && now-g.LastCommit > runningMs {
			return
		}
		round.groups[g.Group] = nil
		if g.Type == "share" {
			queues = append(queues, g.Group)
		}
		all.add(g, img)
	})
	read, uncommitted := all.partitions()
	all.addLags(round, s.ask(s.groups.LogStarts, uncommitted), s.ask(s.groups.HighWatermarks, read))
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

func (s *lagSampler) ask(list func(context.Context, []ids.TopicPartition) offsetsByPartition, wanted []ids.TopicPartition) offsetsByPartition {
	ctx, cancel := context.WithTimeout(s.ctx, endsTimeout)
	defer cancel()
	return list(ctx, wanted)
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
