package sharegroup

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

// The group's coordinator decides about claims (package claims). The leader tells it whether records are
// unfinished, keeps claimed records from the members, and stores the result of each transaction.

// claimCheckInterval is how often a partition with claims asks whether they still exist. The coordinator
// forgets reservations when it fails, and reports an abort only once.
const claimCheckInterval = time.Second

// Attempts to list the claims during a load. Together they take about 7 s.
const (
	firstListRetry  = 10 * time.Millisecond
	lastListRetry   = 500 * time.Millisecond
	maxListFailures = 20
)

// claimRequests is a partition's part of the exchange with the group's coordinator.
type claimRequests struct {
	waiting []func()    // requests that arrived during the load
	check   *time.Timer // nil unless a check is planned or running
	lost    lostClaims
}

// HandleClaim handles a request of a group's coordinator, also if the group has no session. The parameter
// `leader` is the epoch in which this broker leads the partition.
func (s *Service) HandleClaim(r claims.Request, leader ids.LeaderEpoch, done func(claims.Reply)) {
	var p *Partition
	if r.Op == claims.Abort {
		p = s.Known(r.Key) // a later load does not find the claim
	} else {
		p = s.partition(r.Key, leader, true)
	}
	if p == nil {
		done(claims.Reply{Status: claims.Done})
		return
	}
	p.handleClaim(r, done)
	s.dropIfUnused(p)
}

func (p *Partition) handleClaim(r claims.Request, done func(claims.Reply)) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	var changes []deliverystate.Batch
	var status claims.Status
	var before []claims.Claim
	outdated, freed := false, false
	switch {
	case p.err == errLoading:
		p.claims.waiting = append(p.claims.waiting, func() { p.handleClaim(r, done) })
		p.mu.Unlock()
		return
	case p.err != nil:
	case r.Op == claims.Hold:
		changes, before, status = p.hold(r.Claim, &s)
	case r.Op == claims.Abort:
		p.abort(claimName(r.Claim), &s)
		freed = p.claims.lost.remove(func(name string) bool { return name == claimName(r.Claim) })
		status = claims.Done
	case r.Claim.StateEpoch == p.stateEpoch:
		changes = p.commit(p.claims.lost.rest(r.Claim))
		status = claims.Done // counts only if all records are lost, so that nothing must be stored
	case r.Claim.StateEpoch < p.stateEpoch: // the group's offsets were reset after the claim
		status = claims.Done
	default:
		outdated = true
	}
	if epoch := p.stateEpoch; len(changes) > 0 {
		p.store(changes, func(err error) {
			if err != nil {
				done(claims.Reply{})
			} else {
				done(claims.Reply{Status: claims.Done, StateEpoch: epoch, Claims: before})
			}
		})
	}
	p.mu.Unlock()
	if freed {
		p.changed()
	}
	switch {
	case outdated:
		p.dropIfInvalid(kerr.FencedStateEpoch)
		done(claims.Reply{})
	case len(changes) == 0:
		done(claims.Reply{Status: status})
	case r.Op == claims.Commit:
		p.changed()
	}
}

// hold claims records in the window. It returns either the answer, or changes that must be stored before the
// answer Done. That write fails if another leader has read the state, and may thus have finished the records.
// It also tells the next leader that they were handed out. The caller holds p.mu.
func (p *Partition) hold(c claims.Claim, s *window.Settings) (_ []deliverystate.Batch, before []claims.Claim, _ claims.Status) {
	name, ranges := claimName(c), claimRanges(c)
	preceding, err := p.window.Preceding(name, ranges, s)
	if err == nil {
		err = p.window.Claim(name, ranges)
	}
	switch {
	case errors.Is(err, window.ErrClaimed):
		return nil, nil, claims.Unavailable // the coordinator allows no overlap, so the other claim has ended
	case err != nil:
		return nil, nil, claims.Refused
	}
	for _, other := range preceding {
		id, _ := strconv.ParseInt(other.ID, 36, 64) // it is a result of claimName
		before = append(before, claims.Claim{ID: id, Ranges: claims.Ranges{claims.Range(other.Ranges[0])}})
	}
	p.watchClaims()
	return claimBatches(c, deliverystate.Available, 1), before, claims.Unavailable
}

// commit finishes the records of a claim. It returns the same changes each time, because an earlier write may have failed.
// Their delivery count is the highest, so that they replace every stored state. The caller holds p.mu.
func (p *Partition) commit(c claims.Claim) []deliverystate.Batch {
	p.window.Commit(claimRanges(c))
	return claimBatches(c, deliverystate.Acknowledged, math.MaxInt16)
}

