// Package lastuse remembers which clients have written or read each topic on one broker. It is pure: package node feeds
// and saves the table, and tools/admin/activity merges the tables of all brokers.
//
// A topic is unused only if no use can be missing. So each topic has a time since which it is observed. That time begins
// again after a crash, and when the topic's brokers change, because the table of a former broker may be lost.
//
// The table measures ages on a clock of its own, which advances only while the broker runs. Neither a jump of the
// system clock nor an outage of the cluster can therefore make a topic look unused.
package lastuse

import (
	"maps"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Table is not safe for concurrent use.
type Table struct {
	self ids.NodeID
	state
	topics  map[ids.TopicID]*topic
	changed bool // since the last Snapshot
}

// state is the part of a table that concerns no single topic.
type state struct {
	ClockMs int64      `json:"clockMs"`
	Offset  ids.Offset `json:"offset"` // of the last image that the table has seen
}

// topic is a topic of which this broker has or had a replica. Fields that end in At are readings of state.ClockMs.
type topic struct {
	ID         ids.TopicID  `json:"id"`
	ObservedAt int64        `json:"observedAt"`
	IsWhole    bool         `json:"whole,omitempty"` // ObservedAt is the topic's creation
	UsedAt     int64        `json:"usedAt"`          // or never
	Brokers    []ids.NodeID `json:"brokers"`         // sorted, and never changed in place
	Clients    clients      `json:"clients,omitempty"`
}

const never = extensions.Never

// Start returns the table of a broker's run. It continues the saved one, which may be nil. previousEpoch is the broker's
// epoch in its previous run if the log directories have the clean shutdown of that run, and else -1.
//
// The observation begins again unless the table was saved at the end of the previous run. A crash loses the last
// minutes, and Apache Kafka saves nothing.
func Start(self ids.NodeID, previousEpoch int64, saved *Snapshot, img *image.Image) *Table {
	t := &Table{self: self, topics: map[ids.TopicID]*topic{}, changed: true}
	if saved != nil {
		t.state = saved.state
		for i := range saved.Topics {
			known := &saved.Topics[i]
			known.Clients = known.Clients.recounted()
			if previousEpoch < 0 || saved.FinalEpoch != previousEpoch {
				known.ObservedAt, known.IsWhole = t.ClockMs, false
			}
			t.topics[known.ID] = known
		}
	}
	img.Topics.Each(func(present *image.Topic) bool {
		t.updateBrokers(present, false)
		return true
	})
	t.Offset = img.Provenance.Last.Offset
	return t
}

// Advance moves the table's clock.
func (t *Table) Advance(ms int64) { t.ClockMs += ms }

// Apply records the replicas that a delta has added or removed.
func (t *Table) Apply(d *image.Delta, img *image.Image) {
	if topics := d.Topics(); topics != nil {
		for _, c := range topics.Changed {
			if slices.ContainsFunc(c.Partitions, changesReplicas) {
				isNew := c.Old == nil && img.Returned(c.New.ID) == nil
				t.updateBrokers(c.New, isNew)
			}
		}
	}
	t.Offset = img.Provenance.Last.Offset
}

func changesReplicas(c image.PartitionChange) bool {
	return c.Old == nil || !slices.Equal(c.Old.Replicas, c.New.Replicas)
}

// updateBrokers begins the observation of a topic again if its brokers have changed.
func (t *Table) updateBrokers(present *image.Topic, isNew bool) {
	hasReplica := map[ids.NodeID]bool{}
	for _, p := range present.Partitions {
		for _, broker := range p.Replicas {
			hasReplica[broker] = true
		}
	}
	known := t.topics[present.ID]
	if known == nil && !hasReplica[t.self] {
		return
	}
	if known == nil {
		known = &topic{ID: present.ID, UsedAt: never}
		t.topics[present.ID] = known
	}
	if brokers := slices.Sorted(maps.Keys(hasReplica)); !slices.Equal(brokers, known.Brokers) {
		known.Brokers, known.ObservedAt, known.IsWhole = brokers, t.ClockMs, isNew
		t.changed = true
	}
}

// Record adds a use of a topic, which has ended ageMs ago. It ignores a topic of which the broker never had a replica.
func (t *Table) Record(id ids.TopicID, use extensions.ClientUse, ageMs int64) {
	known := t.topics[id]
	if known == nil {
		return
	}
	if use.Written != 0 || !extensions.ReadsAnyTopic(use.ClientID) {
		known.UsedAt = max(known.UsedAt, t.ClockMs-ageMs, 0)
	}
	known.Clients.add(use, clientsPerTopic(len(t.topics)))
	t.changed = true
}

// DropGone forgets the topics that neither exist nor can be undeleted.
func (t *Table) DropGone(img *image.Image) {
	maps.DeleteFunc(t.topics, func(id ids.TopicID, _ *topic) bool {
		return img.Topics.ByID(id) == nil && img.Deleted(id) == nil
	})
}

// Report returns what the table knows about some topics, without the field Time. It shares no memory with the table.
func (t *Table) Report(wanted []ids.TopicID) extensions.LastUses {
	out := extensions.LastUses{ObservedFrom: math.MaxInt64}
	for _, id := range wanted {
		if known := t.topics[id]; known != nil {
			out.Topics = append(out.Topics, extensions.TopicUses{
				ID: id, ObservedMs: t.ageOf(known.ObservedAt), IsWhole: known.IsWhole, Brokers: slices.Clone(known.Brokers),
				QuietMs: t.ageOf(known.UsedAt), Clients: known.Clients.uses(),
			})
		}
	}
	return out
}

func (t *Table) ageOf(at int64) int64 {
	if at == never {
		return never
	}
	return t.ClockMs - at
}
