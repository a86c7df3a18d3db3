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
type deletedTopics struct{ recent, older map[ids.TopicID]bool }

func (t *deletedTopics) add(d *image.Delta) {
	for _, r := range d.Removals() {
		if r.Broker != ids.NoNode {
			continue
		}
		if t.recent == nil || len(t.recent) == maxDeletions {
			t.recent, t.older = map[ids.TopicID]bool{}, t.recent
		}
		t.recent[r.ID] = true
	}
}

func (t *deletedTopics) has(id ids.TopicID) bool { return t.recent[id] || t.older[id] }

// onlyMarked returns the segments whose deletion has begun.
func onlyMarked(segments []catalog.Entry) []catalog.Entry {
	return slices.DeleteFunc(segments, func(e catalog.Entry) bool { return e.State != catalog.DeleteStarted })
}

// keptTopic is a topic that has remote segments, and has left the metadata without a known record.
type keptTopic struct {
	since    time.Time
	reported bool
}

// reportKept logs one line for a topic. It waits first, because Apply may not have got the record yet. The caller holds mu.
func (m *Manager) reportKept(p catalog.Partition) {
	switch k := m.kept[p.TopicID]; {
	case k == nil:
		m.kept[p.TopicID] = &keptTopic{since: time.Now()}
	case !k.reported && time.Since(k.since) >= m.interval():
		k.reported = true
		m.o.Logger.Warn("The remote segments of a topic are kept, because the metadata has neither the topic nor its deletion: "+
			"run gregor restore in another cluster, or remove the objects if the topic was deleted",
			zap.String("topic", p.Topic), zap.Stringer("id", p.TopicID))
	}
}
