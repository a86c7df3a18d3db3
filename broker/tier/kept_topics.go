package tier

import (
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// keptTopics reports the topics whose remote segments no purge may delete. mu guards the fields.
type keptTopics struct {
	*env
	store   *store
	deleted *deletedTopics
	topics  map[ids.TopicID]*keptTopic
	scans   int64 // begun so far
}

// keptTopic is a topic that has remote segments, and has left the metadata without a known record.
type keptTopic struct {
	job
	since    time.Time
	scan     int64              // the last one that has found the topic
	segments []*catalog.Segment // the last one of each partition
	stored   bool               // the store has some of them, and no other cluster has restored the topic
}

// note starts a look at the store. It waits first, because Apply may not have got the record yet. The caller holds mu.
func (kt *keptTopics) note(l *catalog.Log) {
	id := l.Partition.TopicID
	k := kt.topics[id]
	if k == nil {
		k = &keptTopic{since: time.Now()}
		k.job = newJob(&kt.pools.expiry, &kt.health.sweep, l.Partition, func() error { return kt.check(id, k) })
		kt.topics[id] = k
	}
	if k.scan != kt.scans {
		k.scan, k.segments = kt.scans, nil
	}
	k.segments = append(k.segments, l.LastFinished(1)...)
	if time.Since(k.since) >= kt.interval() {
		k.schedule()
	}
}

// forgetUnseen removes the topics that the present scan has not found. The caller holds mu.
func (kt *keptTopics) forgetUnseen() {
	for id, k := range kt.topics {
		if k.scan != kt.scans {
			k.end()
			delete(kt.topics, id)
		}
	}
}

// check sets keptTopic.stored, and logs one line for the topic.
func (kt *keptTopics) check(id ids.TopicID, k *keptTopic) error {
	img, err := kt.currentImage(kt.ctx)
	if err != nil || img.Topics.ByID(id) != nil || img.Deleted(id) != nil {
		return err
	}
	if err := kt.store.check(kt.ctx, false); err != nil {
		return err
	}
	owner, err := kt.o.Storage.TopicOwner(kt.ctx, id)
	ours, stored := owner == "" || owner == kt.store.owner(), false
	kt.mu.Lock()
	segments := k.segments
	kt.mu.Unlock()
	for i := 0; i < len(segments) && err == nil && ours && !stored; i++ {
		stored, err = kt.o.Storage.Has(kt.ctx, segments[i])
	}
	kt.mu.Lock()
	defer kt.mu.Unlock()
	if err != nil || kt.deleted.has(id, segments...) {
		return err
	}
	if stored && !k.stored {
		kt.o.Logger.Warn("The remote segments of a topic are kept, because the metadata has no record of the topic or "+
			"its deletion: run gregor restore in another cluster, or remove the objects if the topic was deleted",
			zap.String("topic", k.partition.Topic), zap.Stringer("id", id))
	}
	k.stored = stored
	return nil
}
