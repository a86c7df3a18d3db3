package share

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

// maxStepSpans limits a step, because the leader applies it under the partition's lock.
const maxStepSpans = 1000

// progress is what one run does with a target.
type progress struct {
	counts *LetterCounts // nil until the filters select a job
	step   step
	taken  failures.Spans // the original records that this run has selected
	left   int64          // the letters that will still count for failures.Waiting
	// run covers the latest letters of the target, if all of them are sent. isRunNew means that the state lacks some.
	run      *failures.Letters
	isRunNew bool
	gaps     int64 // redrive.gaps at the target's last letter
}

// step is the next change of a target.
type step struct {
	failures.Step
	copies []*kgo.Record
	counts LetterCounts
	marks  int // spans in Sent
}

func (s *step) isFull() bool { return len(s.Jobs)+len(s.Copied)+s.marks >= maxStepSpans }

// extendRun adds a letter that is sent, or that the step sends. One span covers all such letters in a row, so the state
// stays small.
func (t *target) extendRun(l *letter) {
	id := l.identity
	if t.run != nil && (t.run.Series != id.Series || t.run.Partition != id.Partition) {
		t.endRun()
	}
	if t.run == nil {
		t.run = &failures.Letters{Series: id.Series, Partition: id.Partition, Offsets: failures.Spans{{First: id.Offset, AtMs: id.TimestampMs}}}
	}
	span := &t.run.Offsets[0]
	span.Last, span.AtMs = id.Offset, max(span.AtMs, id.TimestampMs)
	t.isRunNew = t.isRunNew || !t.failed.IsMarked(id)
}

// endRun is called for a letter that is not sent.
func (t *target) endRun() {
	t.addRunToStep()
	t.run = nil
}

func (t *target) addRunToStep() {
	if !t.isRunNew {
		return
	}
	t.isRunNew = false
	s := &t.step
	if n := len(s.Sent); n == 0 || s.Sent[n-1].Series != t.run.Series || s.Sent[n-1].Partition != t.run.Partition {
		s.Sent = append(s.Sent, failures.Letters{Series: t.run.Series, Partition: t.run.Partition})
	}
	s.Sent[len(s.Sent)-1].Offsets.Add(t.run.Offsets[0])
	s.marks++
}

// flush carries out the step of a target. A signal does not interrupt it. `left` is as failures.Change.Left.
func (r *redrive) flush(ctx context.Context, t *target, left *failures.Waiting) (err error) {
	ctx = context.WithoutCancel(ctx)
	t.addRunToStep()
	s := &t.step
	isCountWrong := left != nil && left.Count != t.failed.Waiting.Count-s.Taken
	if len(s.Jobs)+len(s.Copied)+s.marks == 0 && !isCountWrong {
		return nil
	}
	if len(s.copies) > 0 && !r.DryRun {
		err = r.appendCopies(ctx, t)
	}
	if err == nil {
		err = r.send(ctx, t, failures.Change{Step: s.Step, LettersStart: r.lettersStart(s.Sent), Left: left})
	}
	if err != nil {
		t.err = err // no step may follow, because the run has the letters of this one
		return fmt.Errorf("%v: %w; repeat the command to send the other letters", t.topicPartition, err)
	}
	if t.counts != nil {
		t.counts.add(s.counts)
	}
	t.failed.Waiting.Count = max(0, t.failed.Waiting.Count-s.Taken)
	t.step = step{}
	return nil
}

// lettersStart returns an offset before which the partitions of some letters have none.
func (r *redrive) lettersStart(sent []failures.Letters) ids.Offset {
	start := int64(math.MaxInt64)
	for _, l := range sent {
		start = min(start, r.ends[l.Partition].start)
	}
	if len(sent) == 0 {
		return 0
	}
	return ids.Offset(start)
}

// send makes the call Redrive. It waits for a leader, and for room in the queue.
func (r *redrive) send(ctx context.Context, t *target, c failures.Change) error {
	if r.DryRun {
		return nil
	}
	c.After, c.Number = t.failed.Redrive, 1+rand.Int64N(1<<52) // a number in JSON has 53 bits
	request := failures.Request{Group: r.group, Topic: t.topic, TopicID: t.id, Partition: t.partition, Change: c}
	leaders := r.logs.topic(t.topic)
	err := logread.Retry(ctx, retryTimeout, func() error {
		err := r.sendOnce(ctx, leaders, request)
		if err != nil {
			leaders.Forget()
		}
		return err
	})
	if refusal, hasText := errors.AsType[*admin.Error](err); hasText {
		return errors.New(refusal.Message) // the code only says whether to repeat the request
	}
	if err == nil {
		t.failed.Redrive = c.Number
	}
	return err
}

func (r *redrive) sendOnce(ctx context.Context, leaders *admin.Leaders, request failures.Request) error {
	leader, _, err := leaders.Find(ctx, request.Partition)
	if err != nil {
		return err
	}
	answer, isAnswered, err := failures.Redrive.Send(ctx, r.cl.Broker(int(leader)).Request, request)
	switch {
	case isAnswered:
		return admin.NewError(answer.ErrorCode, answer.ErrorMessage)
	case err == nil:
		return logread.Permanent(errNoFailures)
	}
	return err
}
