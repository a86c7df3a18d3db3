package distinct

import (
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

type element struct {
	name     string
	position int
}

func nameOf(e *element) string { return e.name }

func TestAgreesWithNaiveModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list, want []element
		var names, wantNames []string
		for i, n := range rapid.SliceOf(rapid.IntRange(0, 40)).Draw(t, "names") {
			e := element{strconv.Itoa(n), i}
			list, names = append(list, e), append(names, e.name)
			if first := slices.Index(wantNames, e.name); first >= 0 {
				want[first] = e
			} else {
				want, wantNames = append(want, e), append(wantNames, e.name)
			}
		}
		if got := HasDuplicates(list, nameOf); got != (len(want) < len(list)) {
			t.Errorf("HasDuplicates: %v", got)
		}
		if got := LastByKey(list, nameOf); !slices.Equal(got, want) {
			t.Errorf("LastByKey: %v, want %v", got, want)
		}
		if got := Values(names); !slices.Equal(got, wantNames) {
			t.Errorf("Values: %v, want %v", got, wantNames)
		}
	})
}

func TestOneAllocationPerList(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	list := make([]element, 10_000)
	for i := range list {
		list[i].name = strconv.Itoa(i)
	}
	if n := testing.AllocsPerRun(5, func() { HasDuplicates(list, nameOf); LastByKey(list, nameOf) }); n > 2 {
		t.Errorf("%v allocations in two calls", n)
	}
}
