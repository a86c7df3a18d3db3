// Package defects describes the records that a log lacks although nobody has deleted them. A partlog.Log has one List of
// them. The log finds and patches defects; package broker/replica/integrity decides what to do about them.
//
// The package is pure.
package defects

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Kind says how the records are absent.
type Kind uint8

const (
	// Hole: the file of a sealed segment was removed or shortened. Readers stop at From.
	Hole Kind = iota + 1
	// Damage: a batch fails its verification. It stays in its file, and readers stop before it.
	Damage
	// LostEnd: the log ends before an offset that was durable, or its folder is gone. New records get these offsets.
	LostEnd
	// RemoteGap: no segment of remote storage has these offsets before the local start. Only the catalog shows it, so it is
	// never in the list of a log.
	RemoteGap
)

// Defect describes the offsets [From, To). A damaged batch begins somewhere among them, because its header may be wrong.
type Defect struct {
	Kind     Kind
	From, To ids.Offset
	// Certain is false for a short file that is not known to be flushed: a power cut may have removed its end.
	Certain bool
	Segment ids.Offset // the base offset; set for a Hole and for Damage

	// These fields describe a Hole, for the list of segments.
	Size    int64 // of the complete file in bytes, as far as that is known
	Flushed bool  // the list says that the segment was flushed

	// These fields describe Damage.
	Pos    int64 // of the batch in its file
	NoCopy bool  // no replica has a copy, so nothing waits for the repair
}

// Empty reports whether the range has no offset, as in the zero value.
func (d Defect) Empty() bool { return d.From >= d.To }

// List has at most one Hole for each segment, in the order of their offsets, and at most one LostEnd. Damage is in the
// order in which it was found. Results never share memory with the list, because reading a file may change it.
type List []Defect

// Of returns the defects of one kind.
func (l List) Of(kind Kind) (out List) {
	for _, d := range l {
		if d.Kind == kind {
			out = append(out, d)
		}
	}
	return out
}

// Count returns the number of defects of one kind.
func (l List) Count(kind Kind) (n int) {
	for i := range l {
		if l[i].Kind == kind {
			n++
		}
	}
	return n
}

// Has reports whether there is a defect of this kind.
func (l List) Has(kind Kind) bool { return l.Count(kind) > 0 }

// In returns the first defect of a kind in the segment with this base offset, or nil.
func (l List) In(segment ids.Offset, kind Kind) *Defect {
	for i := range l {
		if l[i].Kind == kind && l[i].Segment == segment {
			return new(l[i])
		}
	}
	return nil
}

// At returns the damage at a position of a segment, or nil.
func (l List) At(segment ids.Offset, pos int64) *Defect {
	if i := slices.IndexFunc(l, Defect{Kind: Damage, Segment: segment, Pos: pos}.samePlace); i >= 0 {
		return new(l[i])
	}
	return nil
}

func (d Defect) samePlace(other Defect) bool {
	return d.Kind == other.Kind && d.Segment == other.Segment && d.Pos == other.Pos
}

// LostEnd returns the defect of that kind, or an empty one.
func (l List) LostEnd() Defect {
	if d := l.In(0, LostEnd); d != nil {
		return *d
	}
	return Defect{}
}

// From returns the list for a log that starts at an offset: its holes begin there at the earliest. Earlier damage is
// kept, because its header may hide the batches after it.
func (l List) From(start ids.Offset) (out List) {
	for _, d := range l {
		if d.Kind == Hole {
			d.From = max(d.From, start)
		}
		if d.Kind != Hole || !d.Empty() {
			out = append(out, d)
		}
	}
	return out
}

// FirstStored returns the first offset at or after `from` that is in no hole.
func (l List) FirstStored(from ids.Offset) ids.Offset {
	for _, d := range l {
		if d.Kind == Hole && d.From <= from && from < d.To {
			from = d.To
		}
	}
	return from
}

// Put adds a defect, or replaces the one of its kind at the same place.
func (l *List) Put(d Defect) {
	if i := slices.IndexFunc(*l, d.samePlace); i >= 0 {
		(*l)[i] = d
		return
	}
	at := slices.IndexFunc(*l, func(other Defect) bool { return d.Kind == Hole && other.Kind == Hole && other.Segment > d.Segment })
	if at < 0 {
		at = len(*l)
	}
	*l = slices.Insert(*l, at, d)
}

// Remove removes the defects of a kind that match, and reports whether there were any.
func (l *List) Remove(kind Kind, match func(Defect) bool) bool {
	n := len(*l)
	*l = slices.DeleteFunc(*l, func(d Defect) bool { return d.Kind == kind && match(d) })
	return len(*l) < n
}
