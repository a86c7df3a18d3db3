package window

import (
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Preceding checks a claim against the group's order. It returns ErrOvertakes if an earlier record with one of its keys is
// neither finished nor claimed. Otherwise it returns the claims that have such records. Each of them must be committed,
// or be part of the same transaction. The ranges are sorted, and there is at least one.
func (w *Window) Preceding(id string, ranges []Range, s *Settings) (before []Claim, err error) {
	names := map[string]bool{}
	note := func(r *run) {
		if r.next == claimed {
			names[r.member] = r.member != id
		} else if r.next < archiving {
			err = ErrOvertakes
		}
	}
	switch last := ranges[len(ranges)-1].Last; {
	case s.Order == Unordered || last >= w.end:
	case s.Order == ByKey && last < w.index.end:
		w.eachEarlierOfKeys(ranges, note)
	case s.Order == ByPartition || s.PerKey > 1:
		// A new leader may not have read the keys yet. With PerKey 1 it needs none: each delivered record is the first of its key.
		for i := 0; i < len(w.runs) && w.runs[i].first < last; i++ {
			if !covers(ranges, w.runs[i].first, min(w.endOf(i)-1, last)) {
				note(&w.runs[i])
			}
		}
	}
	if err != nil || len(names) == 0 {
		return nil, err
	}
	return slices.DeleteFunc(w.Claims(), func(c Claim) bool { return !names[c.ID] }), nil
}

// eachEarlierOfKeys calls f for each record outside the ranges whose key a later record in the ranges has.
func (w *Window) eachEarlierOfKeys(ranges []Range, f func(*run)) {
	later, last := map[uint64]bool{}, ranges[len(ranges)-1].Last
	for _, k := range slices.Backward(w.index.keys) {
		switch {
		case k.Offset > last || k.Offset < w.Start():
		case covers(ranges, k.Offset, k.Offset):
			later[k.Hash] = true
		case later[k.Hash]:
			f(&w.runs[w.find(k.Offset)])
		}
	}
}

// covers reports whether one of the sorted ranges has the offsets from first to last.
func covers(ranges []Range, first, last ids.Offset) bool {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].Last >= last })
	return i < len(ranges) && ranges[i].First <= first
}
