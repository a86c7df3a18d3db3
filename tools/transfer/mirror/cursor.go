package mirror

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// firstCopyTime is the least time that the first copy of a compacted topic may take, if it has no pause above
// firstCopyPause. It is Kafka's default for delete.retention.ms. With a value of seconds, such a topic could otherwise
// never be copied.
const firstCopyTime, firstCopyPause = 24 * time.Hour, time.Minute

// longestPauseByName is the time after which a lane compares a partition that it fetches by name. The topic may have been
// deleted and created again meanwhile, which causes neither an error nor a new leader epoch.
const longestPauseByName = time.Second

// route is what a lane needs to copy a partition. If a leader changes, the partition gets another route, and is compared again.
type route struct {
	*partition
	from, to      logread.Position
	closedFor     string
	tombstoneLife time.Duration
	created       int64 // the copy, in seconds since 1970; 0 if it did not begin as one
}

// cursor is a lane's place in a partition.
type cursor struct {
	route
	isCompared bool
	isProven   bool  // the comparison has found equal records, or the copy has none
	next       int64 // the copy's end
	fetchAt    int64 // next, or the source's start if that is later
	lastTime   int64 // of the copy's last record, in ms
	// fetchedByName is the time of the last answer, if the source has not checked the topic's id.
	fetchedByName time.Time

	failures int
	hadStop  bool // the last failure was a reason to stop
	retryAt  time.Time
}

// notePause asks for a comparison if the lane has not fetched the partition by name for too long.
func (c *cursor) notePause(now time.Time) {
	if !c.fetchedByName.IsZero() && now.Sub(c.fetchedByName) > longestPauseByName {
		c.isCompared, c.fetchedByName = false, time.Time{}
	}
}

// span is the log start and the high watermark of a partition.
type span struct{ start, end int64 }

// place finds the offset at which the copy continues.
func (c *cursor) place(copy, source span) error {
	c.next, c.fetchAt = copy.end, max(copy.end, source.start)
	// Kafka Streams deletes these records once their results are committed. It writes them again if it repeats their input.
	isPurged := strings.HasSuffix(c.from.Topic, "-repartition")
	switch {
	case copy.end > source.end:
		return stopf("the copy ends at offset %d, and the source at %d, as after an unclean election; %s", copy.end, source.end, cureByReplacing)
	case copy.end < source.start && copy.end > 0 && !isPurged:
		return stopf("the source has deleted the offsets from %d to %d before they were copied; %s", copy.end, source.start-1, cureByReplacing)
	}
	return nil
}

// taken describes the end of a fetch.
type taken struct {
	lastTime    int64 // as in cursor
	lastBatch   ids.OffsetAndEpoch
	after       int64 // the offset after its batches
	isCompacted bool  // they lack offsets
}

func endOf(b logread.Batch) ids.OffsetAndEpoch {
	return ids.OffsetAndEpoch{Offset: b.NextOffset(), Epoch: b.LeaderEpoch()}
}

// take appends the batches of a fetch to `out`, which begins at the copy's end.
func (c *cursor) take(a *logread.Answer, out *transfer.Sequence, now time.Time) (t taken, err error) {
	t.after, t.lastTime = c.fetchAt, c.lastTime
	if a.Err != nil || len(a.RecordBatches) > 0 { // most answers have neither, and the iteration allocates
		if t, err = t.add(a, out); err != nil {
			return t, err
		}
	}
	if t.after > c.fetchAt || a.HighWatermark <= t.after { // otherwise the source's start may be inside a batch that is still to come
		out.Skip(t.after)
	}
	isFirstCopy := c.continueFirstCopy(now)
	if t.isCompacted {
		return t, c.checkTombstones(now, isFirstCopy)
	}
	return t, nil
}

func (t taken) add(a *logread.Answer, out *transfer.Sequence) (taken, error) {
	for b, err := range a.Batches(maxDecompressed) {
		if err != nil {
			return t, err
		}
		t.isCompacted = t.isCompacted || int64(b.BaseOffset()) > t.after || !isPlaceholder(b) && b.Count() <= b.LastOffsetDelta()
		t.after, t.lastBatch = int64(b.NextOffset()), endOf(b)
		if b.Hidden || b.Count() == 0 {
			continue
		}
		if int64(b.BaseOffset()) < out.Next {
			return t, errDiverged
		}
		out.Add(b.View)
		t.lastTime = b.MaxTimestamp()
	}
	return t, nil
}

// continueFirstCopy reports whether a first copy goes on, and has had no long pause.
func (c *cursor) continueFirstCopy(now time.Time) (goesOn bool) {
	c.update(func(p *progress) {
		goesOn = p.completeAt.IsZero() && (c.next == 0 || now.Sub(p.firstCopyAt) <= firstCopyPause)
		if goesOn {
			p.firstCopyAt = now
		}
	})
	return goesOn
}

// checkTombstones is for a source that has removed records after the copy's end. If one of them was a tombstone, the
// copy would keep a deleted key.
func (c *cursor) checkTombstones(now time.Time, isFirstCopy bool) error {
	if c.tombstoneLife == notCompacted || c.next == 0 {
		return nil
	}
	completeAt, life := c.read().completeAt, c.tombstoneLife
	if completeAt.IsZero() && c.created > 0 {
		completeAt = time.Unix(c.created, 0)
	}
	if isFirstCopy && c.created > 0 {
		life = max(life, firstCopyTime)
	}
	// A tombstone that matters was written after both times, and stays for at least its life.
	behind := min(now.Sub(completeAt), now.Sub(time.UnixMilli(c.lastTime)))
	if behind <= life {
		return nil
	}
	return stopf("the copy is behind by more than delete.retention.ms, so the source may have removed tombstones that it lacks; %s", cureByReplacing)
}

// whyBehind returns nil unless a fetch without records shows that a transaction holds the partition back.
func (c *cursor) whyBehind(a *logread.Answer) error {
	if a.LastStableOffset > c.fetchAt || a.HighWatermark <= c.fetchAt {
		return nil
	}
	return fmt.Errorf("a transaction has been open on the source since offset %d; 'gregor txn list' shows it", c.fetchAt)
}
