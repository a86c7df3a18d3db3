package deliverystate

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"math"
)

// Range is the offsets in [From, To).
type Range struct {
	From ids.Offset `json:"f"`
	To   ids.Offset `json:"t"`
}

// Backlog is the offsets of a partition that a group has not finished.
type Backlog struct {
	Key
	Ranges []Range // ordered, without overlaps; the last one ends at the largest offset
	// Before Implied.Limit, the Ranges also contain finished records. Only those in Listed are unfinished whatever their times.
	Implied Checkpoint `json:",omitzero"`
	Listed  []Range    `json:",omitempty"`
	Epoch   int32      `json:",omitempty"` // of the state; finished records stay finished within an epoch, unless the log loses them or a redrive returns them
	Epochs  Epochs     `json:",omitempty"` // of the state
}

// Backlog returns the backlog of a state.
func (s *State) Backlog(k Key) Backlog {
	out := Backlog{Key: k, Ranges: s.Unfinished(), Implied: s.Checkpoint, Epoch: s.StateEpoch, Epochs: s.Epochs}
	for _, b := range s.Batches {
		if b.First < s.Checkpoint.Limit() && b.DeliveryState != Acknowledged && b.DeliveryState != Archived {
			out.Listed = append(out.Listed, Range{b.First, b.Last + 1})
		}
	}
	return out
}

// Reopen makes all offsets from `end` on unfinished, and reports whether the backlog has changed. It keeps the memory of
// the ranges unchanged.
func (b *Backlog) Reopen(end ids.Offset) bool {
	if len(b.Ranges) == 0 || max(b.Ranges[len(b.Ranges)-1].From, b.Implied.Limit()) <= end {
		return false
	}
	b.Ranges = append(rangesBefore(b.Ranges, end), Range{end, math.MaxInt64})
	b.Listed, b.Implied = rangesBefore(b.Listed, end), b.Implied.truncate(end)
	return true
}

func rangesBefore(list []Range, end ids.Offset) (out []Range) {
	for _, r := range list {
		if r.From < end {
			out = append(out, Range{r.From, min(r.To, end)})
		}
	}
	return out
}

// Unfinished returns the ranges of a Backlog. It needs the batches of s: without them, it returns all offsets
// from the start offset on.
func (s *State) Unfinished() (out []Range) {
	at := s.StartOffset
	for _, b := range s.Batches {
		if b.DeliveryState != Acknowledged && b.DeliveryState != Archived || b.Last < at {
			continue
		}
		if b.First > at {
			out = append(out, Range{at, b.First})
		}
		at = b.Last + 1
	}
	return append(out, Range{at, math.MaxInt64})
}
