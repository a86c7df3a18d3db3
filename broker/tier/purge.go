package tier

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// purge deletes all remote segments of a partition whose topic was deleted, or whose remote storage was turned off (KIP-950).
//
// The partition's leader does it. If the topic was deleted and that broker has ended or was off, the leader of the shard does it. If
// that is Apache Kafka, which does not, any broker that follows the shard does. Two brokers may do it at once without harm.
type purge struct {
	job
	id catalog.Partition
	// sawDeletion says that this broker has applied the deletion of the topic. Otherwise it takes the record in
	// deletedTopics, and a catalog.Witness to show that no restore has begun since.
	sawDeletion bool
	notBefore   time.Time
	// marking is set from before the decision until the deletion of `doomed` has begun. If remote storage is turned on again
	// meanwhile, the replica must not take these segments for copies.
	marking bool
	doomed  []catalog.Entry
}

// The leader of the shard and the other brokers wait for so many task intervals before they purge a deleted topic.
const shardLeaderWaits, othersWait = 1, 20

func (m *Manager) purgeOf(id catalog.Partition, intervals int) *purge {
	p := m.purges[id.Key()]
	if p == nil {
		p = &purge{id: id, notBefore: time.Now().Add(time.Duration(intervals) * min(m.interval(), time.Hour))}
		p.job = newJob(&m.expiry, &m.health.delete, id, func() error { return m.purge(p) })
		m.purges[id.Key()] = p
	}
	if intervals == 0 || !time.Now().Before(p.notBefore) {
		m.schedule(&p.job)
	}
	return p
}

// topicDeleted begins to purge the partitions that this broker has led. The topic can no longer return.
func (m *Manager) topicDeleted(id ids.TopicID, name string, settings map[string]string, partitions int, leader func(int) ids.NodeID) {
	if v := configs.ResolveDefaults(configs.Topic, m.o.Config()).Overlay(settings); !v.Bool(prop.RemoteStorageEnable) && !v.Bool(prop.RemoteLogDeleteOnDisable) {
		return
	}
	for i := range partitions {
		if leader(i) == m.o.Node {
			m.purgeOf(catalog.Partition{TopicID: id, TopicPartition: ids.TopicPartition{Topic: name, Partition: int32(i)}}, 0).sawDeletion = true
		}
	}
}

// disabled reports whether the remote segments of a topic that exists must be deleted.
func (m *Manager) disabled(img *image.Image, topic string) bool {
	if _, set := img.Configs.Topic(topic)[prop.RemoteLogDeleteOnDisable.Name()]; !set {
		return false
	}
	v := m.topicConfig(img, topic)
	return v.Bool(prop.RemoteLogDeleteOnDisable) && !v.Bool(prop.RemoteStorageEnable)
}

// findPurges starts the purges that the image suggests. Each checks its reason again before it deletes.
func (m *Manager) findPurges(img *image.Image) {
	if m.metadata.topic == nil {
		return
	}
	img.Configs.EachOf(image.TopicResource, func(name string, _ map[string]string) {
		if !m.disabled(img, name) || img.Topics.ByName(name) == nil {
			return
		}
		t := img.Topics.ByName(name)
		for i, p := range t.Partitions {
			if p.Leader != m.o.Node {
				continue
			}
			key := ids.TopicIDPartition{Topic: t.ID, Partition: int32(i)}
			if s := m.shardOf(key); s.asked == 0 {
				m.askBarrier(s)
			} else if l := s.catalog.Log(key); l != nil {
				m.purgeOf(l.Partition, 0)
			}
		}
	})
	for _, s := range m.metadata.shards {
		if s == nil || s.reached == 0 {
			continue
		}
		for _, l := range s.catalog.Logs() {
			switch {
			case img.Topics.ByID(l.Partition.TopicID) != nil || img.Deleted(l.Partition.TopicID) != nil || l.JustRestored():
			case !isGone(img, l.Partition, l.Witnessed()) || !m.deleted.has(l.Partition.TopicID, l.LastFinished(1)...) && len(onlyMarked(l.Entries())) == 0:
				m.noteKept(l)
			case s.leader.Leader == m.o.Node:
				m.purgeOf(l.Partition, shardLeaderWaits)
			default:
				m.purgeOf(l.Partition, othersWait)
			}
		}
	}
	m.forgetKept()
	for _, p := range m.purges { // another broker may have done it, and then the job only ends itself
		if !time.Now().Before(p.notBefore) {
			m.schedule(&p.job)
		}
	}
}

// isGone reports whether the image lacks a topic that has existed at an earlier offset.
func isGone(img *image.Image, p catalog.Partition, witnessed ids.Offset) bool {
	return witnessed != ids.NoOffset && witnessed <= img.Provenance.Last.Offset && img.Topics.ByID(p.TopicID) == nil && img.Deleted(p.TopicID) == nil
}

