package quorum

import "github.com/gregorbroker/gregor/tests/faults/cores/cuts"

// Network partitions. A blocked link delays messages until it is unblocked. If the connection breaks
// while the link is blocked, the delayed messages are lost.

// blockFor blocks links for a while. At the end the delayed messages arrive, or, in half of the cases,
// the connections break.
func (w *world) blockFor(cut []*link, why Fault, ms int64) {
	for _, l := range cut {
		w.block(l, why)
	}
	breaks := w.chance(0.5)
	w.after(ms, func() {
		for _, l := range cut {
			if breaks && !w.healed {
				w.reset(l.from, l.to)
			}
			w.unblock(l)
		}
	})
}

// across returns the links in both directions between all nodes i and j for which apart(i, j) is true.
func (w *world) across(apart func(i, j int) bool) (cut []*link) {
	for i, a := range w.nodes {
		for j, b := range w.nodes {
			if i != j && apart(i, j) {
				cut = append(cut, w.link(a, b))
			}
		}
	}
	return cut
}

// halves separates the nodes into two groups.
func (w *world) halves() {
	in := make([]bool, len(w.nodes))
	for i := range in {
		in[i] = w.chance(0.5)
	}
	w.tell("partition %v", in)
	w.blockFor(w.across(func(i, j int) bool { return in[i] != in[j] }), Halves, w.between(100, 3000))
}

// isolate separates one node from all others.
func (w *world) isolate() {
	n := w.victim()
	w.tell("n%d is cut off", n.id)
	w.blockFor(w.around(n), Isolation, w.between(100, 3000))
}

// around returns the links to and from a node.
func (w *world) around(n *node) []*link {
	at := int(n.id) - 1
	return w.across(func(i, j int) bool { return (i == at) != (j == at) })
}

// oneWay blocks the links between some nodes in one direction.
func (w *world) oneWay() {
	a, b := w.victim(), w.anyone()
	if a == b {
		return
	}
	cut := []*link{w.link(a, b)}
	if w.chance(0.5) { // no node receives the messages of node a, but node a still receives all messages
		for _, o := range w.nodes {
			if o != a && o != b {
				cut = append(cut, w.link(a, o))
			}
		}
	}
	w.tell("block %d links from n%d", len(cut), a.id)
	w.blockFor(cut, OneWay, w.between(100, 3000))
}

// ring places the voters on a circle, on which each voter reaches only its neighbours (cuts.InRing).
// Therefore any voter might be elected.
func (w *world) ring() { w.ringFor(w.between(300, 6000)) }

func (w *world) ringFor(ms int64) {
	order := w.members()
	n := len(order)
	if n < 3 {
		return
	}
	place := map[int]int{}
	for i, at := range w.rnd.Perm(n) {
		place[order[i]] = at
	}
	cut := w.across(func(i, j int) bool {
		a, isVoter := place[i]
		b, too := place[j]
		return isVoter && too && !cuts.InRing(a, b, n)
	})
	w.tell("ring of %d voters: %v", n, place)
	w.blockFor(cut, Ring, ms)
}

// members returns the indices of the voters in the field `nodes`. It uses the latest voter set that a
// running node knows.
func (w *world) members() (out []int) {
	end := int64(-1)
	for _, n := range w.nodes {
		if !n.up() {
			continue
		}
		set, _ := n.rep.Core().Voters()
		if at := int64(n.rep.Core().End().Offset); set.Len() > 0 && at > end {
			end, out = at, nil
			for _, v := range set.Voters() {
				out = append(out, int(v.Key.ID)-1)
			}
		}
	}
	return out
}

// swizzle isolates nodes one after another and reconnects them in a different order.
func (w *world) swizzle() {
	if len(w.nodes) < 2 {
		return
	}
	plan := cuts.Swizzle(w.rnd, len(w.nodes))
	w.tell("swizzle %v", plan)
	for _, c := range plan {
		w.after(c.After, func() {
			if !w.healed {
				w.blockFor(w.around(w.nodes[c.Node]), Swizzle, c.Ms)
			}
		})
	}
}
