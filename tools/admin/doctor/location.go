package doctor

import (
	"fmt"
	"slices"
)

// location is the Where of a finding, with the nodes that it stands for. The name of a long list leaves some out.
type location struct {
	name  string
	nodes []int32
}

func atNode[ID ~int32](role string, id ID) location {
	return location{fmt.Sprint(role, " ", id), []int32{int32(id)}}
}

func locationOf(nodes ...nodeReport) (l location) {
	var names []string
	for _, n := range nodes {
		names = append(names, nameOf(n))
		l.nodes = append(l.nodes, int32(n.Node))
	}
	l.name = nameList(names)
	return l
}

func (l location) advertising(address string) location {
	return location{l.name + " advertises " + address, l.nodes}
}

// addAt is add for a finding on some nodes.
func (r *Report) addAt(state State, where location, problem, fix string, blamed ...int32) {
	r.addFinding(Finding{Where: where.name, Problem: problem, Fix: fix, State: state, at: &where}, blamed)
}

// About returns the findings that are on a node, or blame it.
func (r *Report) About(node int32) (out []Finding) {
	for _, f := range r.Findings {
		isOnNode := f.at != nil && slices.Contains(f.at.nodes, node)
		if isOnNode || slices.Contains(r.Nodes[f], node) {
			out = append(out, f)
		}
	}
	return out
}
