package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// Days can pass between the copy of a segment and its local retention. A rule of the bucket or an operator may remove an object
// meanwhile, and the local segment is then the last copy. So each replica looks for the objects just before it deletes.

// verifyTimeout limits the look at one segment. If the store is away, the catalog is believed, so that the disk does not fill up.
const verifyTimeout = 3 * time.Second

var errLostCopy = errors.New("the store has lost the copy of a local segment")

// verify raises task.verified over the segments that local retention would delete.
func (m *Manager) verify(t *task) error {
	s, err := m.observe(t)
	if s == nil {
		return err
	}
	if s.state.LacksTransactions {
		return m.restoreTransactions(s)
	}
	m.mu.Lock()
	from, to := max(t.verified, s.LocalStart), min(s.view.Copied(&s.Replica), s.LocallyExpired(m.nowMs()))
	m.mu.Unlock()
	for _, p := range s.view.From(from) {
		if max(p.From, from) >= to {
			break
		}
		ctx, cancel := context.WithTimeout(s.ctx, verifyTimeout)
		err := m.o.Storage.Verify(ctx, p.Segment, false)
		cancel()
		if remote.IsDamage(err) {
			return m.noteLost(s, p.Segment, err)
		}
		m.mu.Lock()
		if err != nil && t.missing.lost != nil && t.missing.lost.Last >= from { // an outage does not bring it back
			m.mu.Unlock()
			return errLater
		}
		if s.ctx.Err() == nil {
			t.verified, t.missing.lost = p.To, nil
			if err != nil {
				t.verified = to
			}
			t.refresh.schedule()
		}
		m.mu.Unlock()
		if err != nil {
			break
		}
	}
	return nil
}

// noteLost has a segment copied again, unless the store is the wrong one or the segment was just deleted.
func (m *Manager) noteLost(s *situation, seg *catalog.Segment, cause error) error {
	if m.store.check(s.ctx, false) != nil || s.shard.catchUp(s.ctx) != nil {
		return errLater
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.ctx.Err() != nil || s.log().State(seg.ID) != catalog.CopyFinished {
		return errLater
	}
	s.missing.lost = seg
	s.refresh.schedule()
	return fmt.Errorf("%w: %w", errLostCopy, cause)
}
