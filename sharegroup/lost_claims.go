package sharegroup

import (
	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A claim can outlive its records, if the log loses them and the state is truncated. Its commit must not accept the new
// records that get these offsets. A leader stores that records were handed out before it confirms their claim, so
// exactly the claimed offsets after the end of a loaded state are lost.
//
// The partition hands out nothing until the coordinator has removed such claims. The end of the stored state therefore
// stays, and a later load finds the same lost offsets.

// lostClaims has the claims that reach beyond the state that a partition has loaded.
type lostClaims struct {
	from   ids.Offset      // the end of that state
	listed map[string]bool // by name; false when the coordinator has removed the claim, whose commit may still arrive again
}

// add remembers a listed claim if it has lost offsets.
func (l *lostClaims) add(c claims.Claim) {
	if len(c.Ranges) == 0 || c.Ranges[len(c.Ranges)-1].Last < l.from {
		return
	}
	if l.listed == nil {
		l.listed = map[string]bool{}
	}
	l.listed[claimName(c)] = true
}

// exist reports whether the coordinator may still have one of the claims.
func (l *lostClaims) exist() bool {
	for _, isListed := range l.listed {
		if isListed {
			return true
		}
	}
	return false
}

// remove is called with a test for the claims that have ended. It reports whether the last one has ended now.
func (l *lostClaims) remove(hasEnded func(name string) bool) bool {
	existed := l.exist()
	for name := range l.listed {
		l.listed[name] = l.listed[name] && !hasEnded(name)
	}
	return existed && !l.exist()
}

// rest returns a claim without its lost offsets.
func (l *lostClaims) rest(c claims.Claim) claims.Claim {
	if _, isLost := l.listed[claimName(c)]; !isLost {
		return c
	}
	all := c.Ranges
	c.Ranges = nil
	for _, r := range all {
		if r.First < l.from {
			c.Ranges = append(c.Ranges, claims.Range{First: r.First, Last: min(r.Last, l.from-1)})
		}
	}
	return c
}
