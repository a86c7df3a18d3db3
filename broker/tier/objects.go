package tier

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// This file lists and deletes the objects of the store, for retention, purges and sweeps.

// logDeleted takes segments of one partition, in the order of their starts.
func (st *store) logDeleted(segments []*catalog.Segment, why deletion.Reason) {
	st.o.Logger.Info("Segments were deleted from remote storage",
		zap.Stringer("partition", segments[0].Partition.TopicPartition), zap.Stringer("reason", why),
		zap.Int("segments", len(segments)), zap.Int64("first_offset", int64(segments[0].Start)),
		zap.Int64("last_offset", int64(segments[len(segments)-1].Last)))
}

// maxDeleteErrors is the number of failures in a row after which the store is assumed to be away. A single segment that cannot
// be deleted does not keep the others.
const maxDeleteErrors = 2

// deleteMarked deletes the objects of up to deleteBatch segments whose deletion has begun, and finishes it.
func (st *store) deleteMarked(ctx context.Context, s *shard, segments []catalog.Entry,
	why func(catalog.Entry) deletion.Reason) (failure error) {
	deleted := map[deletion.Reason][]*catalog.Segment{}
	defer func() {
		for reason, list := range deleted {
			st.logDeleted(list, reason)
		}
	}()
	var records []catalog.Record
	inRow := 0
	for _, e := range segments {
		st.mu.Lock()
		state := s.catalog.Log(e.Partition.Key()).State(e.ID)
		st.mu.Unlock()
		if state != catalog.DeleteStarted {
			continue
		}
		err := st.o.Storage.Delete(ctx, e.Segment, why(e))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		st.count(e.Partition.Topic, func(c *Counters) {
			c.DeleteRequests++
			if err != nil {
				c.DeleteErrors++
			}
		})
		if err == nil {
			deleted[why(e)] = append(deleted[why(e)], e.Segment)
			records = append(records, catalog.Updated(e.Segment, catalog.DeleteFinished, st.o.Node, st.nowMs()))
			inRow = 0
			continue
		}
		failure = cmp.Or(failure, err)
		inRow++
		if inRow == maxDeleteErrors {
			break
		}
	}
	if len(records) > 0 {
		return cmp.Or(s.write(ctx, records...), failure)
	}
	return failure
}

// objectsIn returns the segments in the store that have one of the given states; DeleteFinished stands for no record. A record
// precedes each upload, so the catalog is read to its end after the listing.
func (st *store) objectsIn(ctx context.Context, s *shard, p catalog.Partition,
	states ...catalog.State) (found []remote.Stored, err error) {
	other := func(o remote.Stored) bool {
		st.mu.Lock()
		defer st.mu.Unlock()
		return !slices.Contains(states, s.catalog.Log(p.Key()).State(o.ID))
	}
	err = st.o.Storage.Stored(ctx, p, func(o remote.Stored) error {
		if !other(o) {
			found = append(found, o)
		}
		return nil
	})
	if err == nil && len(found) > 0 {
		err = s.catchUp(ctx)
	}
	return slices.DeleteFunc(found, other), err
}

// removeOrphans removes unfinished uploads, and the objects for which `reason` returns true, if they are older than `before`. It
// calls that function with mu.
func (st *store) removeOrphans(ctx context.Context, p catalog.Partition, unknown []remote.Stored, before time.Time,
	reason func(remote.Stored) (deletion.Reason, bool)) error {
	for _, o := range unknown {
		st.mu.Lock()
		why, orphan := reason(o)
		st.mu.Unlock()
		if !orphan || !o.Modified.Before(before) {
			continue
		}
		if err := st.o.Storage.Remove(ctx, o, why); err != nil {
			return err
		}
		st.count(p.Topic, func(c *Counters) { c.Orphans++ })
		st.o.Logger.Info("Removed the leftovers of a failed upload from remote storage",
			zap.Stringer("reason", why), zap.Strings("objects", o.Keys), zap.Int64("bytes", o.Bytes))
	}
	return st.o.Storage.AbortUploads(ctx, p, before)
}
