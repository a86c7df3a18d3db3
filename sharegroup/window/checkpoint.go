package window

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxCheckpointBatches is the size up to which a checkpoint lists all finished records. With the changes until the next
// one, the stored state then fits into a batch of 1 MiB.
const maxCheckpointBatches = 2 * (maxUnfinished + refillRecords)

// Update returns the write that stores changes of the window. The caller sets its epochs and its sequence, and calls
// CheckpointFailed if it has a checkpoint and fails.
func (w *Window) Update(changes []deliverystate.Batch) deliverystate.State {
	var u deliverystate.State
	if p := w.parked; p == nil {
		u.Batches = w.Merge()
	} else if p.end > 0 && (w.unmerged() > maxUnmerged || p.unstored > maxUnfinished || p.partial && !p.loading() && p.count <= maxUnfinished/2) {
		u.Batches, u.Checkpoint = w.checkpoint(p.count <= maxUnfinished)
	}
	return w.withChanges(u, changes)
}

// Replacement is like Update, but returns the whole state.
func (w *Window) Replacement(changes []deliverystate.Batch) deliverystate.State {
	u := deliverystate.State{Replaces: true}
	if p := w.parked; p != nil && p.end > 0 {
		u.Batches, u.Checkpoint = w.checkpoint(p.count <= maxUnfinished)
	} else {
		u.Batches = p.batches(&w.runList, false)
	}
	return w.withChanges(u, changes)
}

func (w *Window) withChanges(u deliverystate.State, changes []deliverystate.Batch) deliverystate.State {
	if len(u.Batches) > 0 {
		changes = deliverystate.Combine(u.Batches, changes, ids.NoOffset)
	}
	u.StartOffset, u.DeliveryCompleteCount, u.Batches = w.Start(), w.Finished(), changes
	return u
}

// CheckpointFailed makes the next write a checkpoint, because the stored state grows without one.
func (w *Window) CheckpointFailed() {
	if w.parked != nil {
		w.parked.unstored = maxUnfinished + 1
	}
}

// checkpoint returns the whole state of a window that parks records. If `complete` is true and there is room, the batches
// also have the finished records that the checkpoint implies, for brokers that ignore it.
func (w *Window) checkpoint(complete bool) ([]deliverystate.Batch, deliverystate.Checkpoint) {
	p := w.parked
	w.implyFinished()
	out := p.batches(&w.runList, complete)
	if complete && len(out) > maxCheckpointBatches {
		out, complete = p.batches(&w.runList, false), false
	}
	p.unstored, p.partial = 0, p.loading() || !complete && p.count > maxUnfinished/2
	c := deliverystate.Checkpoint{End: p.end, Mark: p.mark}
	if p.fullFrom < p.end {
		c.End, c.FullEnd = p.fullFrom, p.end
	}
	return out, c
}

// implyFinished adds the finished runs to the implied ones, unless a record in them may be after the mark.
func (w *Window) implyFinished() {
	p := w.parked
	p.pruneExceptions(&w.runList)
	kept := []Range{{p.end, math.MaxInt64}}
	if p.loading() {
		kept = append(kept, Range{p.unread.From, p.unread.To - 1})
	}
	for _, e := range p.exceptions {
		kept = append(kept, e.Range)
	}
	slices.SortFunc(kept, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	for i := range w.runs {
		r := &w.runs[i]
		for kept[0].Last < r.first {
			kept = kept[1:]
		}
		if r.finished() && !r.implied {
			r.record = impliedRecord
			r.implied = kept[0].First >= w.endOf(i)
		}
	}
	w.settle()
}

// batches returns the runs in their stored form. It includes changes that are being stored, because it replaces their writes.
// p may be nil.
func (p *parking) batches(l *runList, complete bool) (out changes) {
	for i := range l.runs {
		switch r, to := &l.runs[i], l.endOf(i); {
		case !r.finished():
			out.add(r.first, to, r.next, r.storedCount(r.next))
		case !r.implied:
			out.add(r.first, to, acknowledged, math.MaxInt16)
		case complete:
			p.addFinished(&out, r.first, min(to, p.unread.From))
			p.addFinished(&out, max(r.first, p.unread.To), to)
		}
	}
	return out
}

// addFinished adds the offsets in [from, to) that are not parked.
func (p *parking) addFinished(out *changes, from, to ids.Offset) {
	for from < to {
		end := to
		if d, found := p.first(from, to); found {
			end = d.Offset
		}
		if from < end {
			out.add(from, end, acknowledged, math.MaxInt16)
		}
		from = end + 1
	}
}
