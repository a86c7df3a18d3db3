package mirror

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
)

const (
	// A lane's responses grow from minResponseBytes while they are full and quick. So an idle lane needs little memory, and
	// a slow link needs no long timeout.
	minResponseBytes, maxResponseBytes = 256 << 10, 4 << 20
	quickResponse, slowResponse        = time.Second, 5 * time.Second
	// gatherTime is the least time between two fetches that are not full. It bounds the work for a trickle of records.
	gatherTime = 100 * time.Millisecond

	firstRetry, longestRetry = 100 * time.Millisecond, 2 * time.Second
)

// lane copies partitions from one broker of the source to one broker of the destination. It sends one fetch for all its
// partitions, writes the batches, and only then fetches again. So a broker that fails stops only its own lanes.
type lane struct {
	source, destination link
	fetchWait           time.Duration
	// given contains the partitions that the lane must copy from now on.
	given atomic.Pointer[assignment]
	// onFailure is called if new metadata may help.
	onFailure   func()
	copiedBytes *atomic.Int64 // of the whole mirror

	taken         *assignment // the one that the cursors belong to
	cursors       []*cursor   // sorted by their turn
	responseBytes int32
	views         []logread.Batch // the buffer for the decisions
	batches       []byte          // the buffer for the writes
}

type assignment struct {
	routes           []route
	maxResponseBytes int32
}

func (l *lane) run(ctx context.Context) {
	defer l.close()
	for ctx.Err() == nil {
		began := time.Now()
		l.takeAssignment()
		due := slices.DeleteFunc(slices.Clone(l.cursors), func(c *cursor) bool {
			return c.isCompared || c.retryAt.After(began) || c.read().err == errDiverged
		})
		for i, err := range l.compare(ctx, due) {
			if err != nil {
				l.fail(ctx, due[i], err)
			}
		}
		l.scanTransactions(ctx)
		if hasMore := l.copyOnce(ctx); !hasMore {
			sleep.For(ctx, gatherTime-time.Since(began))
		}
	}
}

func (l *lane) close() {
	l.source.Close()
	l.destination.Close()
}

func (l *lane) takeAssignment() {
	given := l.given.Load()
	if given == l.taken {
		return
	}
	former := make(map[route]*cursor, len(l.cursors))
	for _, c := range l.cursors {
		former[c.route] = c
	}
	l.taken, l.cursors = given, nil
	for _, r := range given.routes {
		c := former[r]
		if c == nil {
			c = &cursor{route: r}
		}
		l.cursors = append(l.cursors, c)
	}
}

// fail makes the lane compare the partition again. After any error, either log may have changed.
func (l *lane) fail(ctx context.Context, c *cursor, err error) {
	if ctx.Err() != nil {
		return
	}
	// After a freeze of this process, the cursor is outdated if another mirror has continued. So a stop counts only the second time.
	isDoubted := isStop(err) && err != errDiverged && !c.hadStop
	c.hadStop = isStop(err)
	if isDoubted {
		err = errors.New(err.Error())
	}
	now := time.Now()
	c.failures++
	c.isCompared, c.retryAt = false, now.Add(backoff.Delay(firstRetry, longestRetry, c.failures))
	c.update(func(p *progress) { p.setError(err, now) })
	if !isStop(err) {
		l.onFailure()
	}
}

// fetchOnce also returns the pause that a quota demands.
func (l *lane) fetchOnce(ctx context.Context, from *link, positions []logread.Position) ([]logread.Answer, time.Duration) {
	reader := logread.Reader{Send: from.Send, Committed: true, AllLetters: true, MaxBytes: l.responseBytes, Wait: l.fetchWait}
	answers, pause := reader.Fetch(ctx, positions...)
	l.noteThrottle(from, pause)
	return answers, pause
}

// fetch obeys a quota, and repeats a request whose response the quota has left empty.
func (l *lane) fetch(ctx context.Context, from *link, positions []logread.Position) []logread.Answer {
	for {
		answers, pause := l.fetchOnce(ctx, from, positions)
		if !sleep.For(ctx, pause) || !errors.Is(answers[0].Err, logread.ErrThrottled) {
			return answers
		}
	}
}

func (l *lane) noteThrottle(by *link, pause time.Duration) {
	if pause <= 0 {
		return
	}
	err, until := by.explain(errThrottled), time.Now().Add(pause+problemAfter)
	for _, c := range l.cursors {
		c.update(func(p *progress) { p.throttle, p.throttledUntil = err, until })
	}
}

var errThrottled = errors.New("a quota slows the mirror down; raise that of its user, or of the client id " + ClientID)

func (l *lane) resize(received int, took time.Duration) {
	switch {
	case took > slowResponse:
		l.responseBytes /= 2
	case took < quickResponse && received >= int(l.responseBytes)/2:
		l.responseBytes *= 2
	}
	l.responseBytes = min(max(l.responseBytes, minResponseBytes), l.taken.maxResponseBytes)
}
