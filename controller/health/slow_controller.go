package health

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// JudgeOwnNode reports whether the active controller in the node `self` should resign. The link of a combined node can be good
// enough for the fetches of the voters, but too slow for heartbeats. The quorum then keeps a controller that cannot serve
// the brokers. The heartbeat probe does not find the broker in that node, so JudgeOwnNode does. The limit of slow
// brokers does not apply, because the same link may have made another broker seem slow.
//
// The election may end that broker's session, so the broker first gives up its partitions. If it must keep some, or
// if the policy only reports slowness, the controller resigns only instead of fencing another broker.
func (c *Cluster) JudgeOwnNode(brokers *image.Cluster, voters []ids.NodeID, self ids.NodeID, isAboutToFence bool, now int64) (resigns bool) {
	c.updateMembers(brokers)
	if isAboutToFence && c.missesMostVoters(voters, self, now) {
		return true
	}
	own := c.byID[self]
	if own == nil || !c.delaysMostVoters(voters, self) {
		return false
	}
	if !own.slow.IsSlow() {
		own.slow = c.slownessOfOwnNode(own)
	}
	own.renewSlowness(c.Policy, now)
	return c.Policy != OnlyReport && (isAboutToFence || own.hasSteppedDown)
}

// slownessOfOwnNode blames the link unless a probe shows another cause, if only in its median so far.
func (c *Cluster) slownessOfOwnNode(own *member) extensions.Slowness {
	found := c.medians().judge(own.report.Probes, true)
	if !found.IsSlow() {
		found.Part = extensions.SlowLink
		for _, m := range c.members {
			found.Ms = max(found.Ms, m.report.SlowFollowers[own.id])
		}
	}
	return found
}

// missesMostVoters reports whether the combined nodes whose heartbeats have just been late are a majority of the voters.
// Either these nodes are down, and no record can be committed, or the link of this controller is at fault. Fencing
// them would give all partitions to the broker behind that link, and clients would forget the other brokers.
//
// A broker counts only after its first heartbeat, so the next controller fences one that stays silent.
func (c *Cluster) missesMostVoters(voters []ids.NodeID, self ids.NodeID, now int64) bool {
	return c.mostVoters(voters, self, func(m *member) bool {
		wasRunning := m.report.IntervalMs > 0 && !m.hasExited && now-m.beatAt < 3*m.sessionMs
		wasLate := m.late[2].to > 0 && now-m.late[2].to < m.sessionMs
		return wasRunning && (wasLate || m.overdue(now))
	})
}

// delaysMostVoters reports whether the heartbeats of most voters are delayed, and this node is the cause. Delayed heartbeats
// alone do not show that: if all links or all metadata disks were slow, one controller after the other would resign.
func (c *Cluster) delaysMostVoters(voters []ids.NodeID, self ids.NodeID) bool {
	isDelayed := func(m *member) bool { return m.active && m.isSteadilyDelayed() }
	waitsForSelf := func(m *member) bool { return m.active && m.report.SlowFollowers[self] > 0 }
	return c.mostVoters(voters, self, isDelayed) && slices.ContainsFunc(c.members, waitsForSelf)
}

// mostVoters reports whether the other combined nodes whose brokers meet a condition are a majority of the voters.
func (c *Cluster) mostVoters(voters []ids.NodeID, self ids.NodeID, meets func(*member) bool) bool {
	count := 0
	for _, id := range voters {
		if m := c.byID[id]; m != nil && id != self && meets(m) {
			count++
		}
	}
	return 2*count > len(voters)
}
