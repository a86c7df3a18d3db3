package sharegroup

import (
	"maps"
	"math"
	"sync"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// While a service that the members need is down, each job fails and waits for its retry, so the lag may stay low. The broker
// detects this with a cumulative sum (CUSUM) for each group: a job adds 1 when it first fails, and an accepted job subtracts
// acceptWeight. The sum grows only while over two thirds of the jobs fail, whatever the throughput was before. A poison
// message adds only 1, however often it fails.

const (
	acceptWeight = 2
	// maxSumOnAccept limits the sum when a job is accepted, so that 50 such jobs end a streak of any length.
	maxSumOnAccept = 100
	// enoughRepeats is the number of failed retries that confirms a streak of any length.
	enoughRepeats = 5
	// streakLifetimeMs is how long a streak lasts without a failure, after the retries were due.
	streakLifetimeMs = 5 * 60_000
)

// failureStreak describes a group whose sum is above 0.
type failureStreak struct {
	sum     int64
	repeats int64       // failed retries, without which one bad job may have failed a whole poll
	endsAt  int64       // ms
	topic   ids.TopicID // of the latest failure
}

func (f *failureStreak) add(o window.Outcomes, topic ids.TopicID, now int64) {
	if f.endsAt <= now {
		*f = failureStreak{}
	}
	if o.FailedFirst+o.FailedAgain > 0 {
		f.sum += o.FailedFirst
		f.repeats += o.FailedAgain
		f.endsAt, f.topic = max(f.endsAt, now+o.DelayMs+streakLifetimeMs), topic
	}
	if o.Accepted > 0 {
		f.sum = min(f.sum, maxSumOnAccept) - acceptWeight*o.Accepted
	}
}

// failingJobs returns extensions.ShareStats.FailingJobs.
func (f *failureStreak) failingJobs(now int64) int64 {
	if f.endsAt <= now || f.repeats < min(f.sum, enoughRepeats) {
		return 0
	}
	return f.sum
}

// failureStreaks has the streaks of the groups of a stripe.
type failureStreaks struct {
	mu      sync.Mutex // no other lock is taken while it is held, so that a locked Partition can add its outcomes
	byGroup map[string]failureStreak
}

func (l *failureStreaks) add(k deliverystate.Key, o window.Outcomes, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, isKnown := l.byGroup[k.Group]
	f.add(o, k.TopicID, now)
	if f.sum <= 0 {
		delete(l.byGroup, k.Group)
		return
	}
	if !isKnown { // the broker is not told when a group is deleted
		maps.DeleteFunc(l.byGroup, func(_ string, old failureStreak) bool { return old.endsAt <= now })
	}
	l.byGroup[k.Group] = f
}

// pauseChanged keeps a streak through a pause, but unconfirmed. If its retries fail after the pause, it counts again.
func (l *failureStreaks) pauseChanged(group string, isPaused bool, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.byGroup[group]
	if f.endsAt <= now {
		return
	}
	f.repeats, f.endsAt = 0, now+streakLifetimeMs
	if isPaused {
		f.endsAt = math.MaxInt64
	}
	l.byGroup[group] = f
}

// failingJobs returns 0 unless the group's latest failure was in the topic.
func (l *failureStreaks) failingJobs(group string, topic ids.TopicID, now int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.byGroup[group]; f.topic == topic {
		return f.failingJobs(now)
	}
	return 0
}
