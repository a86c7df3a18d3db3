package defects

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func hole(from, to ids.Offset) Defect {
	return Defect{Kind: Hole, Segment: from / 10 * 10, From: from, To: to}
}

func sample() (l List) {
	damage, end := Defect{Kind: Damage, Pos: 70, To: 10}, Defect{Kind: LostEnd, From: 55, To: 60}
	for _, d := range []Defect{hole(40, 50), damage, hole(15, 20), end, hole(20, 30), hole(12, 20)} {
		l.Put(d)
	}
	return l
}

func TestHolesAreInOrderAndOncePerSegment(t *testing.T) {
	l := sample()
	if got := l.Of(Hole); !slices.Equal(got, List{hole(12, 20), hole(20, 30), hole(40, 50)}) {
		t.Errorf("the holes are %v", got)
	}
	if l.At(0, 70) == nil || l.At(0, 71) != nil || l.In(0, Hole) != nil || l.LostEnd().To != 60 {
		t.Errorf("the list is %v", l)
	}
}

func TestLogStartShortensOnlyHoles(t *testing.T) {
	l := sample().From(25)
	if got := l.Of(Hole); len(got) != 2 || got[0].From != 25 || !l.Has(Damage) || l.LostEnd().From != 55 {
		t.Errorf("the list is %v", l)
	}
}

func TestFirstStoredPassesAdjacentHoles(t *testing.T) {
	for from, want := range map[ids.Offset]ids.Offset{0: 0, 11: 11, 12: 30, 29: 30, 30: 30, 45: 50, 55: 55} {
		if got := sample().FirstStored(from); got != want {
			t.Errorf("from %d: %d, want %d", from, got, want)
		}
	}
}

func TestResultsSurviveChangesOfTheList(t *testing.T) {
	l := sample()
	found := l.In(20, Hole)
	if !l.Remove(Hole, func(d Defect) bool { return d.Segment < 30 }) || l.Count(Hole) != 1 || *found != hole(20, 30) {
		t.Errorf("the list is %v, and the earlier result %v", l, found)
	}
}