// abort releases the records of a claim. If that cannot be stored, checkClaims repeats it. The caller holds p.mu.
func (p *Partition) abort(name string, s *window.Settings) {
	if changes := p.window.Abort(name, s); len(changes) > 0 {
		p.store(changes, func(err error) { p.stored(changes, err == nil) })
	}
}

// loadClaims continues a load after the state was read. In this order it finds every claim that an earlier
// leader has confirmed, because that leader can confirm no more.
func (p *Partition) loadClaims(state *deliverystate.State, failures int) {
	// A claim stays valid when the setting is turned off or removed. Its records are stored as available.
	s := p.service.Settings(p.key.Group)
	handedOut := slices.ContainsFunc(state.Batches, func(b deliverystate.Batch) bool { return b.DeliveryState == deliverystate.Available })
	if !s.Transactions && !(handedOut && s.MayHaveClaims) {
		p.open(state, nil)
		return
	}
	p.service.Coordinators(claims.Request{Op: claims.List, Key: p.key}, func(a claims.Reply) {
		p.mu.Lock()
		loading := p.err == errLoading
		p.mu.Unlock()
		switch {
		case a.Status == claims.Done:
			p.open(state, a.Claims)
		case loading && failures < maxListFailures:
			time.AfterFunc(backoff.Delay(firstListRetry, lastListRetry, failures+1), func() { p.loadClaims(state, failures+1) })
		default:
			p.service.drop(p, kerr.CoordinatorNotAvailable)
		}
	})
}

// restoreClaims adds the listed claims to a new window. The caller holds p.mu.
func (p *Partition) restoreClaims(list []claims.Claim) {
	lost := &p.claims.lost
	lost.from = p.window.End()
	for _, c := range list {
		switch c.StateEpoch {
		case p.stateEpoch:
			lost.add(c)
			p.window.Restore(claimName(c), claimRanges(lost.rest(c)))
		case claims.UnknownEpoch:
			lost.add(c)
			_ = p.window.Claim(claimName(c), claimRanges(lost.rest(c))) // if an earlier leader has confirmed it, the records are stored as handed out
		}
		p.watchClaims()
	}
}

// resumeClaims handles the requests that have waited for the load, which has succeeded or failed. The caller must not hold p.mu.
func (p *Partition) resumeClaims() {
	p.mu.Lock()
	waiting := p.claims.waiting
	p.claims.waiting = nil
	p.mu.Unlock()
	for _, handle := range waiting {
		handle()
	}
}

// stopClaims is called when the partition has ended. The caller holds p.mu.
func (p *Partition) stopClaims() {
	if p.claims.check != nil {
		p.claims.check.Stop()
	}
	if len(p.claims.waiting) > 0 {
		go p.resumeClaims()
	}
}

// watchClaims plans a check of the claims. The caller holds p.mu.
func (p *Partition) watchClaims() {
	if p.claims.check == nil {
		p.claims.check = time.AfterFunc(claimCheckInterval, p.checkClaims)
	}
}

// checkClaims aborts the claims that the coordinator no longer has.
func (p *Partition) checkClaims() {
	var held []window.Claim // before the question, because the answer may be older than a later claim
	p.mu.Lock()
	if p.err == nil {
		held = p.window.Claims()
	}
	hasClaims := len(held) > 0 || p.err == nil && p.claims.lost.exist()
	if !hasClaims {
		p.claims.check = nil
	}
	p.mu.Unlock()
	if !hasClaims {
		return
	}
	p.service.Coordinators(claims.Request{Op: claims.List, Key: p.key}, func(a claims.Reply) {
		listed := make(map[string]bool, len(a.Claims))
		for _, c := range a.Claims {
			listed[claimName(c)] = true
		}
		s := p.service.Settings(p.key.Group).Settings
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.claims.check = nil; p.err != nil {
			return
		}
		for _, c := range held {
			if a.Status == claims.Done && !listed[c.ID] {
				p.abort(c.ID, &s)
			}
		}
		if a.Status == claims.Done && p.claims.lost.remove(func(name string) bool { return !listed[name] }) {
			go p.changed()
		}
		p.watchClaims()
	})
}

func claimName(c claims.Claim) string { return strconv.FormatInt(c.ID, 36) }

func claimRanges(c claims.Claim) []window.Range {
	out := make([]window.Range, len(c.Ranges))
	for i, r := range c.Ranges {
		out[i] = window.Range(r)
	}
	return out
}

func claimBatches(c claims.Claim, state deliverystate.DeliveryState, deliveries int16) []deliverystate.Batch {
	out := make([]deliverystate.Batch, len(c.Ranges))
	for i, r := range c.Ranges {
		out[i] = deliverystate.Batch{First: r.First, Last: r.Last, DeliveryState: state, DeliveryCount: deliveries}
	}
	return out
}
