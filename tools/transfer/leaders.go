package transfer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

// maxPerRequest is the number of partitions in a request. A response has room for the records of only a few.
const maxPerRequest = 500

// askLeader sends one request, and returns an error for each cursor. The positions have no offsets yet.
type askLeader func(leader int32, cursors []*Cursor, positions []logread.Position) []error

// askLeaders repeats requests until each cursor is done or has an error. A partition that fails does not stop the others.
func askLeaders(ctx context.Context, cursors []*Cursor, waits *Waits, isDone func(*Cursor) bool, ask askLeader) {
	pending := slices.Clone(cursors)
	for _, c := range pending {
		c.failingSince, c.unknownSince = time.Time{}, time.Time{}
	}
	for {
		pending = slices.DeleteFunc(pending, func(c *Cursor) bool { return c.Err != nil || isDone(c) })
		if len(pending) == 0 {
			return
		}
		results := askOnce(ctx, pending, ask)
		succeeded, wait := false, waits.Next()
		for c, err := range results {
			c.noteResult(err, wait)
			waits.Ended(c.Err)
			succeeded = succeeded || err == nil
		}
		if ctx.Err() != nil || !succeeded && !sleep.For(ctx, admin.RetryDelay) {
			for _, c := range pending {
				c.Err = ctx.Err()
			}
		}
	}
}

func askOnce(ctx context.Context, cursors []*Cursor, ask askLeader) map[*Cursor]error {
	results, topicErrs := map[*Cursor]error{}, map[*admin.Leaders]error{}
	byLeader, positions := map[int32][]*Cursor{}, map[int32][]logread.Position{}
	for _, c := range cursors {
		if _, asked := topicErrs[c.Leaders]; !asked {
			_, topicErrs[c.Leaders] = c.Leaders.Describe(ctx)
		}
		if err := topicErrs[c.Leaders]; err == kerr.UnknownTopicOrPartition { // a topic without an id counts as deleted like others
			results[c] = kerr.UnknownTopicID
			continue
		} else if err != nil {
			results[c] = err
			continue
		}
		leader, at, err := c.Leaders.Find(ctx, c.Partition)
		if err != nil {
			results[c] = err
		} else if len(byLeader[leader]) < maxPerRequest {
			byLeader[leader], positions[leader] = append(byLeader[leader], c), append(positions[leader], at)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		for i, err := range ask(leader, byLeader[leader], positions[leader]) {
			results[byLeader[leader][i]] = err
		}
	}
	return results
}

// noteResult sets Err if an error is permanent, or errors have lasted for longer than `wait`.
func (c *Cursor) noteResult(err error, wait time.Duration) {
	now := time.Now()
	if err == nil {
		c.failingSince, c.unknownSince = time.Time{}, time.Time{}
		return
	}
	c.Leaders.Forget()
	if c.failingSince.IsZero() {
		c.failingSince, c.deadline = now, now.Add(wait)
	}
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
	case now.After(c.deadline):
		c.Err = err
	}
}

// List returns the log start or the high watermark of each partition, for logread.Start or logread.End. A cursor with an
// error gets none.
func List(ctx context.Context, cl *kgo.Client, cursors []*Cursor, waits *Waits, timestamp int64) map[*Cursor]int64 {
	offsets := listByName(ctx, cl, cursors, waits, timestamp)
	// ListOffsets has only names, and the end of a topic that was created again would look like a log that has lost its records.
	doubtful := withOtherID(ctx, cl, cursors)
	for _, c := range doubtful {
		c.Leaders.Forget()
		delete(offsets, c)
	}
	maps.Copy(offsets, listByName(ctx, cl, doubtful, waits, timestamp))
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

func listByName(ctx context.Context, cl *kgo.Client, cursors []*Cursor, waits *Waits, timestamp int64) map[*Cursor]int64 {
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
