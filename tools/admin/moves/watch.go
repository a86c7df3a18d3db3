package moves

import (
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/tools/human"
	"math"
	"slices"
	"time"
)

const (
	// metadataLag is the longest time that a broker may need to show what the controller has done.
	metadataLag = 20 * time.Second
	// slowAfter is the time without progress after which a move is reported.
	slowAfter = 30 * time.Second
	// measureTimeout limits the wait for sizes, so that a hanging broker does not delay the other moves.
	measureTimeout = 5 * time.Second
)

// ErrCancelled ends a job whose move another command or tool has cancelled.
var ErrCancelled = errors.New("something else has cancelled or changed the move")

// active is a move that has started.
type active struct {
	Running // one that no command has started is only waited for
	topicID [16]byte

	seenBy   int32     // the broker whose metadata has shown the move; -1 = none
	unlisted time.Time // since when the controller no longer lists it
	copied   int64
	nearest  int64     // the fewest bytes that were ever left to copy
	advanced time.Time // when nearest last changed
	total    int64     // the bytes to copy at that time
}

func newActive(m Running, topicID [16]byte) *active {
	return &active{Running: m, topicID: topicID, seenBy: -1, nearest: math.MaxInt64, advanced: time.Now()}
}

// watch removes the moves that have ended, and reports the progress of the others. It returns an error if something else has
// cancelled a move, because the command must not start it again.
func (r *run) watch(ctx context.Context) error {
	keys := make([]Key, len(r.running))
	for i, a := range r.running {
		keys[i] = keyOf(a.Move)
	}
	now, err := r.read(ctx, keys)
	if err != nil {
		return err
	}
	r.running = slices.DeleteFunc(r.running, func(a *active) bool {
		ended, changed := r.hasEnded(a, now)
		if changed && err == nil {
			err = fmt.Errorf("%w of %v; repeat the command to go on", ErrCancelled, keyOf(a.Move))
		}
		return ended
	})
	if err == nil && time.Since(r.measured) >= maxPoll {
		r.measure(ctx, now)
	}
	r.showProgress()
	return err
}

// hasEnded reports whether a move has ended, and whether its result is another than planned.
func (r *run) hasEnded(a *active, now *State) (ended, changed bool) {
	k := keyOf(a.Move)
	p, exists := now.Partitions[k]
	listed, moving := now.Moving[k]
	showsMove := len(Without(slices.Concat(a.From, a.To), p.Replicas)) == 0
	late := !a.unlisted.IsZero() && time.Since(a.unlisted) > metadataLag
	// A move that only adds replicas has those of its target from the start, and a broker may still show them after a cancellation.
	copied := len(Without(Without(a.To, a.From), p.InSync)) == 0
	switch {
	case !exists || p.TopicID != a.topicID:
		r.skip(a.Move, topicDeleted)
		return true, false
	case moving && (!a.ByCommand || slices.Equal(listed.Move(k).To, a.To)):
		if showsMove {
			a.seenBy = r.s.via
		}
		return false, false
	case moving:
		return true, true
	case slices.Equal(p.Replicas, a.To) && (copied || late):
		if a.ByCommand {
			r.moved[k], r.finished, r.copied = true, r.finished+1, r.copied+a.Bytes
			r.out.Moved(MoveEntry("moved", a.Move, fmt.Sprintf("%v is now on %s", k, human.Join(a.To, ","))))
		}
		return true, false
	}
	if a.unlisted.IsZero() {
		a.unlisted = time.Now()
	}
	ended = a.seenBy == r.s.via && !showsMove || late
	return ended, ended && a.ByCommand
}

// measure reads how far the moves are, and warns of those that make no progress.
func (r *run) measure(ctx context.Context, now *State) {
	r.measured = time.Now()
	limited, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	progress, err := r.s.ReadProgress(limited, now)
	for _, a := range r.running {
		k := keyOf(a.Move)
		p, known := progress[k]
		if known {
			a.copied = max(a.copied, min(p.Copied, a.Bytes)) // retention and compaction shrink a copy
		}
		if known && p.Total-p.Copied < a.nearest {
			a.nearest, a.total, a.advanced, r.advanced = p.Total-p.Copied, p.Total, time.Now(), time.Now()
		}
		switch reason := now.Hindrance(k); {
		case reason != "":
			r.out.Warn("%v makes no progress: %s", k, reason)
		case time.Since(a.advanced) < r.warnAfter() || ctx.Err() != nil:
		case !known && err != nil:
			r.out.Warn("the progress of %v is not known: %v", k, err)
		default:
			r.out.Warn("%v makes no progress: %s", k, a.whySlow(p))
		}
	}
}

// warnAfter returns the time without progress after which a move is reported.
func (r *run) warnAfter() time.Duration {
	if r.GiveUpAfter > 0 {
		return min(slowAfter, r.GiveUpAfter/3)
	}
	return slowAfter
}

// whySlow returns the likely cause of a move without progress, with the fix.
func (a *active) whySlow(now Progress) string {
	cause := "the throttle may be so low that it pauses long after each fetch"
	if now.Total > a.total {
		cause = "its producers may write faster than the throttle copies"
	}
	return cause + "; " + a.HowToSpeedUp()
}

// HowToSpeedUp returns the fix for a throttle that is too low.
func (m Running) HowToSpeedUp() string {
	switch {
	case m.ByCommand:
		return "raise it with 'gregor cluster moves --throttle RATE'"
	case m.ByBalancer:
		return "the move is the automatic balancer's, so raise gregor.balance.auto.rate"
	}
	return "another tool has started the move, so raise it there"
}

func (r *run) showProgress() {
	copied, total := r.copied, r.copied
	for _, a := range r.running {
		copied, total = copied+a.copied, total+a.Bytes
	}
	for i := range r.waiting {
		total += r.waiting[i].Bytes
	}
	r.out.Progress(r.finished, r.finished+len(r.running)+len(r.waiting), Progress{copied, total})
}
