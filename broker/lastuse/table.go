// Package lastuse remembers which clients have written or read each topic on one broker. It is pure: package node feeds
// and saves the table, and tools/admin/activity merges the tables of all brokers.
//
// A topic is unused only if no use can be missing. So the table also knows since when it is complete, and which other
// brokers have had replicas of each topic: their tables are needed too, and may be lost.
//
// The table measures ages on a clock of its own, which advances only while the broker runs. Neither a jump of the
// system clock nor an outage of the cluster can therefore make a topic look unused.
package lastuse

import (
	"maps"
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
	ClockMs      int64      `json:"clockMs"`
	Offset       ids.Offset `json:"offset"`     // of the last image that the table has seen
	ObservedAt   int64      `json:"observedAt"` // the end of the last gap
	ObservedFrom ids.Offset `json:"observedFrom"`
}

// topic is a topic of which this broker has or had a replica. Fields that end in At are readings of state.ClockMs.
type topic struct {
	ID      ids.TopicID `json:"id"`
	KnownAt int64       `json:"knownAt"`
	UsedAt  int64       `json:"usedAt"` // or never
	Hosts   []host      `json:"hosts"`
	Clients clients     `json:"clients,omitempty"`
}

type host struct {
	Broker ids.NodeID `json:"broker"`
	From   ids.Offset `json:"from"`
	LeftAt int64      `json:"leftAt"` // or never
}

const never = extensions.Never

// Run identifies a run of a broker by the epochs of its registrations.
type Run struct {
	Broker ids.NodeID
	Epoch  int64
	// PreviousEpoch is the epoch of the previous run if the log directories have its clean shutdown, and else -1.
	PreviousEpoch int64
}

// Start returns the table for a run. It continues the saved one, which may be nil.
//
// There is a gap unless that was saved at the end of the previous run. A crash loses the last minutes, and Apache Kafka
// and earlier releases save nothing.
func Start(run Run, saved *Snapshot, img *image.Image) *Table {
	t := &Table{self: run.Broker, state: state{Offset: ids.NoOffset}, topics: map[ids.TopicID]*topic{}}
	if saved != nil {
		t.state = saved.state
		for i := range saved.Topics {
			known := &saved.Topics[i]
			known.Clients = known.Clients.recounted()
			t.topics[known.ID] = known
		}
	}
	if saved == nil || run.PreviousEpoch < 0 || saved.FinalEpoch != run.PreviousEpoch {
		t.ObservedAt = t.ClockMs
		t.ObservedFrom = ids.Offset(run.Epoch)
	}
	img.Topics.Each(func(present *image.Topic) bool {
		t.updateHosts(present, false)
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
				isNew := c.Old == nil && d.Base().Deleted(c.New.ID) == nil
				t.updateHosts(c.New, isNew)
			}
		}
	}
	t.Offset = img.Provenance.Last.Offset
}

func changesReplicas(c image.PartitionChange) bool {
	return c.Old == nil || !slices.Equal(c.Old.Replicas, c.New.Replicas)
}

// updateHosts compares a topic with what the table has seen up to its Offset.
func (t *Table) updateHosts(present *image.Topic, isNew bool) {
	isHost := map[ids.NodeID]bool{}
	for _, p := range present.Partitions {
		for _, broker := range p.Replicas {
			isHost[broker] = true
		}
	}
	known, from := t.topics[present.ID], t.Offset
	if known == nil {
		if !isHost[t.self] {
			return
		}
		known = t.add(present.ID)
		if !isNew {
			from = ids.NoOffset
		}
	}
	for i := range known.Hosts {
		h := &known.Hosts[i]
		if isHost[h.Broker] {
			h.LeftAt = never
		} else if h.LeftAt == never {
			h.LeftAt = t.ClockMs
		}
		delete(isHost, h.Broker)
	}
	for _, broker := range slices.Sorted(maps.Keys(isHost)) {
		known.Hosts = append(known.Hosts, host{broker, from, never})
	}
	t.changed = true
}

func (t *Table) add(id ids.TopicID) *topic {
	t.topics[id] = &topic{ID: id, KnownAt: t.ClockMs, UsedAt: never}
	return t.topics[id]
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
	out := extensions.LastUses{ObservedMs: t.ageOf(t.ObservedAt), ObservedFrom: t.ObservedFrom}
	for _, id := range wanted {
		known := t.topics[id]
		if known == nil {
			continue
		}
		uses := extensions.TopicUses{ID: id, KnownMs: t.ageOf(known.KnownAt), QuietMs: t.ageOf(known.UsedAt), Clients: known.Clients.uses()}
		for _, h := range known.Hosts {
			uses.Hosts = append(uses.Hosts, extensions.TopicHost{Broker: h.Broker, From: h.From, LeftMs: t.ageOf(h.LeftAt)})
		}
		out.Topics = append(out.Topics, uses)
	}
	return out
}

func (t *Table) ageOf(at int64) int64 {
	if at == never {
		return never
	}
	return t.ClockMs - at
}
