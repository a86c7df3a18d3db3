package invariant

import "testing"

func TestCheckPanicsWithContext(t *testing.T) {
	defer func() {
		if got := recover(); got != Violation("match 3 < next 2") {
			t.Fatalf("recovered %v", got)
		}
	}()
	Check(true, "never formatted")
	Check(false, "match %d < next %d", 3, 2)
}

func TestCountStateCountsOnlyTrueConditions(t *testing.T) {
	before := Reached()["twice"] // all tests of the process share the counts
	CountState(false, "never")
	CountState(true, "twice")
	CountState(true, "twice")
	if r := Reached(); r["twice"] != before+2 || r["never"] != 0 {
		t.Fatalf("reached %v", r)
	}
}
