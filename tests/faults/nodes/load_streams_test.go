package nodes

import "testing"

func TestOverlappingTenures(t *testing.T) {
	first := tenure{"a", "p", active, 10, 20}
	for other, want := range map[tenure]int{
		{"b", "q", active, 19, 30}:  1,
		{"b", "q", active, 1, 11}:   1,
		{"b", "q", active, 20, 30}:  0,
		{"b", "q", standby, 12, 15}: 0,
		{"b", "p", standby, 12, 15}: 1,
		{"b", "p", warmup, 1, 30}:   1,
	} {
		if got := overlapping([]tenure{first, {"c", "r", standby, 11, 12}, other}); len(got) != want {
			t.Errorf("%+v: got the pairs %+v, want %d", other, got, want)
		}
	}
}
