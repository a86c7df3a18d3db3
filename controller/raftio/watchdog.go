package raftio

import (
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// watchLeadership does the work of check-quorum while the loop or the applier waits for the disk. Otherwise a leader with
// a hung disk would remain the active controller for its callers, long after the others have replaced it.
func (n *Node) watchLeadership() {
	defer n.loops.Done()
	for wasOverdue := false; ; {
		if !sleep.For(n.ctx, n.o.Config.FetchTimeout/4) {
			return
		}
		// After a pause of the whole process, the loop gets one interval to count the fetches that have waited.
		v := n.view.Load()
		overdue := n.now() >= v.leadsUntil
		if overdue && wasOverdue && n.abandonEpoch(v.leader.Epoch) {
			n.o.Logger.Warn("This controller steps down, because the disk of its metadata log does not answer")
			n.applier.endLeadership(v.leader.Epoch)
		}
		n.applier.endLeadership(v.leader.Epoch - 1)
		wasOverdue = overdue
	}
}

// abandonEpoch ends this node's leadership for all callers at once, and for the core when the loop continues. It returns
// false if it has done so before.
func (n *Node) abandonEpoch(epoch ids.LeaderEpoch) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.abandoned >= epoch {
		return false
	}
	n.abandoned = epoch
	n.asked = append(n.asked, func(c *raft.Core, now int64) { c.Resign(epoch, "its disk did not answer", now) })
	poke(n.wake)
	return true
}

// hasAbandoned reports whether the core still leads an epoch that abandonEpoch has ended. Callers hold mu.
func (n *Node) hasAbandoned() bool {
	return n.driver.core.Role() == raft.Leader && n.driver.core.HardState().Epoch <= n.abandoned
}
