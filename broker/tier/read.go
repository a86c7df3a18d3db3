package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// maxWakes is the number of reads that may wait for the catalog of a partition. Later ones get an error.
const maxWakes = 100

var errNoHistory = fmt.Errorf("%w: the log has no leader epochs", replica.ErrRemoteNotReady)

// errGap is also the answer of a replica that lacks the log start after a deletion. The leader's refresh reports a real gap.
var errGap = fmt.Errorf("%w: no known segment has the offset", replica.ErrRemoteNotReady)

var errDeleted = fmt.Errorf("%w: the segment was deleted during the read", replica.ErrRemoteNotReady)

var errLoading = fmt.Errorf("%w: %s is not read to its end", replica.ErrRemoteNotReady, ids.RemoteMetadataTopic)

// reads is the state of the remote reads of a replica.
type reads struct {
	// readable says that the first barrier was passed. Reads need no later one, because the replica deletes local
	// segments only after this shard has shown their copies.
	readable bool
	loaded   chan struct{} // closed when readable is set; nil if nobody waits
	wakes    []func()      // of reads that wait for readable

	outcome
	forget        *time.Timer // ends the failure in the outcome; nil before the first one
	checksMissing bool        // see reportIfKept
}

// stopTimer must be called at the end, because the timer would keep the Manager in memory.
func (r *reads) stopTimer() {
	if r.forget != nil {
		r.forget.Stop()
	}
}

// viewOf must be called with mu, for a task that is readable.
func (t *task) viewOf(history []epochs.Entry) *catalog.View {
	t.view = t.shard.catalog.Log(t.id.Key()).View(history, t.view)
	return t.view
}

// wake ends the wait of all reads for `readable`.
func (r *reads) wake() {
	if r.loaded != nil {
		close(r.loaded)
	}
	if wakes := r.wakes; len(wakes) > 0 {
		go func() {
			for _, wake := range wakes {
				wake()
			}
		}()
	}
	r.loaded, r.wakes = nil, nil
}

// Read implements replica.Remote.
func (m *Manager) Read(p *replica.Partition, o remote.ReadOptions) (remote.Batches, error) {
	history := p.EpochHistory()
	if len(history) == 0 { // no segment would belong to the log, and the reader would skip them all
		return remote.Batches{}, errNoHistory
	}
	m.mu.Lock()
	t := m.taskOf(p)
	if !t.reads.readable {
		defer m.mu.Unlock()
		if len(t.reads.wakes) >= maxWakes {
			return remote.Batches{}, errLoading
		}
		if o.Wake != nil {
			t.reads.wakes = append(t.reads.wakes, o.Wake)
		}
		return remote.Batches{Pending: true}, nil
	}
	view, pause := t.viewOf(history), m.pauseFor(&m.fetchQuota, m.fetchQuota.charged)
	m.mu.Unlock()
	if !view.Has(o.From) { // the reader would skip records without an error
		return remote.Batches{}, errGap
	}
	if pause > 0 {
		if o.Wake != nil {
			time.AfterFunc(pause, o.Wake)
		}
		return remote.Batches{Pending: true}, nil
	}
	b, err := m.o.Storage.Read(view.Pieces, o)
	if errors.Is(err, remote.ErrEndsInGap) {
		return b, errGap
	}
	if b.Pending && err == nil {
		return b, nil
	}
	return b, m.readDone(t, len(b.Bytes), err)
}

// readDone counts a read, and returns its error for the replica.
func (m *Manager) readDone(t *task, bytes int, err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	missing, isMissing := errors.AsType[*remote.MissingError](err)
	if isMissing && !t.keeps(missing.Segment) {
		return errDeleted
	}
	m.fetchQuota.charge(bytes)
	m.counters.add(t.id.Topic, func(c *Counters) {
		c.FetchRequests++
		c.FetchBytes += int64(bytes)
		if err != nil {
			c.FetchErrors++
		}
	})
	if isMissing {
		m.reportIfKept(t, missing.Segment, err)
	} else {
		m.reportRead(t, err)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", replica.ErrRemoteFailed, err)
	}
	return nil
}

// keeps reports whether the store should have a segment, as far as this broker has read the metadata. The caller holds mu.
func (t *task) keeps(segment ids.UUID) bool {
	return t.shard.catalog.Log(t.id.Key()).State(segment) == catalog.CopyFinished
}

// readFailureAge is how long a failed read is reported. A consumer that still waits repeats its read sooner. If it has left, or
// follows another leader, no later read would end the report. Damage stays reported, because it does not end by itself.
const readFailureAge = 2 * time.Minute

// reportRead must be called with mu.
func (m *Manager) reportRead(t *task, err error) {
	if t.refresh.ended || m.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	t.reads.report(err)
	switch {
	case err == nil:
	case t.reads.forget != nil:
		t.reads.forget.Reset(readFailureAge)
	default:
		t.reads.forget = time.AfterFunc(readFailureAge, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if !remote.IsDamage(t.reads.err) {
				t.reads.report(nil)
			}
		})
	}
}

