package clustertime

import (
	"maps"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// All times in this file are in ms.
const (
	// tolerance is the largest difference between two clocks that agree.
	tolerance = 5000
	// maxRoundTrip is the longest round trip of a reading that counts. A reading is too early by its time in transit. A time
	// passes two round trips on its way from one follower to another, and their sum must stay below the tolerance.
	maxRoundTrip = 2000
	// jitter is the largest change of an estimate that is ignored, so that the time does not go back and forth with the latency.
	jitter = 500
	// reportLifetime is the time for which the leader uses the reading of a node that has stopped fetching.
	reportLifetime = 10_000
	// countInterval is the time after which the leader compares the clocks again, although no reading has changed.
	countInterval = 1000
	// estimateLifetime is the time for which an estimate continues on the monotonic clock alone. It is also the time for which a
	// starting node waits for another clock, because retention must not stop for good if the other nodes never return.
	estimateLifetime = 3_600_000
)

// instant is one reading of this node's clocks.
type instant struct {
	system    int64 // since 1970; it can be wrong, and can jump
	monotonic int64
}

// estimate is a time of day that runs on this node's monotonic clock, so that a jump of the system clock does not move it.
type estimate struct {
	known  bool
	offset int64 // the time of day minus the monotonic clock
	until  int64 // on the monotonic clock
}

func (e estimate) validAt(now instant) bool { return e.known && now.monotonic < e.until }

func (e estimate) at(now instant) int64 { return now.monotonic + e.offset }

// update sets the time of day, which then is valid for the given lifetime.
func (e *estimate) update(now instant, time, lifetime int64) {
	if !e.validAt(now) || abs(time-e.at(now)) > jitter {
		e.offset = time - now.monotonic
	}
	e.known, e.until = true, now.monotonic+lifetime
}

// view is what a node knows about the time of day.
type view struct {
	agreed   estimate // the time of a majority of the nodes
	earliest estimate // the earliest clock of the other nodes; it counts only without a majority
	// ownClockFrom is the monotonic time from which the system clock counts for expiry, if there is no estimate.
	ownClockFrom int64
}

// now returns the system clock, unless a majority of the nodes has another time.
func (v *view) now(at instant) int64 {
	if v.agreed.validAt(at) && abs(at.system-v.agreed.at(at)) > tolerance {
		return v.agreed.at(at)
	}
	return at.system
}

// expiryTime returns a time that has passed even if one clock is wrong, or 0 if no such time is known yet.
func (v *view) expiryTime(at instant) int64 {
	switch {
	case v.agreed.validAt(at):
		return v.now(at)
	case v.earliest.validAt(at):
		return min(at.system, v.earliest.at(at))
	case at.monotonic >= v.ownClockFrom:
		return at.system
	}
	return 0
}

// Members has the nodes of a cluster. The value is true for the voters and the unfenced brokers, which are expected to report.
type Members map[ids.NodeID]bool

// agreement is the pure core. A follower sends its clock to the leader of the quorum, and gets the leader's result.
type agreement struct {
	view
	self    ids.NodeID
	members Members // nil until the metadata is known

	// The leader's state.
	reports   map[ids.NodeID]estimate // the system clocks of the other members
	countedAt int64

	// leaderOffset is the leader's monotonic clock minus this node's, by the latest answer.
	leaderOffset int64
}

func newAgreement(self ids.NodeID, now instant) agreement {
	return agreement{view: view{ownClockFrom: now.monotonic + estimateLifetime}, self: self, reports: map[ids.NodeID]estimate{}}
}

func (a *agreement) setMembers(now instant, members Members) {
	wasAlone := a.isAlone()
	a.members = members
	maps.DeleteFunc(a.reports, func(id ids.NodeID, _ estimate) bool { return !a.isPeer(id) })
	switch {
	case a.isAlone():
		a.view = view{ownClockFrom: math.MinInt64}
	case wasAlone: // a starting node also replays the metadata from before the others joined
		a.ownClockFrom = now.monotonic + estimateLifetime
	}
}

func (a *agreement) isAlone() bool { return len(a.members) == 1 && a.members[a.self] }

func (a *agreement) isPeer(id ids.NodeID) bool {
	_, member := a.members[id]
	return member && id != a.self
}

// peerHasNoClock notes a node that will never send its clock, because it is Apache Kafka.
func (a *agreement) peerHasNoClock() { a.ownClockFrom = math.MinInt64 }

// report returns the reading that a follower sends.
func (a *agreement) report(now instant) extensions.ClockReport {
	return extensions.ClockReport{System: now.system, LeaderMonotonic: now.monotonic + a.leaderOffset}
}

// receiveReport takes a follower's reading on the leader.
func (a *agreement) receiveReport(now instant, from ids.NodeID, r extensions.ClockReport) {
	roundTrip := now.monotonic - r.LeaderMonotonic
	if !a.isPeer(from) || abs(roundTrip) > maxRoundTrip {
		return
	}
	before := a.reports[from]
	after := before
	after.update(now, r.System, reportLifetime)
	a.reports[from] = after
	changed := !before.validAt(now) || after.offset != before.offset
	if changed || now.monotonic-a.countedAt >= countInterval {
		a.count(now)
	}
}

// count compares the clocks. Their median is the agreed time if more than half of the nodes are close to it. Otherwise an
// earlier agreement continues.
//
// Nodes that have not reported count too, because a new leader may first hear only a broker on its own machine.
func (a *agreement) count(now instant) {
	a.countedAt = now.monotonic
	var clocks []int64
	nodes := 1
	for id, expected := range a.members { // the order does not matter, because the clocks are sorted
		reported := a.reports[id].validAt(now)
		if reported {
			clocks = append(clocks, a.reports[id].at(now))
		}
		if id != a.self && (reported || expected) {
			nodes++
		}
	}
	a.earliest.update(now, slices.Min(clocks), estimateLifetime)
	clocks = append(clocks, now.system)
	slices.Sort(clocks)
	median := clocks[(len(clocks)-1)/2]
	agreeing := slices.DeleteFunc(clocks, func(clock int64) bool { return abs(clock-median) > tolerance })
	if 2*len(agreeing) > nodes {
		a.agreed.update(now, median, estimateLifetime)
	}
}

// answer returns the result that the leader sends.
func (a *agreement) answer(now instant) extensions.ClockAnswer {
	out := extensions.ClockAnswer{Monotonic: now.monotonic, Time: now.system}
	switch {
	case a.agreed.validAt(now):
		out.Time, out.AgreedForMs = a.agreed.at(now), a.agreed.until-now.monotonic
	case a.earliest.validAt(now):
		out.Time = min(now.system, a.earliest.at(now))
	}
	return out
}

// receiveAnswer takes the leader's result on a follower. sentAt is the monotonic time of the request.
func (a *agreement) receiveAnswer(now instant, sentAt int64, x extensions.ClockAnswer) {
	if now.monotonic-sentAt > maxRoundTrip {
		return
	}
	a.leaderOffset = x.Monotonic - now.monotonic
	if x.AgreedForMs > 0 {
		a.agreed.update(now, x.Time, min(x.AgreedForMs, estimateLifetime))
	} else {
		a.earliest.update(now, x.Time, estimateLifetime)
	}
}

// differences returns the clocks that differ from the time of this node, which is the leader.
func (a *agreement) differences(now instant) extensions.ClockDifferences {
	out := extensions.ClockDifferences{Agreed: a.agreed.validAt(now), AheadMs: map[ids.NodeID]int64{}}
	reference := now.system
	if out.Agreed {
		reference = a.agreed.at(now)
	}
	out.AheadMs[a.self] = now.system - reference
	for id, report := range a.reports {
		if report.validAt(now) {
			out.AheadMs[id] = report.at(now) - reference
		}
	}
	maps.DeleteFunc(out.AheadMs, func(_ ids.NodeID, ahead int64) bool { return abs(ahead) <= tolerance })
	return out
}

func abs(n int64) int64 { return max(n, -n) }

// verdict says how the system clock compares with those of the other nodes.
type verdict int

const (
	accepted verdict = iota
	outvoted         // a majority has another time
	disputed         // there is no majority, and another clock is earlier
)

// judge returns the verdict on the system clock, and how far that clock is ahead. A clock that was wrong must come closer than
// the tolerance, so that a clock at the limit does not fill the log.
func (v *view) judge(now instant, before verdict) (_ verdict, aheadMs int64) {
	limit := int64(tolerance)
	if before != accepted {
		limit /= 2
	}
	switch {
	case v.agreed.validAt(now):
		if ahead := now.system - v.agreed.at(now); abs(ahead) > limit {
			return outvoted, ahead
		}
	case v.earliest.validAt(now):
		if ahead := now.system - v.earliest.at(now); ahead > limit {
			return disputed, ahead
		}
	}
	return accepted, 0
}
