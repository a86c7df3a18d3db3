package remote

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// Scan calls a function for the uploaded segments of a topic, or of all topics if the name is empty. It needs nothing
// but the store. The order is by topic, topic id, partition and start offset. Scan goes on after a damaged segment, and
// then returns the errors of all of them, which wrap partlog.ErrCorrupt. Any other error ends it.
//
// `unreadable`, which may be nil, gets the damaged segments, and those that have records but no manifest. The latter are no error, because
// an interrupted copy or deletion leaves the same objects.
func (s *Storage) Scan(ctx context.Context, topic string, each func(*catalog.Segment) error, unreadable func(catalog.Partition, Stored)) error {
	if unreadable == nil {
		unreadable = func(catalog.Partition, Stored) {}
	}
	prefix := s.layout.root()
	if topic != "" {
		prefix += topic + "-"
	}
	copies, err := s.list(ctx, prefix)
	if err != nil {
		return err
	}
	copies = slices.DeleteFunc(copies, func(c *storedCopy) bool { return topic != "" && c.partition.Topic != topic })
	var damage []error
	for _, c := range copies {
		// The manifest is uploaded last and deleted first, so no interruption leaves it without the records.
		if key := c.key(manifestSuffix); key != "" && !c.Uploaded {
			damage = append(damage, corrupt(key, "the object with the segment's records is missing"))
		}
		if c.isPartial() {
			unreadable(c.partition, c.Stored)
		}
	}
	copies = slices.DeleteFunc(copies, func(c *storedCopy) bool { return !c.Uploaded })
	for group := range slices.Chunk(copies, cap(s.slots)) {
		segments, errs := s.describeAll(ctx, group)
		for i, err := range errs {
			if !group[i].Complete && errors.Is(err, objects.ErrNotFound) {
				err = corrupt(group[i].Keys[0], "another object of the segment is missing: %v", err)
			}
			if isCorrupt(err) {
				damage = append(damage, err)
				unreadable(group[i].partition, group[i].Stored)
				continue
			}
			if err == nil {
				err = each(segments[i])
			}
			if err != nil {
				return err
			}
		}
	}
	return errors.Join(damage...)
}

// FirstUnreadable returns the lowest start of the segments that Scan passes to `unreadable`, but at most `limit`.
func (s *Storage) FirstUnreadable(ctx context.Context, p catalog.Partition, limit ids.Offset) (ids.Offset, error) {
	copies, err := s.list(ctx, s.layout.folder(p))
	if err != nil {
		return 0, err
	}
	for _, c := range copies {
		if c.Start >= limit {
			break
		}
		if c.Uploaded {
			_, err = s.describe(ctx, c)
		}
		if c.isPartial() || IsDamage(err) {
			return c.Start, nil
		} else if err != nil {
			return 0, err
		}
	}
	return limit, nil
}

// Describe returns a segment or an error for each of some copies that Stored has listed.
func (s *Storage) Describe(ctx context.Context, p catalog.Partition, stored []Stored) (segments []*catalog.Segment, errs []error) {
	for some := range slices.Chunk(stored, cap(s.slots)) {
		var group []*storedCopy
		for _, o := range some {
			group = append(group, &storedCopy{Stored: o, partition: p})
		}
		described, failures := s.describeAll(ctx, group)
		segments, errs = append(segments, described...), append(errs, failures...)
	}
	return segments, errs
}

func (s *Storage) describeAll(ctx context.Context, group []*storedCopy) ([]*catalog.Segment, []error) {
	segments, errs := make([]*catalog.Segment, len(group)), make([]error, len(group))
	var wg sync.WaitGroup
	for i, c := range group {
		wg.Go(func() { segments[i], errs[i] = s.describe(ctx, c) })
	}
	wg.Wait()
	return segments, errs
}

func (s *Storage) describe(ctx context.Context, c *storedCopy) (*catalog.Segment, error) {
	seg := &catalog.Segment{Partition: c.partition, ID: c.ID, Start: c.Start, Size: c.LogBytes, Broker: -1, EventTime: c.Modified.UnixMilli()}
	return seg, s.retryDamaged(seg, func() error {
		described, err := s.layout.describe(ctx, seg)
		if described || err != nil {
			return err
		}
		return s.describeFromFiles(ctx, seg)
	})
}

// describeFromFiles completes a segment from its indexes and its last batches.
func (s *Storage) describeFromFiles(ctx context.Context, seg *catalog.Segment) error {
	// Downloads may use `open` after this function has returned, so it is never changed.
	open := *seg
	open.Last = seg.Start + min(math.MaxInt32, segmentEnd-1-seg.Start)
	offsets, err := loadIndex[segment.OffsetIndex](ctx, s, &open, offsetIndex, timeIndex, epochCheckpoint, txnIndex)
	if err != nil {
		return err
	}
	times, err := loadIndex[segment.TimeIndex](ctx, s, &open, timeIndex)
	if err != nil {
		return err
	}
	txns, err := loadIndex[[]segment.AbortedTxn](ctx, s, &open, txnIndex)
	if err != nil {
		return err
	}
	checkpoint, err := loadIndex[[]byte](ctx, s, &open, epochCheckpoint)
	if err != nil {
		return err
	}
	newest, _ := times.Last(seg.Start)
	tail, _ := offsets.ByOffset(seg.Start, open.Last)
	seg.Last, seg.MaxTimestamp, seg.NoAborts = seg.Start-1, newest.Timestamp, len(txns) == 0
	if seg.NoAborts && s.hidesLostAborts() { // only a partition that has had markers is worth the search in its batches
		state, err := s.snapshotOf(ctx, &open)
		if err != nil && !IsDamage(err) {
			return err
		}
		seg.NoAborts = err == nil && !slices.ContainsFunc(state.All(), func(p producers.Info) bool { return p.CoordinatorEpoch >= 0 })
	}
	from := min(tail.Offset, newest.Offset) // the time index may lack its last entries
	err = s.EachBatch(ctx, catalog.Piece{Segment: &open, From: from, To: open.Last + 1}, func(v batch.View) (bool, error) {
		seg.Last, seg.MaxTimestamp = v.LastOffset(), max(seg.MaxTimestamp, v.MaxTimestamp())
		return true, nil
	})
	if err != nil {
		return err
	}
	history, err := epochs.Parse(checkpoint)
	if err == nil && seg.Last < seg.Start {
		err = fmt.Errorf("it has no batch at or after offset %d", from)
	}
	if err != nil {
		return corrupt(s.layout.folder(seg.Partition)+segmentName(seg), "%v", err)
	}
	seg.Epochs = epochsWithin(history, seg.Start, seg.Last+1)
	return nil
}

func epochsWithin(h *epochs.History, from, to ids.Offset) []epochs.Entry {
	h.TruncateEnd(to)
	h.TruncateStart(from)
	return h.Entries()
}
