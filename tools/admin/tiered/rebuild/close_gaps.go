package rebuild

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

var errHidden = errors.New("the log has gone on without some segments of the store, and uses their offsets again; copy them to another store, and restore them in another cluster")

var errOtherHistory = errors.New("the cluster has the other history; to get this one, restore a copy of the store in another cluster")

// planRefills finds the segments that close gaps in topics that exist, as after the loss of __remote_log_metadata.
func (r *restorer) planRefills(ctx context.Context) error {
	list := r.with(Exists)
	found, err := admin.DescribeTopics(ctx, r.cl, names(list))
	if err != nil || len(list) == 0 {
		return err
	}
	var all []ids.TopicPartition
	for _, t := range list {
		all = append(all, found.Partitions(t.Topic)...)
	}
	starts, localStarts := found.ListOffsets(ctx, r.cl, all, admin.LogStart), found.ListOffsets(ctx, r.cl, all, admin.LocalStart)
	hidden, err := tiered.HiddenSegments(ctx, r.cl, found, all)
	if err != nil {
		return err
	}
	ends := found.ListOffsets(ctx, r.cl, all, admin.LogEnd)
	if r.metadata == nil {
		if r.metadata, err = tiered.ReadMetadata(ctx, r.cl); err != nil {
			return err
		}
	} else if err := r.metadata.CatchUp(ctx); err != nil {
		return err
	}
	for _, t := range list {
		var records []catalog.Record
		for _, p := range t.Partitions {
			tp := p.id.TopicPartition
			t.fail(admin.PartitionError(tp, cmp.Or(found.CheckLeader(tp), starts[tp].Err, localStarts[tp].Err)))
			if t.Result == Failed {
				break
			}
			if hidden[tp] > 0 || ends[tp].Err == nil && ends[tp].Offset < p.End {
				t.fail(admin.PartitionError(tp, errHidden))
			}
			known, epoch := r.metadata.Log(p.id), ids.LeaderEpoch(found[t.Topic].Partitions[p.Partition].LeaderEpoch)
			gaps := tiered.Gaps(known.Entries(), ids.Offset(starts[tp].Offset), ids.Offset(localStarts[tp].Offset))
			p.deletedBefore, p.unreadable = ids.Offset(starts[tp].Offset), nil
			p.skipped = slices.DeleteFunc(p.skipped, func(o remote.Stored) bool { // a broker is copying or deleting them
				return known.State(o.ID) == catalog.CopyStarted || known.State(o.ID) == catalog.DeleteStarted
			})
			if p.hasOtherHistory(known, gaps) {
				t.fail(admin.PartitionError(tp, errOtherHistory))
			}
			for _, g := range gaps {
				if view := (catalog.View{Pieces: p.pieces}); view.Missing(g.From, g.To) > 0 {
					p.unreadable = append(p.unreadable, admin.OffsetRange{Start: int64(g.From), End: int64(g.To)})
				}
			}
			records = append(records, p.refill(known, gaps, epoch)...)
		}
		if t.Result == Exists && len(records) > 0 {
			t.Result, t.exists, r.records = Possible, true, append(r.records, records...)
		}
	}
	return nil
}

// hasOtherHistory reports whether the cluster has a rejected segment, and lacks a chosen one although it has no gap there.
func (p *Partition) hasOtherHistory(known *catalog.Log, gaps defects.List) bool {
	return slices.ContainsFunc(p.rejected, func(s *catalog.Segment) bool { return known.State(s.ID) == catalog.CopyFinished }) &&
		slices.ContainsFunc(p.segments, func(s *catalog.Segment) bool {
			return known.State(s.ID) == catalog.DeleteFinished && s.Last >= p.deletedBefore && !inGap(s, gaps)
		})
}

func inGap(s *catalog.Segment, gaps defects.List) bool {
	return slices.ContainsFunc(gaps, func(g defects.Defect) bool { return s.Start < g.To && g.From <= s.Last })
}

// refill returns the records of the chosen segments that have offsets in the gaps.
func (p *Partition) refill(known *catalog.Log, gaps defects.List, epoch ids.LeaderEpoch) (out []catalog.Record) {
	for _, s := range p.segments {
		if known.State(s.ID) == catalog.DeleteStarted || !inGap(s, gaps) {
			continue
		}
		own := epoch-s.LastEpoch() < catalog.RestoreEpochMargin // not from before a restore
		out = append(out, catalog.Recovered(s, own, time.Now().UnixMilli())...)
	}
	return out
}
