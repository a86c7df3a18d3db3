package tier

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// Metadata that lacks a topic does not prove its deletion: the controllers may have gone back to a backup from before the
// topic was created. Only the record that deletes the topic does.

// maxDeletions is the number of later deletions for which one is remembered at least.
const maxDeletions = 50_000

// deletedTopics has the topics whose deletion this process has read, also in the metadata from before its start.
// The value is a leader epoch from which segments were written after the topic had returned, so that the deletion does not cover them.
type deletedTopics struct {
	recent, older map[ids.TopicID]ids.LeaderEpoch
}

func (t *deletedTopics) add(d *image.Delta, img *image.Image) {
	for _, r := range d.Removals() {
		if r.Broker == ids.NoNode {
			t.set(r.ID, r.Epoch)
		}
	}
	for _, purged := range d.Purged(img) {
		t.set(purged.ID, purged.LeaderEpoch)
	}
	if topics := d.Topics(); topics != nil {
		for _, c := range topics.Changed { // it may have returned
			delete(t.recent, c.New.ID)
			delete(t.older, c.New.ID)
		}
	}
}

func (t *deletedTopics) set(id ids.TopicID, before ids.LeaderEpoch) {
	if t.recent == nil || len(t.recent) == maxDeletions {
		t.recent, t.older = map[ids.TopicID]ids.LeaderEpoch{}, t.recent
	}
	t.recent[id] = before
}

// has reports whether a topic was deleted after the given segments were written.
func (t *deletedTopics) has(id ids.TopicID, segments ...*catalog.Segment) bool {
	before := max(t.recent[id], t.older[id])
	return before > 0 && !slices.ContainsFunc(segments, func(s *catalog.Segment) bool { return len(s.Epochs) > 0 && s.LastEpoch() >= before })
}

// onlyMarked returns the segments whose deletion has begun.
func onlyMarked(segments []catalog.Entry) []catalog.Entry {
	return slices.DeleteFunc(segments, func(e catalog.Entry) bool { return e.State != catalog.DeleteStarted })
}

// keptTopic is a topic that has remote segments, and has left the metadata without a known record.
type keptTopic struct {
	job
	since    time.Time
	scan     int64              // the last one that has found the topic
	segments []*catalog.Segment // the last one of each partition
	stored   bool               // the store has some of them, and no other cluster has restored the topic
}

// noteKept starts a look at the store. It waits first, because Apply may not have got the record yet. The caller holds mu.
func (m *Manager) noteKept(l *catalog.Log) {
	id := l.Partition.TopicID
	k := m.kept[id]
	if k == nil {
		k = &keptTopic{since: time.Now()}
		k.job = newJob(&m.expiry, &m.health.sweep, l.Partition, func() error { return m.checkKept(id, k) })
		m.kept[id] = k
	}
	if k.scan != m.scans {
		k.scan, k.segments = m.scans, nil
	}
	if k.segments = append(k.segments, l.LastFinished(1)...); time.Since(k.since) >= m.interval() {
		m.schedule(&k.job)
	}
}

// forgetKept removes the topics that the present scan has not found. The caller holds mu.
func (m *Manager) forgetKept() {
	for id, k := range m.kept {
		if k.scan != m.scans {
			k.ended = true
			m.reset(&k.job)
			delete(m.kept, id)
		}
	}
}

// checkKept sets keptTopic.stored, and logs one line for the topic.
func (m *Manager) checkKept(id ids.TopicID, k *keptTopic) error {
	img, err := m.currentImage(m.ctx)
	if err != nil || img.Topics.ByID(id) != nil || img.Deleted(id) != nil {
		return err
	}
	if err := m.checkStore(m.ctx, false); err != nil {
		return err
	}
	owner, err := m.o.Storage.TopicOwner(m.ctx, id)
	ours, stored := owner == "" || owner == m.owner(), false
	m.mu.Lock()
	segments := k.segments
	m.mu.Unlock()
	for i := 0; i < len(segments) && err == nil && ours && !stored; i++ {
		stored, err = m.o.Storage.Has(m.ctx, segments[i])
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil || m.deleted.has(id, segments...) {
		return err
	}
	if stored && !k.stored {
		m.o.Logger.Warn("The remote segments of a topic are kept, because the metadata has neither the topic nor its deletion: "+
			"run gregor restore in another cluster, or remove the objects if the topic was deleted",
			zap.String("topic", k.partition.Topic), zap.Stringer("id", id))
	}
	k.stored = stored
	return nil
}