// reportIfKept reports a missing object after the metadata is read to its end, because another broker may just have deleted
// the segment. The caller holds mu.
func (m *Manager) reportIfKept(t *task, segment ids.UUID, err error) {
	if t.reads.checksMissing {
		return
	}
	t.reads.checksMissing = true
	s := t.shard
	m.spawn(func() {
		current := s.catchUp(m.ctx) == nil // the shard reports its own failures
		m.mu.Lock()
		defer m.mu.Unlock()
		t.reads.checksMissing = false
		if current && t.keeps(segment) {
			m.reportRead(t, err)
		}
	})
}

// whenReadable waits for the catalog of a replica, and then calls f with mu.
func (m *Manager) whenReadable(ctx context.Context, p *replica.Partition, f func(*task)) (*task, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.taskOf(p)
	if !t.reads.readable {
		if t.reads.loaded == nil {
			t.reads.loaded = make(chan struct{})
		}
		loaded := t.reads.loaded
		m.mu.Unlock()
		select {
		case <-loaded:
		case <-ctx.Done():
		case <-m.ctx.Done():
		}
		m.mu.Lock()
	}
	if !t.reads.readable {
		return nil, errLoading
	}
	f(t)
	return t, nil
}

func (m *Manager) lookUp(ctx context.Context, p *replica.Partition, from, to ids.Offset, find func([]catalog.Piece) (partlog.TimestampOffset, bool, error)) (partlog.TimestampOffset, bool, error) {
	var view *catalog.View
	history := p.EpochHistory()
	if len(history) == 0 {
		return partlog.TimestampOffset{}, false, errNoHistory
	}
	t, err := m.whenReadable(ctx, p, func(t *task) { view = t.viewOf(history) })
	if err != nil {
		return partlog.TimestampOffset{}, false, err
	}
	at, found, err := find(view.Before(to))
	if found {
		to = at.Offset
	}
	if err == nil && to > from && !view.Has(to-1) { // the wanted record may be in the gap
		return partlog.TimestampOffset{}, false, errGap
	}
	if err == nil && !found { // the store was not asked
		return at, false, nil
	}
	return at, found, m.readDone(t, 0, err)
}

// OffsetForTimestamp implements replica.Remote.
func (m *Manager) OffsetForTimestamp(ctx context.Context, p *replica.Partition, ts int64, from, to ids.Offset) (partlog.TimestampOffset, bool, error) {
	return m.lookUp(ctx, p, from, to, func(pieces []catalog.Piece) (partlog.TimestampOffset, bool, error) {
		return m.o.Storage.OffsetForTimestamp(ctx, pieces, ts, from)
	})
}

// MaxTimestampOffset implements replica.Remote.
func (m *Manager) MaxTimestampOffset(ctx context.Context, p *replica.Partition, from, to ids.Offset) (partlog.TimestampOffset, bool, error) {
	return m.lookUp(ctx, p, from, to, func(pieces []catalog.Piece) (partlog.TimestampOffset, bool, error) {
		return m.o.Storage.MaxTimestampOffset(ctx, pieces, from)
	})
}

// StateBefore implements replica.Remote.
func (m *Manager) StateBefore(ctx context.Context, p *replica.Partition, offset ids.Offset, epoch ids.LeaderEpoch) (next ids.Offset, producers, checkpoint []byte, err error) {
	var s *shard
	t, err := m.whenReadable(ctx, p, func(t *task) { s = t.shard })
	if err != nil {
		return 0, nil, nil, err
	}
	if err := s.catchUp(ctx); err != nil { // the leader may have read more of the shard than this broker
		return 0, nil, nil, fmt.Errorf("%w: %w", replica.ErrRemoteNotReady, err)
	}
	m.mu.Lock()
	seg := s.catalog.Log(t.id.Key()).Find(offset, epoch)
	m.mu.Unlock()
	if seg == nil {
		return 0, nil, nil, fmt.Errorf("%w: no remote segment has offset %d in leader epoch %d", replica.ErrRemoteNotReady, offset, epoch)
	}
	producers, stored, err := m.stateAfter(ctx, s, seg)
	m.mu.Lock()
	if stored == nil { // the records of the segments have their epochs too
		_, stored = s.catalog.Log(t.id.Key()).Lineage(seg, nil)
	}
	m.counters.add(t.id.Topic, func(c *Counters) {
		c.FollowerStarts++
		if err != nil {
			c.FollowerStartErrors++
		}
	})
	m.mu.Unlock()
	history := &epochs.History{}
	for _, e := range stored {
		history.Assign(e.Epoch, e.Start)
	}
	return seg.Last + 1, producers, history.Encode(), m.readDone(t, 0, err)
}
