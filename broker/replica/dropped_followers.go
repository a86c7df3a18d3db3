package replica

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A leader drops an impaired follower from the ISR long before replica.lag.time.max.ms. Kafka's wait protects the next
// failover: a replica for which producers wait is always complete. So these rules hold while Kafka would still have the
// follower in the ISR:
//
//   - Producers get ahead of it only by its delay.Allowance.
//   - If it falls further behind, as with large batches, it rejoins the ISR, and replica.lag.time.max.ms decides.
//   - No replication throttle applies to it.
//
// A follower that cannot connect to the leader has no allowance. Waiting for it would only stop the writes.

// catchUpMs is the horizon of a slow follower's allowance.
const catchUpMs = 2000

// excludes reports whether a follower is impaired, and the partition can do without it. The other replicas in sync
// must be min.insync.replicas. A follower that still copies records does not stop the writes, so they must also be two, and
// span two racks if they do with that follower.
func (c *core) excludes(f *follower, x *conditions) bool {
	allowance, stopsWrites := x.allowances[f.id], slices.Contains(x.cutOff, f.id)
	switch {
	case allowance == nil && !stopsWrites:
		return false
	case allowance != nil && !allowance.KeepsUp(x.now):
		return false
	case x.stalled && f.inSync:
		return false
	}
	working, quick := 1, 1
	losesRack := !x.inSameRack(c.self, f.id)
	for i := range c.followers {
		o := &c.followers[i]
		if !o.stays(c.logEnd, x) || slices.Contains(x.cutOff, o.id) {
			continue
		}
		working++
		if x.allowances[o.id] == nil {
			quick++
			losesRack = losesRack && x.inSameRack(c.self, o.id)
		}
	}
	if stopsWrites {
		return working >= x.minISR
	}
	return quick >= max(x.minISR, 2) && !losesRack
}

// inSameRack is also true for two brokers without a rack.
func (x *conditions) inSameRack(a, b ids.NodeID) bool {
	rack := func(id ids.NodeID) string {
		if broker := x.brokers.Broker(id); broker != nil && broker.Rack != nil {
			return *broker.Rack
		}
		return ""
	}
	return rack(a) == rack(b)
}

func (x *conditions) isUnwanted(id ids.NodeID) bool {
	return x.allowances[id] != nil || slices.Contains(x.cutOff, id)
}

// reviewDropped updates f.dropped. It runs before each move of the high watermark.
func (c *core) reviewDropped(f *follower, x *conditions) {
	if !f.dropped && !x.isUnwanted(f.id) {
		return
	}
	mayBeInSync := f.caughtUp(c.logEnd, x) && f.eligible(x.brokers)
	if f.dropped && !mayBeInSync {
		f.beginCatchUp()
	}
	f.dropped = !f.inSync && mayBeInSync && (f.dropped || f.joining)
	if !f.isAwaited() {
		f.wait.abandon()
	}
	f.wait.setAllowance(x.allowances[f.id])
	f.wait.checkAge(x.now)
}

// assumeDropped is for an impaired follower that is outside the ISR when a leader epoch begins. The former leader has
// probably dropped it, so it gets the time to show that.
func (f *follower) assumeDropped(x *conditions) {
	f.dropped = true
	f.caughtUpAt = x.now + 2*catchUpMs - x.maxLag
}

// hasDropped reports whether a follower is outside the ISR only because it is, or was, impaired.
func (c *core) hasDropped(id ids.NodeID) bool {
	return slices.ContainsFunc(c.followers, func(f follower) bool { return f.id == id && f.dropped })
}