func (m *Manager) purge(p *purge) error {
	m.mu.Lock()
	s, sawDeletion := m.shardOf(p.id.Key()), p.sawDeletion
	m.mu.Unlock()
	if s == nil {
		m.endPurge(p, sawDeletion)
		return nil
	}
	deleted, err := m.decidePurge(p, s, sawDeletion)
	if err == nil {
		err = m.markDeleted(m.ctx, s, p.doomed)
	}
	if err != nil && p.doomed != nil {
		return err // the records may still take effect
	}
	m.mu.Lock()
	marked := p.doomed
	p.marking, p.doomed = false, nil
	m.advanced(s, map[ids.TopicIDPartition]bool{p.id.Key(): true})
	m.mu.Unlock()
	if err != nil {
		return err
	}
	if len(marked) == 0 {
		m.endPurge(p, sawDeletion)
		return nil
	}
	err = m.purgeMarked(s, p.id, marked, deleted)
	m.mu.Lock()
	defer m.mu.Unlock()
	p.sawDeletion = p.sawDeletion && !sawDeletion // the records are the proof now
	m.schedule(&p.job)
	return err
}

// purgeMarked deletes the first deleteBatch of the segments. If another cluster has taken them over, it only ends their records.
func (m *Manager) purgeMarked(s *shard, p catalog.Partition, marked []catalog.Entry, topicDeleted bool) error {
	some, why := marked[:min(len(marked), deleteBatch)], deletion.Requested
	if err := m.checkOwner(m.ctx, s, p); errors.Is(err, errTakenOver) {
		var records []catalog.Record
		for _, e := range some {
			records = append(records, catalog.Updated(e.Segment, catalog.DeleteFinished, m.o.Node, m.nowMs()))
		}
		m.o.Logger.Info("Segments stay in remote storage", zap.Stringer("partition", p.TopicPartition), zap.Error(err))
		return m.write(m.ctx, s, records...)
	} else if err != nil {
		return err
	}
	if m.o.Image().Topics.ByID(p.TopicID) == nil {
		why = deletion.Marked
	}
	if topicDeleted {
		if why = deletion.TopicDeleted; len(some) == len(marked) { // before the last record, which ends all knowledge of the partition
			m.sweepDeleted(s, p)
		}
	}
	return m.deleteMarked(m.ctx, s, some, func(catalog.Entry) deletion.Reason { return why })
}

// decidePurge sets p.doomed, and reports whether the topic was deleted. It takes the segments before the image, so the image is
// newer than each of them.
func (m *Manager) decidePurge(p *purge, s *shard, sawDeletion bool) (deleted bool, err error) {
	if err := m.catchUp(m.ctx, s); err != nil {
		return false, err
	}
	m.mu.Lock()
	l := s.catalog.Log(p.id.Key())
	segments, witnessed, last := l.Entries(), l.Witnessed(), l.LastFinished(1)
	p.marking = true
	m.mu.Unlock()
	if len(segments) == 0 {
		p.doomed = nil
		return false, nil
	}
	img, err := m.currentImage(m.ctx)
	if err != nil {
		return false, err
	}
	t := img.Topics.ByID(p.id.TopicID)
	gone := isGone(img, p.id, witnessed)
	m.mu.Lock()
	deleted = (t == nil && sawDeletion && img.Deleted(p.id.TopicID) == nil || gone) && m.deleted.has(p.id.TopicID, last...)
	m.mu.Unlock()
	leads := t != nil && t.Partition(p.id.Partition) != nil && t.Partition(p.id.Partition).Leader == m.o.Node
	switch {
	case deleted || leads && witnessed <= img.Provenance.Last.Offset && m.disabled(img, t.Name):
		p.doomed = segments
	case gone:
		p.doomed = onlyMarked(segments)
	case !leads:
		p.doomed = nil
	}
	return deleted, nil
}

// sweepDeleted removes the orphans of a deleted topic. A failure does not keep the segments, because the broker may lack the
// permission to list objects.
func (m *Manager) sweepDeleted(s *shard, p catalog.Partition) {
	unknown, err := m.objectsIn(m.ctx, s, p, catalog.DeleteFinished)
	if err == nil {
		err = m.removeOrphans(m.ctx, p, unknown, m.o.Now(), func(o remote.Stored) (deletion.Reason, bool) {
			return deletion.TopicDeleted, !o.Uploaded || s.catalog.Recorded(o.Modified.UnixMilli())
		})
	}
	if err != nil {
		m.o.Logger.Debug("The remains of failed copies of a deleted topic may stay in remote storage", zap.Stringer("partition", p.TopicPartition), zap.Error(err))
	}
}

// endPurge removes a purge, unless the topic was deleted since its job has begun.
func (m *Manager) endPurge(p *purge, sawDeletion bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.sawDeletion == sawDeletion {
		p.ended = true
		m.reset(&p.job)
		delete(m.purges, p.id.Key())
	}
}
