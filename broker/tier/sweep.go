package tier

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// sweep lists the objects of a partition. It reports segments that no record names, and removes the old remains of failed copies.
func (m *Manager) sweep(s *situation) error {
	if s.awaitsRemote {
		return nil
	}
	if err := m.store.check(s.ctx, false); err != nil {
		return err
	}
	unknown, err := m.store.objectsIn(s.ctx, s.shard, s.id, catalog.DeleteFinished)
	if err == nil && len(unknown) > 0 {
		err = m.store.checkOwner(s.ctx, s.shard, s.id)
	}
	if err != nil {
		return err
	}
	if _, err := m.currentImage(s.ctx); err != nil {
		return err
	}
	if err := s.replica.May(authority.Lead, s.Epoch); err != nil {
		return err
	}
	m.mu.Lock()
	first := s.log().FirstKept(&s.Replica)
	m.mu.Unlock()
	// The log start rises before segments are deleted. It is read last, so that a deletion since the listing looks like no gap.
	state, err := s.replica.TierState()
	if err != nil {
		return errLater
	}
	s.LogStart, s.End = state.LogStart, state.End
	ends, err := m.reportUnknown(s, unknown)
	if err == nil && first > s.LogStart {
		err = m.correctLogStart(s, first, unknown)
	}
	if err != nil {
		return err
	}
	oldBefore := time.UnixMilli(m.o.ExpiryTime()).Add(-m.orphanAge())
	err = m.store.removeOrphans(s.ctx, s.id, unknown, oldBefore, func(o remote.Stored) (deletion.Reason, bool) {
		why := deletion.Copied
		if o.Start < s.LogStart {
			why = deletion.Retention
		}
		object := catalog.Object{ID: o.ID, Start: o.Start, Next: ends[o.ID], Modified: o.Modified.UnixMilli(), Uploaded: o.Uploaded}
		return why, s.shard.catalog.Orphan(s.id.Key(), object, &s.Replica, s.view)
	})
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.sweepAt, s.missing.uncompared = m.nowMs()+m.orphanAge().Milliseconds()/2, false
	if s.missing.hidden > 0 { // the finding must end soon after its fix
		s.sweepAt = min(s.sweepAt, m.nowMs()+(10*time.Minute).Milliseconds())
	}
	if first > s.LogStart {
		s.refresh.schedule()
	}
	return nil
}

// reportUnknown logs uploaded segments that the log lacks. It returns the offset after each uploaded segment that is readable.
func (m *Manager) reportUnknown(s *situation, unknown []remote.Stored) (ends map[ids.UUID]ids.Offset, _ error) {
	uploaded := slices.DeleteFunc(slices.Clone(unknown), func(o remote.Stored) bool { return !o.Uploaded })
	segments, errs := m.o.Storage.Describe(s.ctx, s.id, uploaded)
	var hidden, lost []remote.Stored
	ends = map[ids.UUID]ids.Offset{}
	for i, seg := range segments {
		if remote.IsDamage(errs[i]) { // or its deletion has ended during the listing
			continue
		} else if errs[i] != nil {
			return nil, errs[i]
		}
		ends[seg.ID] = seg.Last + 1
		if s.Hides(seg) {
			hidden = append(hidden, uploaded[i])
		} else if s.view.Missing(max(seg.Start, s.LogStart), min(seg.Last+1, s.LocalStart)) > 0 {
			lost = append(lost, uploaded[i])
		}
	}
	const found = "Remote storage has segments of a partition that " + ids.RemoteMetadataTopic + " does not name, "
	if len(lost) > 0 {
		m.o.Logger.Error(found+"so consumers stop there: recover them with gregor restore",
			zap.Stringer("partition", s.id.TopicPartition), zap.Strings("objects_of_one", lost[0].Keys))
	}
	if len(hidden) > 0 {
		m.o.Logger.Error(found+"and the log reuses their offsets: list them with gregor check --store, "+
			"and move them to another store",
			zap.Stringer("partition", s.id.TopicPartition), zap.Strings("objects_of_one", hidden[0].Keys))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.missing.hidden, s.stats.HiddenSegments = len(hidden), len(hidden)
	return ends, nil
}

// correctLogStart moves the log start to `first` if an earlier leader has deleted the segments before it. A later record for these
// offsets would then be deleted. So the catalog must have lost nothing, and the store must have no such segment either.
func (m *Manager) correctLogStart(s *situation, first ids.Offset, unknown []remote.Stored) error {
	m.mu.Lock()
	c, restored := s.shard.catalog, s.log().HasRestored()
	gap := c.Incomplete || c.Next == 0 || slices.ContainsFunc(unknown, func(o remote.Stored) bool {
		return o.Start < first && (o.Uploaded || restored || !c.Recorded(o.Modified.UnixMilli()))
	})
	s.missing.gapChecked = s.missing.gapChecked || gap
	m.mu.Unlock()
	if !gap {
		if err := s.replica.AdvanceRemoteStart(s.Epoch, first); err != nil {
			return fmt.Errorf("%w: %w", errLocal, err)
		}
	}
	return nil
}
