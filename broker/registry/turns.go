package registry

import (
	"context"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

const (
	// turnLength is the time after which the check of a batch lets the waiting checks run.
	turnLength = time.Millisecond
	// checksPerCore limits the checks that have begun, because each has its records in memory without compression.
	checksPerCore = 16
	// maxCheckTime includes all waiting. It is shorter than the 30 s for which producers wait by default.
	maxCheckTime = 20 * time.Second
)

// errNotChecked is no verdict: the same batch may pass when the broker has less to do.
var errNotChecked = subjects.Errorf(subjects.TimedOut,
	"The records were not checked within %v: try again, send smaller batches, or simplify the schema.", maxCheckTime)

// turns shares some cores between the checks of payloads. Applications get the cores in rotation, and so do the checks of
// one application. A topic has at most one check for each core. So an application's share depends neither on the cost
// of its records nor on the number of its topics and producers.
type turns struct {
	begun, running *fair.Turns
	topics         *fair.PerKey[string, *fair.Turns] // limits the checks that have begun
}

func newTurns(cores int) *turns {
	return &turns{
		begun:   fair.NewTurns(checksPerCore * cores),
		running: fair.NewTurns(cores),
		topics:  fair.NewPerKey[string](func() *fair.Turns { return fair.NewTurns(cores) }),
	}
}

// turn is the right of one check to use a core.
type turn struct {
	of      *turns
	topic   string
	owner   *fair.Owner
	ofTopic *fair.Turns
	ctx     context.Context
	cancel  context.CancelFunc
	since   time.Time // zero while the check has no core
	expired bool      // proceed has returned false
}

// admit waits until a check may begin. It returns nil after maxCheckTime. Otherwise the caller must call end.
func (all *turns) admit(ctx context.Context, topic string, owner *fair.Owner) *turn {
	t := &turn{of: all, topic: topic, owner: owner, ofTopic: all.topics.Join(topic)}
	t.ctx, t.cancel = context.WithTimeout(ctx, maxCheckTime)
	if t.ofTopic.Take(t.ctx, t.owner) {
		if all.begun.Take(t.ctx, t.owner) {
			return t
		}
		t.ofTopic.Release()
	}
	t.leave()
	return nil
}

// proceed waits for a core, unless the check has had one for less than turnLength. It returns false after maxCheckTime.
//
// The first call must come after the batch is decompressed: a large batch waits there for a slot, which another
// check may hold while it waits for a core.
func (t *turn) proceed() bool {
	if !t.since.IsZero() && time.Since(t.since) < turnLength {
		return true
	}
	t.releaseCore()
	t.expired = t.ctx.Err() != nil || !t.of.running.Take(t.ctx, t.owner)
	if !t.expired {
		t.since = time.Now()
	}
	return !t.expired
}

func (t *turn) releaseCore() {
	if !t.since.IsZero() {
		t.of.running.Release()
		t.since = time.Time{}
	}
}

func (t *turn) end() {
	t.releaseCore()
	t.of.begun.Release()
	t.ofTopic.Release()
	t.leave()
}

func (t *turn) leave() {
	t.cancel()
	t.of.topics.Leave(t.topic)
}
