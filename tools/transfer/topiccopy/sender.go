package topiccopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// graceTime is the time that requests get after an interruption, so that the last message can say what the target has.
const graceTime = 3 * time.Second

// sender sends the batches of one flush. Each partition has one batch in flight, so a repeated request is always recognized.
type sender struct {
	target *target
	queues []*queue
}

type queue struct {
	partition int32
	batches   []readyBatch
}

func (s *sender) run(ctx context.Context) error {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(graceTime, cancel) })()
	for len(s.queues) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := logread.Retry(ctx, transfer.DefaultWait, func() error { return s.sendRound(requests) }); err != nil {
			return err
		}
	}
	return nil
}

// sendRound sends the first batch of each queue, and removes those that are committed. A permanent error precedes the others.
func (s *sender) sendRound(ctx context.Context) (failure error) {
	byLeader := map[int32][]*queue{}
	for _, q := range s.queues {
		leader, _, err := s.target.leaders.Find(ctx, q.partition)
		if err != nil {
			s.target.leaders.Forget()
			return s.errorOf(q, err)
		}
		byLeader[leader] = append(byLeader[leader], q)
	}
	errs := make(chan error, len(s.queues))
	var sending sync.WaitGroup
	for leader, queues := range byLeader {
		sending.Go(func() { s.send(ctx, leader, queues, errs) })
	}
	sending.Wait()
	close(errs)
	for err := range errs {
		if failure == nil || !logread.IsTemporary(err) {
			failure = err
		}
		s.target.leaders.Forget()
	}
	s.queues = slices.DeleteFunc(s.queues, func(q *queue) bool { return len(q.batches) == 0 })
	return failure
}

func (s *sender) send(ctx context.Context, leader int32, queues []*queue, errs chan<- error) {
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	topic := kmsg.ProduceRequestTopic{Topic: s.target.Topic, TopicID: s.target.leaders.ID}
	for _, q := range queues {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: q.partition, Records: q.batches[0].view})
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.Topics = -1, []kmsg.ProduceRequestTopic{topic}
	resp, err := req.RequestWith(ctx, s.target.Client.Broker(int(leader)))
	if err != nil {
		for _, q := range queues {
			q.batches[0].builder = nil // the client may still read the batch
		}
		errs <- s.errorOf(queues[0], err)
		return
	}
	answers := make(map[int32]*kmsg.ProduceResponseTopicPartition, len(queues))
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			answers[t.Partitions[i].Partition] = &t.Partitions[i]
		}
	}
	for _, q := range queues {
		if err := s.confirm(q, answers[q.partition]); err != nil {
			errs <- err
		}
	}
}

func (s *sender) confirm(q *queue, answer *kmsg.ProduceResponseTopicPartition) error {
	if answer == nil {
		return s.errorOf(q, admin.ErrNoAnswer)
	}
	first, err := q.batches[0], admin.NewError(answer.ErrorCode, answer.ErrorMessage)
	switch {
	case errors.Is(err, kerr.DuplicateSequenceNumber):
	case err != nil:
		return s.errorOf(q, err)
	case answer.BaseOffset != first.offset:
		return logread.Permanent(s.target.errOtherOffset(q.partition, answer.BaseOffset, first.offset))
	}
	first.recycle()
	q.batches[0], q.batches = readyBatch{}, q.batches[1:]
	return nil
}

func (s *sender) errorOf(q *queue, err error) error {
	return fmt.Errorf("write to %s-%d: %w", s.target.Topic, q.partition, err)
}
