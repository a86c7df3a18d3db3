package topiccopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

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
	writes, byLeader := make([]admin.Write, len(s.queues)), map[int32][]*admin.Write{}
	for i, q := range s.queues {
		leader, _, err := s.target.leaders.Find(ctx, q.partition)
		if err != nil {
			s.target.leaders.Forget()
			return s.errorOf(q, err)
		}
		writes[i] = admin.Write{Topic: s.target.Topic, TopicID: s.target.leaders.ID, Partition: q.partition, Batches: q.batches[0].view}
		byLeader[leader] = append(byLeader[leader], &writes[i])
	}
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	admin.ProduceToLeaders(ctx, s.target.Client, byLeader)
	for i, q := range s.queues {
		if err := s.confirm(q, &writes[i]); err != nil && (failure == nil || !logread.IsTemporary(err)) {
			failure = err
		}
	}
	if failure != nil {
		s.target.leaders.Forget()
	}
	s.queues = slices.DeleteFunc(s.queues, func(q *queue) bool { return len(q.batches) == 0 })
	return failure
}

// confirm removes the first batch of a queue if its write has succeeded.
func (s *sender) confirm(q *queue, w *admin.Write) error {
	first := &q.batches[0]
	switch {
	case errors.Is(w.Err, kerr.DuplicateSequenceNumber):
	case w.Err != nil:
		first.builder = nil // the client may still read the batch
		return s.errorOf(q, w.Err)
	case w.BaseOffset != first.offset:
		return logread.Permanent(s.target.errOtherOffset(q.partition, w.BaseOffset, first.offset))
	}
	first.recycle()
	q.batches[0], q.batches = readyBatch{}, q.batches[1:]
	return nil
}

func (s *sender) errorOf(q *queue, err error) error {
	return fmt.Errorf("write to %s-%d: %w", s.target.Topic, q.partition, err)
}
