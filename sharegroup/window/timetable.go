package window

import (
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// pageSize is about the square root of MaxParked, because the removal of the earliest record searches one page and the list of pages.
const pageSize = 1024

// timetable is a set of records that can be searched by offset and by time. A record takes 16 bytes.
type timetable struct {
	pages    []page // by offset; none is empty
	count    int
	earliest deliverystate.Due // valid if count > 0
}

type page struct {
	records  []deliverystate.Due // by offset
	earliest deliverystate.Due
}

func earlier(a, b deliverystate.Due) deliverystate.Due {
	if a.After(b) {
		return b
	}
	return a
}

// search returns the position of the first record at or after an offset. Without such a record, i is len(t.pages).
func (t *timetable) search(off ids.Offset) (i, j int) {
	i = sort.Search(len(t.pages), func(i int) bool { list := t.pages[i].records; return list[len(list)-1].Offset >= off })
	if i < len(t.pages) {
		list := t.pages[i].records
		j = sort.Search(len(list), func(j int) bool { return list[j].Offset >= off })
	}
	return i, j
}

// first returns the first record in [from, to).
func (t *timetable) first(from, to ids.Offset) (d deliverystate.Due, found bool) {
	i, j := t.search(from)
	if i == len(t.pages) {
		return d, false
	}
	d = t.pages[i].records[j]
	return d, d.Offset < to
}

// add adds a record whose offset is not in the set. Records that are added in the order of their offsets fill whole pages.
func (t *timetable) add(d deliverystate.Due) {
	i, j := t.search(d.Offset)
	if j > 0 {
		list := t.pages[i].records
		t.pages = slices.Replace(t.pages, i, i+1, newPage(slices.Clone(list[:j])), newPage(slices.Clone(list[j:])))
		i++
	}
	if i == 0 || len(t.pages[i-1].records) == pageSize {
		t.pages = slices.Insert(t.pages, i, page{earliest: d})
		i++
	}
	p := &t.pages[i-1]
	if p.records, p.earliest = append(p.records, d), earlier(p.earliest, d); len(p.records) == pageSize {
		p.records = slices.Clone(p.records) // without the reserve of append
	}
	if t.count++; t.count == 1 || t.earliest.After(d) {
		t.earliest = d
	}
}

func newPage(records []deliverystate.Due) page {
	p := page{records, records[0]}
	for _, d := range records {
		p.earliest = earlier(p.earliest, d)
	}
	return p
}

// remove removes the records in [from, to), and returns their number. It joins and shrinks pages, so that the memory
// follows the number of records.
func (t *timetable) remove(from, to ids.Offset) (removed int) {
	for i, j := t.search(from); i < len(t.pages) && t.pages[i].records[j].Offset < to; i, j = t.search(from) {
		list, end := t.pages[i].records, i+1
		k := sort.Search(len(list), func(k int) bool { return list[k].Offset >= to })
		list, removed = slices.Delete(list, j, k), removed+k-j
		switch {
		case len(list) == 0:
			t.pages = slices.Delete(t.pages, i, end)
			continue
		case i > 0 && len(t.pages[i-1].records)+len(list) <= pageSize:
			list, i = slices.Concat(t.pages[i-1].records, list), i-1
		case len(list) < cap(list)*3/4:
			list = slices.Clone(list)
		}
		t.pages = slices.Replace(t.pages, i, end, newPage(list))
	}
	if t.count -= removed; removed > 0 && t.count > 0 {
		t.earliest = t.pages[0].earliest
		for i := range t.pages {
			t.earliest = earlier(t.earliest, t.pages[i].earliest)
		}
	}
	return removed
}
