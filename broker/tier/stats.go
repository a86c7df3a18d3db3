package tier

import (
	"cmp"
	"maps"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote"
)

// PartitionStats describes the remote log of a replica.
type PartitionStats struct {
	extensions.RemoteLog
	oldestUncopied int64 // timestamp
}

// Counters count the work for a topic, or for all topics, since the broker's start.
type Counters struct {
	CopyRequests, CopyErrors, CopyBytes    int64
	FetchRequests, FetchErrors, FetchBytes int64
	DeleteRequests, DeleteErrors           int64
	FollowerStarts, FollowerStartErrors    int64
	Orphans                                int64
}

// Stats are the metrics of a Manager.
type Stats struct {
	Partitions map[ids.TopicPartition]PartitionStats
	Counters   map[string]Counters // by topic; "" for the broker
	extensions.StoreStats
	Storage remote.Stats
}

// counters has the Counters by topic, and those of the broker under "".
type counters map[string]*Counters

// count is counters.add for callers without mu.
func (e *env) count(topic string, add func(*Counters)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.counters.add(topic, add)
}

func (c counters) add(topic string, add func(*Counters)) {
	if c[topic] == nil {
		c[topic] = &Counters{}
	}
	add(c[topic])
	add(c[""])
}

func (c counters) forgetDeleted(img *image.Image) {
	maps.DeleteFunc(c, func(topic string, _ *Counters) bool { return topic != "" && img.Topics.ByName(topic) == nil })
}

// Stats returns the current figures.
func (m *Manager) Stats() Stats {
	out := Stats{Partitions: map[ids.TopicPartition]PartitionStats{}, Counters: map[string]Counters{}, Storage: m.o.Storage.Stats()}
	now, img := m.nowMs(), m.o.Image()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.tasks {
		if img.Topics.ByID(t.id.TopicID) != nil {
			out.Partitions[t.id.TopicPartition] = t.statsAt(now, m.store.err)
		}
	}
	for topic, c := range m.counters {
		out.Counters[topic] = *c
	}
	for id, k := range m.purger.kept.topics {
		if k.stored {
			out.Kept = append(out.Kept, extensions.KeptTopic{Topic: k.partition.Topic, ID: id.String()})
		}
	}
	h := &m.health
	out.Store = m.o.Storage.String()
	out.Failing = map[string]int{"copy": h.copy.failed + h.verify.failed, "delete": h.delete.failed,
		"clean": h.sweep.failed, "read": h.read.failed + h.resume.failed, "metadata": h.metadata.failed}
	return out
}

func (t *task) statsAt(nowMs int64, wrongStore error) PartitionStats {
	s := t.stats
	if s.CopyLagSegments > 0 {
		s.CopyLagMs = max(0, nowMs-s.oldestUncopied)
	}
	err := cmp.Or(wrongStore, t.resume.err, t.copy.err, t.verify.err, t.reads.err, t.expire.err, t.sweep.err)
	if t.shard != nil {
		err = cmp.Or(t.shard.outcome.err, err)
	}
	if err == nil && !t.wait.since.IsZero() && time.Since(t.wait.since) > 2*restartWait { // a store that hangs gives no error for minutes
		err = errWaits
	}
	if err != nil {
		s.Error = err.Error() + ": " + fixOf(err)
	}
	return s
}
