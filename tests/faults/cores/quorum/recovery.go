package quorum

import (
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/invariant"
)

// heal ends all faults. A minority of the voters may stay down.
func (w *world) heal() {
	w.healed = true
	w.tell("heal")
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if a != b {
				w.link(a, b).blocked = 0
				w.unblock(w.link(a, b))
			}
		}
		if a.fs != nil {
			a.fs.armed = false
			a.disks.Set()
			if a.fs.tripped { // the power failed, but the replica ignored the error
				a.stop(a.fs.clone)
			}
		}
		if a.corrupted != nil {
			a.stop(nil)
			a.restore()
		}
	}
	w.plan.resets, w.plan.stall, w.plan.late, w.plan.delay = 0, 0, 0, min(w.plan.delay, 5)
	for _, n := range w.nodes {
		n.boot()
	}
	w.keepSomeDown()
}

// keepSomeDown lets some voters stay down. It keeps a majority running in every voter set that a node
// may still use. These are the latest set and earlier sets, because the latest set may still be
// uncommitted.
func (w *world) keepSomeDown() {
	var sets []raft.VoterSet
	for _, n := range w.nodes {
		if !n.up() || w.now < n.paused {
			return // a node is damaged, or has requests left to handle
		}
		history := n.rep.Core().VoterHistory()
		for _, h := range history[max(0, len(history)-2):] {
			sets = append(sets, h.Set)
		}
		set, _ := n.rep.Core().Voters()
		sets = append(sets, set)
	}
	for range w.nodes {
		n := w.anyone()
		if n.dead || w.chance(0.5) {
			continue
		}
		n.dead = true
		for _, set := range sets {
			if w.living(set) < set.Majority() {
				n.dead = false
			}
		}
		if n.dead {
			w.tell("n%d stays dead", n.id)
			invariant.CountState(true, "sim: the quorum comes back without one of its voters")
			n.stop(nil)
			n.off = w.chance(0.5)
		}
	}
}

// living counts the voters of a set that are running and still have the disk that the set lists.
func (w *world) living(set raft.VoterSet) int {
	alive := 0
	for _, v := range set.Voters() {
		o := w.nodes[v.Key.ID-1]
		if !o.dead && (v.Key.Directory.IsZero() || v.Key.Directory == o.dir) {
			alive++
		}
	}
	return alive
}
