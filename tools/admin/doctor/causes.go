package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/human"
)

// Cause is a finding, with the findings that follow from it.
type Cause struct {
	Finding
	Effects []Finding
}

// ByCause puts a finding below a fenced broker if each node that it blames is fenced, or is silent as the caller knows.
func (r *Report) ByCause(isSilent func(node int32) bool) (causes []Cause) {
	fenced := map[int32]int{} // indexes in causes
	for _, f := range r.Findings {
		if f.State == BrokerFenced {
			fenced[r.Nodes[f][0]] = len(causes)
			causes = append(causes, Cause{Finding: f})
		}
	}
	isFenced := func(id int32) bool { _, ok := fenced[id]; return ok }
	runs := func(id int32) bool { return !isFenced(id) && !isSilent(id) }
	for _, f := range r.Findings {
		nodes := r.Nodes[f]
		switch i := slices.IndexFunc(nodes, isFenced); {
		case f.State == BrokerFenced:
		case i >= 0 && !slices.ContainsFunc(nodes, runs):
			c := &causes[fenced[nodes[i]]]
			c.Effects = append(c.Effects, f)
		default:
			causes = append(causes, Cause{Finding: f})
		}
	}
	return causes
}

// String returns the findings by their causes, one a line.
func (r *Report) String() string {
	var out strings.Builder
	for _, c := range r.ByCause(func(int32) bool { return false }) {
		fmt.Fprintln(&out, c.Finding)
		for _, f := range c.Effects {
			if len(r.Nodes[f]) > 1 || f.State == NoLeader || f.State == MoveStuck {
				fmt.Fprintf(&out, "  %v\n", f)
			} else {
				fmt.Fprintf(&out, "  %s: %s. [%s]\n", human.Text(f.Where), human.Text(f.Problem), f.State)
			}
		}
	}
	return out.String()
}
