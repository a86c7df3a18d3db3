package rebuild

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// The values of Options.History.
const Older, Newer = "older", "newer"

var errTwoHistories = errors.New("the store has two histories, as after an unclean election or a return to a copy of the disks; choose one with --history older or --history newer")

// History is one of two logs that a store has for a partition. They share the offsets before Start.
type History struct {
	History   string    `json:"history"` // older or newer
	Start     int64     `json:"start"`
	End       int64     `json:"end"`
	FirstCopy time.Time `json:"firstCopy"`
	LastCopy  time.Time `json:"lastCopy"`
	Chosen    bool      `json:"chosen"`
}

// conflict has two segments that cannot be in one log.
type conflict struct{ a, b *catalog.Segment }

func (conflict) Error() string { return errTwoHistories.Error() }
func (conflict) Unwrap() error { return errTwoHistories }

// chooseHistory calls choose for the segments of the wanted history. Without a choice, two histories are an error.
func (p *Partition) chooseHistory(ctx context.Context, read stateReader, wanted string) (damage, err error) {
	stored := len(p.segments)
	defer func() { p.Segments, p.Unused = len(p.segments), stored-len(p.segments) }()
	for {
		all := p.segments
		damage, err = p.choose(ctx, read, wanted)
		c, found := errors.AsType[conflict](err)
		if !found {
			return damage, err
		}
		if p.segments = p.addHistories(c, all, wanted); wanted == "" {
			return damage, err
		}
	}
}

// addHistories describes the two histories of a conflict, and returns the segments of the wanted one, if any.
func (p *Partition) addHistories(c conflict, all []*catalog.Segment, wanted string) []*catalog.Segment {
	shared, old, recent := c.split(all)
	p.Histories = append(p.Histories, describeHistory(Older, wanted, old), describeHistory(Newer, wanted, recent))
	switch wanted {
	case Older:
		p.rejected = append(p.rejected, recent...)
		return append(shared, old...)
	case Newer:
		p.rejected = append(p.rejected, old...)
		return append(shared, recent...)
	}
	return nil
}

// split divides segments at the time when the copies went back to an earlier offset. Each of the two histories has one segment of the conflict.
func (c conflict) split(all []*catalog.Segment) (shared, old, recent []*catalog.Segment) {
	slices.SortFunc(all, func(a, b *catalog.Segment) int {
		return cmp.Or(cmp.Compare(a.EventTime, b.EventTime), cmp.Compare(a.Start, b.Start))
	})
	i := slices.IndexFunc(all, func(s *catalog.Segment) bool { return s.ID == c.a.ID })
	j := slices.IndexFunc(all, func(s *catalog.Segment) bool { return s.ID == c.b.ID })
	first, cut := min(i, j), max(i, j)
	for k := cut - 1; k > first; k-- {
		if all[k].Start < all[cut].Start {
			cut = k
		}
	}
	for _, s := range all[:cut] {
		if s.Last < min(all[cut].Start, all[first].Start) {
			shared = append(shared, s)
		} else {
			old = append(old, s)
		}
	}
	return shared, old, all[cut:]
}

func describeHistory(name, wanted string, byTime []*catalog.Segment) History {
	h := History{History: name, Chosen: name == wanted, Start: math.MaxInt64,
		FirstCopy: time.UnixMilli(byTime[0].EventTime).UTC(), LastCopy: time.UnixMilli(byTime[len(byTime)-1].EventTime).UTC()}
	for _, s := range byTime {
		h.Start, h.End = min(h.Start, int64(s.Start)), max(h.End, int64(s.Last)+1)
	}
	return h
}

// compareOverlaps returns a conflict if two segments have different batches for one offset and leader epoch. Their descriptions do not
// show that if they were rolled at different offsets.
func compareOverlaps(ctx context.Context, read stateReader, segments []*catalog.Segment) error {
	slices.SortStableFunc(segments, func(a, b *catalog.Segment) int { return cmp.Compare(a.Start, b.Start) })
	for i, a := range segments {
		for j := i + 1; j < len(segments) && segments[j].Start <= a.Last; j++ {
			b := segments[j]
			at := min(a.Last, b.Last)
			if !slices.Equal(catalog.EpochsOf(a.Epochs, at, at+1), catalog.EpochsOf(b.Epochs, at, at+1)) {
				continue
			}
			var sums []uint32
			for _, s := range []*catalog.Segment{a, b} {
				err := read.EachBatch(ctx, catalog.Piece{Segment: s, From: at, To: at + 1}, func(v batch.View) (bool, error) {
					sums = append(sums, v.CRC())
					return false, nil
				})
				if err != nil && !remote.IsDamage(err) {
					return err
				}
			}
			if len(sums) == 2 && sums[0] != sums[1] {
				return conflict{a, b}
			}
		}
	}
	return nil
}
