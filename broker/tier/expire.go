package tier

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// deleteBatch is the number of segments whose records are written together. A partition gives its worker back after that many.
const deleteBatch = 100

// garbage must be called with mu.
func (s *situation) garbage() []catalog.Entry {
	l := s.log()
	maps.DeleteFunc(s.copies.failed, func(id ids.UUID, _ bool) bool { return l.State(id) == catalog.DeleteFinished })
	out := l.Garbage(s.view, &s.Replica, func(id ids.UUID) bool { return s.copies.failed[id] })
	if s.missing.lost != nil { // the catalog takes the copy that is replacing it for a needless one
		out = slices.DeleteFunc(out, func(e catalog.Entry) bool {
			return e.State == catalog.CopyStarted && !s.copies.failed[e.ID] && e.Last >= s.LogStart
		})
	}
	if s.replaced != nil && s.replaced.Last >= s.LogStart && l.State(s.replaced.ID) == catalog.CopyFinished {
		out = append(out, catalog.Entry{Segment: s.replaced, State: catalog.CopyFinished})
	}
	return out
}

// unwitnessed returns a finished segment if the partition's records have no catalog.Witness, because Apache Kafka or a restore
// has written them. The caller holds mu.
func (s *situation) unwitnessed() *catalog.Segment {
	if s.log().Witnessed() != ids.NoOffset {
		return nil
	}
	return s.log().Newest()
}

// expire applies the total retention, and deletes the segments that are no longer needed.
func (m *Manager) expire(s *situation) error {
	m.mu.Lock()
	seg, garbage := s.unwitnessed(), s.garbage()
	m.mu.Unlock()
	if seg != nil && seg.Broker == ids.NoNode { // takes a restored topic over
		if err := m.store.checkOwner(s.ctx, s.shard, s.id); err != nil {
			return err
		}
	}
	if seg != nil { // the repeated record changes nothing, but lets any broker finish a later deletion of the topic
		if err := s.shard.write(s.ctx, catalog.Updated(seg, catalog.CopyFinished, m.o.Node, m.nowMs())); err != nil {
			return err
		}
	}
	if len(garbage) == 0 && s.view.Retain(&s.Replica, s.policy, m.o.ExpiryTime()) == s.LogStart {
		return nil
	}
	// This broker may have been deposed, or the retention may have been raised, without its knowledge.
	if _, err := m.currentImage(s.ctx); err != nil {
		return err
	}
	epoch := s.Epoch
	if s, _ = m.observe(s.task); s == nil || !s.leader || s.Epoch != epoch || s.awaitsRemote {
		return nil
	}
	if start := s.view.Retain(&s.Replica, s.policy, m.o.ExpiryTime()); start > s.LogStart {
		if err := s.replica.AdvanceRemoteStart(s.Epoch, start); err != nil {
			return fmt.Errorf("%w: %w", errLocal, err)
		}
		s.LogStart = start
		m.Changed(s.replica)
	}
	m.mu.Lock()
	garbage = s.garbage()
	m.mu.Unlock()
	garbage = garbage[:min(len(garbage), deleteBatch)]
	if err := m.store.checkOwner(s.ctx, s.shard, s.id); err != nil {
		return err
	}
	if err := s.shard.markDeleted(s.ctx, garbage); err != nil {
		return err
	}
	return m.store.deleteMarked(s.ctx, s.shard, garbage, s.reasonFor)
}

// reasonFor returns why a segment is garbage.
func (s *situation) reasonFor(e catalog.Entry) deletion.Reason {
	switch {
	case e.Last < s.LogStart:
		return deletion.Retention
	case e.State == catalog.CopyStarted:
		return deletion.Unfinished
	case e.Segment == s.replaced:
		return deletion.Copied
	}
	return deletion.Marked
}
