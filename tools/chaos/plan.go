package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

const (
	// hintTime is the time after which a run says why no fault has come.
	hintTime = 10 * time.Second
	// maxRepeats limits the further attempts of a decisive fault that has missed.
	maxRepeats = 2
	roundPause = 100 * time.Millisecond
	// pendingTime, in seconds, covers a request that is sent once per minute.
	pendingTime = 90
)

// plan says which faults a run has, and how long it waits.
type plan struct {
	// isService means that the command may be restarted. Only then does it get severe faults, because a correct program
	// may exit at those. Any other command may be a test suite, whose failure a restart would hide.
	isService             bool
	hasOutage, hasCrashes bool
	// probesGroups allows the eviction of a group that commits nothing after the faults.
	probesGroups bool
	// completesFirstRound lets that round exceed the duration, so that a busy machine gets the same faults.
	completesFirstRound bool
	// startLimit is the longest wait for the first record; 0 means no limit.
	startLimit time.Duration
}

func planOf(o Options) plan {
	hasCrashes := o.Restart != nil
	isService := hasCrashes || (len(o.Feeds) > 0 && o.Duration > 0)
	return plan{
		isService:           isService,
		hasOutage:           isService && o.Duration >= 2*time.Minute,
		hasCrashes:          hasCrashes,
		probesGroups:        isService || o.Duration > 0,
		completesFirstRound: isService && o.Duration >= time.Minute,
		// A JVM can need minutes on a busy machine, but a trial of a few seconds should end soon.
		startLimit: max(2*o.Duration, min(10*o.Duration, 5*time.Minute)),
	}
}

// round returns the next faults.
func (p plan) round(random *rand.Rand, isFirst bool) []fault {
	order := slices.Clone(faults)
	for _, part := range [][]fault{order[:decisive], order[decisive:]} {
		random.Shuffle(len(part), func(i, j int) { part[i], part[j] = part[j], part[i] })
	}
	return p.withSevere(order, isFirst)
}

// all returns each fault of the run.
func (p plan) all() []fault { return p.withSevere(slices.Clone(faults), true) }

func (p plan) withSevere(order []fault, isFirst bool) []fault {
	if p.hasCrashes {
		order = slices.Insert(order, decisive, crashFault)
	}
	if p.isService {
		order = append(order, groupFaults...)
	}
	if p.hasOutage && isFirst {
		order = append(order, outageFault)
	}
	return order
}

// awaitBeginning waits for the application's first record.
func (r *Run) awaitBeginning(ctx context.Context) (hasBegun bool) {
	limit := r.traffic.plan.startLimit
	hint := time.AfterFunc(hintTime, func() {
		text := "no fed record was fetched yet"
		if len(r.Feeds) == 0 {
			text = "no record was written yet; a program that only consumes needs --feed TOPIC=FILE"
		}
		if limit > 0 {
			text += fmt.Sprintf(" (waiting up to %v)", limit)
		}
		r.Say("%s", text)
	})
	defer hint.Stop()
	for began := time.Now(); !r.traffic.hasBegun(); {
		isLate := limit > 0 && time.Since(began) > limit
		if isLate || !sleep.For(ctx, 10*time.Millisecond) {
			return false
		}
	}
	r.traffic.recordStartTime()
	return true
}

// Inject waits for the first record, and then causes one fault after another, for the Duration or until the context
// ends. It returns when the cluster has recovered.
func (r *Run) Inject(ctx context.Context) {
	if !r.awaitBeginning(ctx) {
		return
	}
	timed, cancel := context.WithTimeout(ctx, cmp.Or(r.Duration, math.MaxInt64))
	defer cancel()
	random := rand.New(rand.NewPCG(r.Seed, 0))
	first := int(r.Seed % 1000)
	ofFirstRound := timed
	if r.traffic.plan.completesFirstRound {
		ofFirstRound = ctx
	}
	sleep.For(timed, roundPause)
	for round := first; timed.Err() == nil; round++ {
		limit := timed
		if round == first {
			limit = ofFirstRound
		}
		err := r.causeRound(limit, r.traffic.plan.round(random, round == first), round)
		if err == nil {
			err = r.causePending(ofFirstRound)
		}
		if err != nil {
			r.traffic.fail(err)
			return
		}
	}
}

// causeRound also repeats the decisive faults that have missed, as they do if a producer starts after the consumer.
func (r *Run) causeRound(ctx context.Context, order []fault, round int) error {
	for i, next := range order {
		var due []fault
		if i >= decisive {
			due = r.takeRepeats(order[:decisive])
		}
		for _, f := range append(due, next) {
			if err := r.cause(ctx, f, round); err != nil {
				return err
			}
		}
	}
	return nil
}

// causePending fills the pause after a round with the faults that have never struck. The pause lasts while their
// requests can be expected, because a rare request would otherwise pass during other faults.
func (r *Run) causePending(ctx context.Context) error {
	for ctx.Err() == nil {
		pending, wanted, isExpected := r.traffic.pendingFaults()
		h := r.awaitHit(ctx, roundPause, wanted.match, pending...)
		if h == nil && !isExpected {
			break
		}
		if err := r.complete(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

// pendingFaults also returns the traits that the faults wait for, and whether the application has lately sent one.
func (t *traffic) pendingFaults() (pending []fault, wanted traits, isExpected bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.plan.all() {
		if t.isPendingLocked(f) {
			pending = append(pending, f)
			wanted |= f.strikes
		}
	}
	return pending, wanted, t.hasSentLocked(wanted, t.now()-pendingTime)
}

// isPendingLocked reports whether a fault could have struck the application, but did not.
func (t *traffic) isPendingLocked(f fault) bool {
	hasStruck := slices.ContainsFunc(t.report.Faults, func(met judge.Fault) bool { return met.Kind == f.kind })
	return !hasStruck && t.hasSentLocked(f.strikes, 0)
}

// attempts is the history of one kind of fault.
type attempts struct {
	hasStruck bool
	// hasHarmed means that the fault has struck a write with a trait that it harms, and that the leader took the write.
	hasHarmed bool
	repeats   int
}

func (r *Run) recordStrike(f fault, e *exchange) {
	a := r.attempts[f.kind]
	a.hasStruck = true
	a.hasHarmed = a.hasHarmed || (e.traits&f.harms != 0 && r.traffic.hasAcceptedWrite(e))
	r.attempts[f.kind] = a
}

// takeRepeats returns the faults that have missed a client which is now active, and counts their repeats.
func (r *Run) takeRepeats(among []fault) (due []fault) {
	for _, f := range among {
		a, missed := r.attempts[f.kind], f.strikes
		if a.hasStruck {
			missed = f.harms
		}
		if !a.hasHarmed && a.repeats < maxRepeats && len(r.traffic.activeClients(missed)) > 0 {
			a.repeats++
			r.attempts[f.kind] = a
			due = append(due, f)
		}
	}
	return due
}
