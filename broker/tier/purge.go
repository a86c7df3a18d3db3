package tier

import (
	"errors"
	"math"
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

// purger deletes the remote segments of deleted topics, and of topics whose remote storage was turned off. mu guards
// the fields.
type purger struct {
	*env
	metadata *metadata
	store    *store
	purges   map[ids.TopicIDPartition]*purge
	deleted  deletedTopics
	kept     keptTopics
}

func newPurger(e *env, md *metadata, st *store) *purger {
	pr := &purger{env: e, metadata: md, store: st, purges: map[ids.TopicIDPartition]*purge{}}
	pr.kept = keptTopics{env: e, store: st, deleted: &pr.deleted, topics: map[ids.TopicID]*keptTopic{}}
	return pr
}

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

func (pr *purger) purgeOf(id catalog.Partition, intervals int) *purge {
	p := pr.purges[id.Key()]
	if p == nil {
		p = &purge{id: id, notBefore: time.Now().Add(time.Duration(intervals) * min(pr.interval(), time.Hour))}
		p.job = newJob(&pr.pools.expiry, &pr.health.delete, id, func() error { return pr.purge(p) })
		pr.purges[id.Key()] = p
	}
	if intervals == 0 || !time.Now().Before(p.notBefore) {
		p.schedule()
	}
	return p
}

// isMarking reports whether a purge may be about to delete the segments of a partition. The caller holds mu.
func (pr *purger) isMarking(id ids.TopicIDPartition) bool {
	p := pr.purges[id]
	return p != nil && p.marking
}

// purgeDeleted begins to purge the topics that a delta deletes for good. The caller holds mu.
func (pr *purger) purgeDeleted(d *image.Delta, img *image.Image) {
	if topics := d.Topics(); topics != nil {
		for _, t := range topics.Deleted {
			if pr.deleted.has(t.ID) && img.Deleted(t.ID) == nil {
				pr.deleted.set(t.ID, math.MaxInt32) // the request is newer than all segments
				leader := func(i int) ids.NodeID { return t.Partitions[i].Leader }
				pr.topicDeleted(t.ID, t.Name, d.Base().Configs.Topic(t.Name), len(t.Partitions), leader)
			}
		}
	}
	for _, t := range d.Purged(img) {
		leader := func(i int) ids.NodeID { return t.Partition(i).Leader }
		pr.topicDeleted(t.ID, t.Name, t.Settings(), t.Partitions, leader)
	}
}

// topicDeleted begins to purge the partitions that this broker has led. The topic can no longer return.
func (pr *purger) topicDeleted(id ids.TopicID, name string, settings map[string]string, partitions int,
	leader func(int) ids.NodeID) {
	v := configs.ResolveDefaults(configs.Topic, pr.o.Config()).Overlay(settings)
	if !v.Bool(prop.RemoteStorageEnable) && !v.Bool(prop.RemoteLogDeleteOnDisable) {
		return
	}
	for i := range partitions {
		if leader(i) == pr.o.Node {
			tp := ids.TopicPartition{Topic: name, Partition: int32(i)}
			p := pr.purgeOf(catalog.Partition{TopicID: id, TopicPartition: tp}, 0)
			p.sawDeletion = true
		}
	}
}

// disabled reports whether the remote segments of a topic that exists must be deleted.
func (pr *purger) disabled(img *image.Image, topic string) bool {
	if _, set := img.Configs.Topic(topic)[prop.RemoteLogDeleteOnDisable.Name()]; !set {
		return false
	}
	v := pr.topicConfig(img, topic)
	return v.Bool(prop.RemoteLogDeleteOnDisable) && !v.Bool(prop.RemoteStorageEnable)
}

// find starts the purges that the image suggests. Each checks its reason again before it deletes.
func (pr *purger) find(img *image.Image) {
	if pr.metadata.topic == nil {
		return
	}
	img.Configs.EachOf(image.TopicResource, func(name string, _ map[string]string) {
		if !pr.disabled(img, name) || img.Topics.ByName(name) == nil {
			return
		}
		t := img.Topics.ByName(name)
		for i, p := range t.Partitions {
			if p.Leader != pr.o.Node {
				continue
			}
			key := ids.TopicIDPartition{Topic: t.ID, Partition: int32(i)}
			if s := pr.metadata.shardOf(key); s.asked == 0 {
				s.askBarrier()
			} else if l := s.catalog.Log(key); l != nil {
				pr.purgeOf(l.Partition, 0)
			}
		}
	})
	pr.kept.scans++
	for _, s := range pr.metadata.shards {
		if s == nil || s.reached == 0 {
			continue
		}
		for _, l := range s.catalog.Logs() {
			id := l.Partition.TopicID
			switch {
			case img.Topics.ByID(id) != nil || img.Deleted(id) != nil || l.JustRestored():
			case !isGone(img, l.Partition, l.Witnessed()) || !pr.deletionIsKnown(l):
				pr.kept.note(l)
			case s.leader.Leader == pr.o.Node:
				pr.purgeOf(l.Partition, shardLeaderWaits)
			default:
				pr.purgeOf(l.Partition, othersWait)
			}
		}
	}
	pr.kept.forgetUnseen()
	for _, p := range pr.purges { // another broker may have done it, and then the job only ends itself
		if !time.Now().Before(p.notBefore) {
			p.schedule()
		}
	}
}

// deletionIsKnown reports whether a record has deleted the topic of a log, or has begun to delete its segments.
func (pr *purger) deletionIsKnown(l *catalog.Log) bool {
	return pr.deleted.has(l.Partition.TopicID, l.LastFinished(1)...) || len(onlyMarked(l.Entries())) > 0
}

// isGone reports whether the image lacks a topic that has existed at an earlier offset.
func isGone(img *image.Image, p catalog.Partition, witnessed ids.Offset) bool {
	existed := witnessed != ids.NoOffset && witnessed <= img.Provenance.Last.Offset
	return existed && img.Topics.ByID(p.TopicID) == nil && img.Deleted(p.TopicID) == nil
}

func (pr *purger) purge(p *purge) error {
	pr.mu.Lock()
	s, sawDeletion := pr.metadata.shardOf(p.id.Key()), p.sawDeletion
	pr.mu.Unlock()
	if s == nil {
		pr.endPurge(p, sawDeletion)
		return nil
	}
	deleted, err := pr.decidePurge(p, s, sawDeletion)
	if err == nil {
		err = s.markDeleted(pr.ctx, p.doomed)
	}
	if err != nil && p.doomed != nil {
		return err // the records may still take effect
	}
	pr.mu.Lock()
	marked := p.doomed
	p.marking, p.doomed = false, nil
	s.advanced(map[ids.TopicIDPartition]bool{p.id.Key(): true})
	pr.mu.Unlock()
	if err != nil {
		return err
	}
	if len(marked) == 0 {
		pr.endPurge(p, sawDeletion)
		return nil
	}
	err = pr.purgeMarked(s, p.id, marked, deleted)
	pr.mu.Lock()
	defer pr.mu.Unlock()
	p.sawDeletion = p.sawDeletion && !sawDeletion // the records are the proof now
	p.schedule()
	return err
}

// purgeMarked deletes the first deleteBatch of the segments. If another cluster has taken them over, it only ends their records.
func (pr *purger) purgeMarked(s *shard, p catalog.Partition, marked []catalog.Entry, topicDeleted bool) error {
	some, why := marked[:min(len(marked), deleteBatch)], deletion.Requested
	if err := pr.store.checkOwner(pr.ctx, s, p); errors.Is(err, errTakenOver) {
		var records []catalog.Record
		for _, e := range some {
			records = append(records, catalog.Updated(e.Segment, catalog.DeleteFinished, pr.o.Node, pr.nowMs()))
		}
		pr.o.Logger.Info("Segments stay in remote storage", zap.Stringer("partition", p.TopicPartition), zap.Error(err))
		return s.write(pr.ctx, records...)
	} else if err != nil {
		return err
	}
	if pr.o.Image().Topics.ByID(p.TopicID) == nil {
		why = deletion.Marked
	}
	if topicDeleted {
		why = deletion.TopicDeleted
		if len(some) == len(marked) { // before the last record, which ends all knowledge of the partition
			pr.sweepDeleted(s, p)
		}
	}
	return pr.store.deleteMarked(pr.ctx, s, some, func(catalog.Entry) deletion.Reason { return why })
}

// decidePurge sets p.doomed, and reports whether the topic was deleted. It takes the segments before the image, so the image is
// newer than each of them.
func (pr *purger) decidePurge(p *purge, s *shard, sawDeletion bool) (deleted bool, err error) {
	if err := s.catchUp(pr.ctx); err != nil {
		return false, err
	}
	pr.mu.Lock()
	l := s.catalog.Log(p.id.Key())
	segments, witnessed, last := l.Entries(), l.Witnessed(), l.LastFinished(1)
	p.marking = true
	pr.mu.Unlock()
	if len(segments) == 0 {
		p.doomed = nil
		return false, nil
	}
	img, err := pr.currentImage(pr.ctx)
	if err != nil {
		return false, err
	}
	t := img.Topics.ByID(p.id.TopicID)
	facts := purgeFacts{
		sawDeletion: sawDeletion && t == nil && img.Deleted(p.id.TopicID) == nil,
		gone:        isGone(img, p.id, witnessed),
		leads:       t != nil && t.Partition(p.id.Partition) != nil && t.Partition(p.id.Partition).Leader == pr.o.Node,
		disabled:    t != nil && witnessed <= img.Provenance.Last.Offset && pr.disabled(img, t.Name),
	}
	pr.mu.Lock()
	facts.hasRecord = pr.deleted.has(p.id.TopicID, last...)
	pr.mu.Unlock()
	p.doomed = facts.doomed(segments, p.doomed)
	return facts.deleted(), nil
}

// purgeFacts is what a current image says about a partition with remote segments.
type purgeFacts struct {
	sawDeletion bool // this broker has applied the deletion of the topic, which has not returned and cannot
	gone        bool // see isGone
	hasRecord   bool // a record has deleted the topic after its last segment was written
	leads       bool // this broker leads the partition
	disabled    bool // a setting that is newer than all segments asks for their deletion
}

func (f purgeFacts) deleted() bool { return (f.sawDeletion || f.gone) && f.hasRecord }

// doomed returns the segments to delete. `earlier` are those of an attempt whose records may still take effect.
func (f purgeFacts) doomed(segments, earlier []catalog.Entry) []catalog.Entry {
	switch {
	case f.deleted(), f.leads && f.disabled:
		return segments
	case f.gone:
		return onlyMarked(segments)
	case f.leads:
		return earlier
	}
	return nil
}

// sweepDeleted removes the orphans of a deleted topic. A failure does not keep the segments, because the broker may lack the
// permission to list objects.
func (pr *purger) sweepDeleted(s *shard, p catalog.Partition) {
	unknown, err := pr.store.objectsIn(pr.ctx, s, p, catalog.DeleteFinished)
	if err == nil {
		err = pr.store.removeOrphans(pr.ctx, p, unknown, pr.o.Now(), func(o remote.Stored) (deletion.Reason, bool) {
			return deletion.TopicDeleted, !o.Uploaded || s.catalog.Recorded(o.Modified.UnixMilli())
		})
	}
	if err != nil {
		pr.o.Logger.Debug("The remains of failed copies of a deleted topic may stay in remote storage",
			zap.Stringer("partition", p.TopicPartition), zap.Error(err))
	}
}

// endPurge removes a purge, unless the topic was deleted since its job has begun.
func (pr *purger) endPurge(p *purge, sawDeletion bool) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if p.sawDeletion == sawDeletion {
		p.end()
		delete(pr.purges, p.id.Key())
	}
}
