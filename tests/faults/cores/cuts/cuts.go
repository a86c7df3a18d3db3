// Package cuts plans network partitions that both simulations use.
package cuts

import "math/rand/v2"

// InRing reports whether two of n nodes on a circle reach each other. Each node reaches a majority, but no two
// nodes reach the same majority. On a circle of three nodes, all would be neighbours, so the link between two
// of them is blocked.
func InRing(a, b, n int) bool {
	d := max(a-b, b-a)
	if n == 3 {
		return d < 2
	}
	return min(d, n-d) <= (n/2+1)/2
}

// Isolation is a period in which a node reaches no other node.
type Isolation struct {
	Node      int   // index of the node
	After, Ms int64 // the beginning, counted from now, and the length
}

// Swizzle isolates some of n nodes one after another and reconnects them in a different order (FoundationDB's
// swizzle-clogging). When a node is reconnected, some of the other nodes have continued without it, and others
// still have an older state. There must be at least two nodes.
func Swizzle(rnd *rand.Rand, n int) (out []Isolation) {
	order := rnd.Perm(n)[:2+rnd.Int64N(int64(n)-1)]
	at := int64(0)
	began := map[int]int64{}
	for _, i := range order {
		began[i] = at
		at += rnd.Int64N(401)
	}
	rnd.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, i := range order {
		at += rnd.Int64N(401)
		out = append(out, Isolation{i, began[i], at - began[i]})
	}
	return out
}
