package authority

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// View is what a broker knows from its heartbeats. It is immutable. Times are in ms.
//
// Each request compares the clock with the end of the lease. A timer would be too late after the process was paused.
type View struct {
	Times
	self  ids.NodeID
	until int64 // end of the lease
	// confirmed is the send time of the latest heartbeat that has begun the lease, or is complete and has renewed it.
	confirmed int64
	// caughtUp is the number of the latest complete heartbeat; see tracker.go.
	caughtUp int64
	// behind is the time for which the controller has gone on answering heartbeats while the metadata of the oldest
	// pending one was not applied.
	behind int64
	offers offers
}

// HasLease reports whether the controller has answered a heartbeat so recently that it cannot have fenced this broker.
func (v *View) HasLease(now int64) bool { return now < v.until }

// AllLeased reports whether every partition is Leased. It saves a healthy broker the work of StateOf.
func (v *View) AllLeased(now int64) bool { return v.HasLease(now) && !v.hasOpenOffer() }

func (v *View) hasOpenOffer() bool { return v.offers.latest > v.caughtUp }

// HasMetadataAfter reports whether this broker has applied all metadata that the controller had at a time.
func (v *View) HasMetadataAfter(ms int64) bool { return v.confirmed > ms }

// LongestFollowerWait limits the time for which the fetch of a follower may wait. When the lease nears its end, the
// fetches must come often enough to show that the follower has no other leader.
func (v *View) LongestFollowerWait(now int64) int64 { return max(v.until-now-v.Silence, v.Silence/3) }

// lacksMetadata reports whether the controller answers, but its metadata does not arrive.
func (v *View) lacksMetadata() bool { return v.behind >= v.Lease/4 }

// hears reports whether the fetches of a broker show that it follows this one. They prove nothing while this broker
// lacks metadata: the follower may have taken over one partition, and still fetch the others.
func (v *View) hears(f Fetches, now int64) bool {
	return !v.lacksMetadata() && f.areSteady(now, v.Times)
}

// Partition contains the facts about a partition on which its State depends.
type Partition struct {
	Topic ids.TopicID
	// Registration is nil if the metadata no longer contains the partition.
	Registration *image.Partition
	MinISR       int
	Unclean      bool // unclean.leader.election.enable
	// ISRMayGrow is set while a proposal is pending. The controller may then have a larger ISR than Registration.
	ISRMayGrow bool
}

// StateOf returns the state of a partition.
func (v *View) StateOf(p Partition, followers Followers, now int64) State {
	hasLease := v.HasLease(now)
	switch {
	case !hasLease && v.othersCanCommit(p, followers, now):
		return CutOff
	case v.offers.of(p.Topic) > v.caughtUp && v.hasCandidate(p):
		return SteppingDown
	case !hasLease:
		return Unopposed
	}
	return Leased
}

// othersCanCommit reports whether the replicas that this broker does not hear could elect a leader and commit records.
func (v *View) othersCanCommit(p Partition, followers Followers, now int64) bool {
	reg := p.Registration
	if reg == nil {
		return true
	}
	silent, canElect := 0, false
	for _, id := range reg.Replicas {
		if id != v.self && !v.hears(followers[id], now) {
			silent++
			canElect = canElect || p.Unclean || p.mayBeInSync(id) || slices.Contains(reg.ELR, id)
		}
	}
	return canElect && silent >= min(p.MinISR, len(reg.Replicas)-1)
}

// hasCandidate reports whether the controller has a replica to which it could give an offered partition.
func (v *View) hasCandidate(p Partition) bool {
	return p.Registration != nil && slices.ContainsFunc(p.Registration.Replicas, func(id ids.NodeID) bool {
		return id != v.self && p.mayBeInSync(id) && !slices.Contains(v.offers.unfit, id)
	})
}

func (p Partition) mayBeInSync(id ids.NodeID) bool {
	return p.ISRMayGrow || slices.Contains(p.Registration.ISR, id)
}
