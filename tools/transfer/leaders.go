package transfer

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/byleader"
)

// maxPerRequest is the number of partitions in a request. A response has room for the records of only a few.
const maxPerRequest = 500

// askLeader sends one request, and returns an error for each cursor. The positions have no offsets yet.
type askLeader func(leader int32, cursors []*Cursor, positions []logread.Position) []error

// askLeaders repeats requests until each cursor is done or has an error. A partition that fails does not stop the others.
func askLeaders(ctx context.Context, cursors []*Cursor, waits *Waits, isDone func(*Cursor) bool, ask askLeader) {
	for _, c := range cursors {
		c.succeed()
	}
	job := &leaderJob{slices.Clone(cursors), waits, isDone, ask, map[*admin.Leaders]error{}}
	if err := byleader.Run(ctx, job, 1); err != nil {
		for _, c := range job.pending {
			c.Err = err
		}
	}
}

// leaderJob is the byleader.Job of askLeaders. It has one request at a time, because the responses share a buffer.
type leaderJob struct {
	pending []*Cursor
	waits   *Waits
	isDone  func(*Cursor) bool
	ask     askLeader
	// topicErrs keeps the partitions of a topic from repeating a lookup that has just failed.
	topicErrs map[*admin.Leaders]error
}

func (j *leaderJob) IsDone() bool {
	j.pending = slices.DeleteFunc(j.pending, func(c *Cursor) bool { return c.Err != nil || j.isDone(c) })
	return len(j.pending) == 0
}

func (j *leaderJob) Pending() iter.Seq[*Cursor] { return slices.Values(j.pending) }

func (j *leaderJob) Refresh(context.Context) {
	clear(j.topicErrs)
	for _, c := range j.pending {
		if c.IsFailing() {
			c.Leaders.Forget()
		}
	}
}

func (j *leaderJob) Leader(ctx context.Context, c *Cursor) (leader int32, ok bool) {
	err := j.topicErrs[c.Leaders]
	if err == nil {
		_, err = c.Leaders.Describe(ctx)
		j.topicErrs[c.Leaders] = err
	}
	if err == nil {
		leader, c.at, err = c.Leaders.Find(ctx, c.Partition)
	}
	if err == kerr.UnknownTopicOrPartition { // a topic without an id counts as deleted like others
		err = kerr.UnknownTopicID
	}
	if err != nil {
		c.fail(err, j.waits)
	}
	return leader, err == nil
}

func (j *leaderJob) Request(leader int32, cursors []*Cursor) byleader.Request[*Cursor] {
	cursors = cursors[:min(len(cursors), maxPerRequest)]
	take := func(ctx context.Context, _ time.Time, _ func()) error {
		positions := make([]logread.Position, len(cursors))
		for i, c := range cursors {
			positions[i] = c.at
		}
		for i, err := range j.ask(leader, cursors, positions) {
			if err != nil {
				cursors[i].Leaders.Forget()
				cursors[i].fail(err, j.waits)
			} else {
				cursors[i].succeed()
			}
		}
		return ctx.Err()
	}
	return byleader.Request[*Cursor]{Cursors: cursors, Take: take}
}

func (c *Cursor) succeed() {
	c.Succeed()
	c.unknownSince = time.Time{}
}

// fail sets Err if an error is permanent, or errors have lasted for the time of a wait.
func (c *Cursor) fail(err error, waits *Waits) {
	now := time.Now()
	if !c.IsFailing() {
		c.wait = max(waits.Next(), byleader.RetryDelay) // at least one attempt with new metadata
	}
	isFinal := c.Fail(now, err, c.wait)
	if !errors.Is(err, kerr.UnknownTopicID) {
		c.unknownSince = time.Time{}
	} else if c.unknownSince.IsZero() {
		c.unknownSince = now
	}
	switch {
	case !c.unknownSince.IsZero() && now.Sub(c.unknownSince) > admin.UnknownFor:
		c.Err = logread.Permanent(admin.ErrDeleted)
	case !logread.IsTemporary(err) || errors.Is(err, kerr.OffsetOutOfRange):
		c.Err = logread.Permanent(err) // no wait has failed
	case isFinal:
		c.Err = err
	}
	waits.Ended(c.Err)
}

// List returns the log start or the high watermark of each partition, for logread.Start or logread.End. A cursor with an
// error gets none.
func List(ctx context.Context, cl *kgo.Client, cursors []*Cursor, waits *Waits, timestamp int64) map[*Cursor]int64 {
	offsets := ListByName(ctx, cl, cursors, waits, timestamp)
	// ListOffsets has only names, and the end of a topic that was created again would look like a log that has lost its records.
	doubtful := withOtherID(ctx, cl, cursors)
	for _, c := range doubtful {
		c.Leaders.Forget()
		delete(offsets, c)
	}
	maps.Copy(offsets, ListByName(ctx, cl, doubtful, waits, timestamp))
	return offsets
}

// withOtherID returns the cursors whose topic's name may have another id now.
func withOtherID(ctx context.Context, cl *kgo.Client, cursors []*Cursor) []*Cursor {
	cursors = slices.DeleteFunc(slices.Clone(cursors), func(c *Cursor) bool { return c.Err != nil || c.Leaders.ID == [16]byte{} })
	if len(cursors) == 0 {
		return nil
	}
	names := map[string]bool{}
	for _, c := range cursors {
		names[c.Leaders.Topic] = true
	}
	found, _ := admin.FindTopics(ctx, cl, slices.Sorted(maps.Keys(names))...) // after an error, all are doubtful
	return slices.DeleteFunc(cursors, func(c *Cursor) bool { return found[c.Leaders.Topic].TopicID == c.Leaders.ID })
}

// ListByName is List without the check of the topics' ids, which takes another request.
func ListByName(ctx context.Context, cl *kgo.Client, cursors []*Cursor, waits *Waits, timestamp int64) map[*Cursor]int64 {
	offsets := make(map[*Cursor]int64, len(cursors))
	isDone := func(c *Cursor) bool {
		_, has := offsets[c]
		return has
	}
	askLeaders(ctx, cursors, waits, isDone, func(leader int32, cursors []*Cursor, positions []logread.Position) (errs []error) {
		ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
		defer cancel()
		for i, listed := range (logread.Reader{Send: cl.Broker(int(leader)).Request}).List(ctx, positions, timestamp) {
			if listed.Err == nil {
				offsets[cursors[i]] = listed.Offsets[0]
			}
			errs = append(errs, listed.Err)
		}
		return errs
	})
	return offsets
}
