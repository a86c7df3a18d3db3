package tier

import (
	"context"
	"math"
	"time"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/internal/tokens"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// quota limits the bytes per second of all copies, or of all fetches, of this broker (KIP-956).
type quota struct {
	key     prop.Long
	bucket  tokens.Bucket
	charged int64 // bytes since the start
}

// quotaCheck is the longest pause, because the quota may be raised meanwhile.
const quotaCheck = 250 * time.Millisecond

// charge counts bytes, and returns the value of `charged` that includes them.
func (q *quota) charge(bytes int) int64 {
	q.bucket.Tokens -= float64(bytes)
	q.charged += int64(bytes)
	return q.charged
}

// pause returns the time to wait until the first `upTo` bytes are paid for. So users are served in the order of their charges.
func (q *quota) pause(nowMs, limit, upTo int64) time.Duration {
	rate := float64(limit)
	if q.bucket.Refill(nowMs, rate, rate); limit == math.MaxInt64 {
		q.bucket.Tokens = 0
	}
	missing := -q.bucket.Tokens - float64(q.charged-upTo)
	if missing <= 0 {
		return 0
	}
	return min(time.Duration(tokens.PauseMs(missing, rate))*time.Millisecond, quotaCheck)
}

// pauseFor must be called with mu.
func (m *Manager) pauseFor(q *quota, upTo int64) time.Duration {
	return q.pause(time.Since(bubble.Epoch).Milliseconds(), m.o.Config().Long(q.key), upTo)
}

// pace waits until the copy quota allows more bytes for a task.
func (m *Manager) pace(ctx context.Context, t *task, bytes int) error {
	m.mu.Lock()
	m.pauseFor(&m.copyQuota, 0) // refills the bucket, which is then full if it was idle
	upTo := m.copyQuota.charge(bytes)
	for {
		pause := m.pauseFor(&m.copyQuota, upTo)
		t.copies.progressAt = m.nowMs()
		m.mu.Unlock()
		if !sleep.For(ctx, pause) || pause == 0 {
			return ctx.Err()
		}
		m.mu.Lock()
	}
}
