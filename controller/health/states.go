package health

import "github.com/gregorbroker/gregor/protocol/extensions"

// state says what follows from the evidence against a broker.
//
//	healthy ──evidence──▶ impaired ──no evidence──▶ onProbation ──probation ends──▶ healthy
//	   └──────evidence that allows no action──▶ reported
type state uint8

const (
	healthy state = iota
	// A reported broker is treated as a healthy one.
	reported
	// An impaired broker loses its leaderships, and leaders may drop it from their ISRs.
	impaired
	// A broker on probation joins the ISRs, but gets no leaderships back.
	onProbation
)

// Times in ms.
const (
	// A probation counts from the last evidence. It doubles if new evidence comes within relapseTime of its end, because
	// some faults show only in a leader.
	firstProbation, longestProbation, relapseTime = 30_000, 960_000, 600_000
	// Stalls and slowness come and go, so their evidence lasts as long as the probation, but at most for longestEvidence.
	longestEvidence = 120_000
	// reportedSlowTime is the time for which slowness lasts if the policy only reports it.
	reportedSlowTime = 30_000
	// lastResortAfter is the time after which a broker on probation takes partitions that no other replica can take.
	lastResortAfter = 10_000
	// leastLateness is the delay from which a heartbeat is late. A stall of one second stays below it.
	leastLateness = 1200
	// longestStall limits the weight of one late heartbeat, so that a few long outages in a day do not add up.
	longestStall = 30_000
	// flappingTime is the time within which three lost sessions count as stalls, also if the broker runs most of the time.
	flappingTime = 120_000
	// recoveryTime and one session pass after an outage of many links before a single one counts. Links recover one after another.
	recoveryTime = 1000
)

// verdict is the state machine of one broker.
type verdict struct {
	state state

	// The detectors deliver this evidence. None of it is set in the state healthy.
	lacksLinks bool
	stalls     bool
	slow       extensions.Slowness

	evidenceAt, probation int64 // ms; 0 before the first evidence
	slowAt                int64 // time of the latest evidence of slowness, in ms
}

// Policy says which evidence may impair a broker. Broken links always do.
type Policy uint8

// The policies follow from gregor.slow.broker.action.
const (
	AvoidStalling Policy = iota // slowness is only reported
	AvoidSlow                   // stalls and slowness impair a broker
	OnlyReport                  // neither does
)

// renewSlowness takes new evidence of slowness. If that is only reported, it must not renew the probation: a broker
// with an older disk would otherwise never recover from one series of stalls.
func (v *verdict) renewSlowness(p Policy, now int64) {
	v.slowAt = now
	if p == AvoidSlow {
		v.renew(now)
	}
}

// renew begins the probation again, after new evidence.
func (v *verdict) renew(now int64) {
	if since := now - v.evidenceAt - v.probation; v.probation == 0 || since > relapseTime {
		v.probation = firstProbation
	} else if since >= 0 {
		v.probation = min(2*v.probation, longestProbation)
	}
	v.evidenceAt = now
}

// step forgets old evidence, and returns the next state. The parameter isMixed is set if a broker sends no probes.
// Such a leader would not limit the lag of a follower that it drops.
func (v *verdict) step(p Policy, isMixed bool, now int64) state {
	quietFor := now - v.evidenceAt
	isOutdated := quietFor >= min(v.probation, longestEvidence)
	if isOutdated {
		v.stalls = false
	}
	if p == AvoidSlow && isOutdated || p != AvoidSlow && now-v.slowAt >= reportedSlowTime {
		v.slow = extensions.Slowness{}
	}
	// A broker that starts or stops sends no probes either, which must not end the impairment of another one.
	slownessCounts := p == AvoidSlow && v.slow.IsSlow() && (!isMixed || v.state == impaired)
	hasProbation := v.isAvoided() && quietFor < v.probation
	switch {
	case v.lacksLinks, v.stalls && p != OnlyReport, slownessCounts:
		return impaired
	case hasProbation && p == AvoidStalling: // slowness does not shorten the probation after another fault
		return onProbation
	case v.stalls, v.slow.IsSlow():
		return reported
	case hasProbation:
		return onProbation
	}
	return healthy
}

func (v *verdict) isAvoided() bool { return v.state == impaired || v.state == onProbation }
