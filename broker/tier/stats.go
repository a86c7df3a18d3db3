package tier

import (
	"cmp"
	"maps"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote"
)

// PartitionStats describes the remote log of a replica. The lags are known only on the leader.
type PartitionStats struct {
	Loaded            bool   `json:"loaded"` // if false, the numbers are unknown
	Leader            bool   `json:"leader"`
	Bytes             int64  `json:"bytes"` // of the log files of the finished segments, before compression
	Segments          int    `json:"segments"`
	Records           int    `json:"records"`   // segments in any state, of any lineage; on the leader
	CopiedEnd         int64  `json:"copiedEnd"` // the first offset that is not copied
	CopyLagBytes      int64  `json:"copyLagBytes"`
	CopyLagSegments   int    `json:"copyLagSegments"`
	CopyLagMs         int64  `json:"copyLagMs"` // age of the newest record of the oldest sealed segment that is not copied
	DeleteLagBytes    int64  `json:"deleteLagBytes"`
	DeleteLagSegments int    `json:"deleteLagSegments"`
	MissingOffsets    int64  `json:"missingOffsets"`  // offsets of the log that neither tier has; on the leader
	Error             string `json:"error,omitempty"` // of the last attempt to copy, delete, read or clean, with its cure
	// HiddenSegments counts the segments without a record whose offsets the log uses for other records; on the leader.
	HiddenSegments int `json:"hiddenSegments,omitempty"`

	oldestUncopied int64 // timestamp
}

// StoreStats describes the remote store of a broker.
type StoreStats struct {
	Store string `json:"store"` // without secrets
	// Failing has the number of partitions whose last attempt has failed, for copy, delete, clean, read and metadata.
	Failing map[string]int `json:"failing"`
	// Kept has the topics that have remote segments, and have left the metadata without a record of their deletion.
	Kept []KeptTopic `json:"kept,omitempty"`
}

// KeptTopic names a topic that the cluster no longer has.
type KeptTopic struct {
	Topic string `json:"topic"`
	ID    string `json:"id"`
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
	StoreStats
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
			out.Kept = append(out.Kept, KeptTopic{k.partition.Topic, id.String()})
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
		s.Error = err.Error() + ": " + cureOf(err)
	}
	return s
}
