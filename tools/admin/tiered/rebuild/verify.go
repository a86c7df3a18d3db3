package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

// verify checks the objects of the chosen segments, and rebuilds missing indexes. It returns an error for each segment that cannot be read.
func (o *Options) verify(ctx context.Context, store *remote.Storage, list []*Topic) error {
	var all []error
	for _, t := range list {
		for _, p := range t.Partitions {
			errs := make([]error, len(p.pieces))
			tiered.InParallel(len(errs), func(i int) { errs[i] = store.Verify(ctx, p.pieces[i].Segment, o.Deep) })
			// A marker aborts only a transaction that is known to be open. Indexes that are built without the producers' state
			// would therefore let the aborted records in a gap count as committed, once that is closed.
			stateLost := false
			for i, err := range errs {
				s := p.pieces[i].Segment
				if stateLost = err != nil && (stateLost || p.followsGap(p.pieces[i])); err != nil && store.LacksIndexes(ctx, s) {
					if stateLost {
						err = fmt.Errorf("%w; the indexes can be rebuilt when the gap before them is closed, or the records up to its end are deleted", err)
					} else if !o.Execute {
						err = fmt.Errorf("%w; --execute rebuilds the indexes", err)
					} else if err = p.rebuild(ctx, store, s); err == nil {
						o.Notice(fmt.Sprintf("%v: the indexes of the offsets %d to %d were rebuilt.", p.id.TopicPartition, s.Start, s.Last))
					}
				}
				if err != nil && s.Last >= p.deletedBefore {
					all = append(all, admin.PartitionError(p.id.TopicPartition, fmt.Errorf("offsets %d to %d: %w", s.Start, s.Last, err)))
				}
			}
		}
	}
	return errors.Join(all...)
}

// followsGap reports whether a piece begins at the end of a gap whose records may still return.
func (p *Partition) followsGap(piece catalog.Piece) bool {
	return piece.From > p.deletedBefore && slices.ContainsFunc(p.Gaps, func(g admin.OffsetRange) bool { return g.End == int64(piece.From) })
}

func (p *Partition) rebuild(ctx context.Context, store *remote.Storage, s *catalog.Segment) error {
	before := (&catalog.View{Pieces: p.pieces}).Before(s.Start)
	return store.RebuildIndexes(ctx, append(slices.Clip(before), catalog.Piece{Segment: s, From: s.Start, To: s.Last + 1}), p.epochs)
}
