// Package holds says which records of a partition queues still need. It is pure.
//
// The metadata stores which queue may hold which topic (image.Hold). The start offsets of the queues change too often for
// that, so each broker asks their coordinators regularly (broker/coord/holds.go).
//
// # Invariants
//
//   - A topic without a hold waits for no coordinator.
//   - In a topic with a hold, the retention counts only up to the time of the coordinator's answer. So it never deletes a
//     record that a queue has come to need since, for example after its creation or a reset.
//   - Without an answer, a hold keeps all records.
//   - A queue that has a state for one partition of a topic holds all records of the partitions without a state,
//     because it will start them at their beginning.
package holds

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/hold"
)

// Settings are the keys of a topic that decide on its holds.
type Settings struct {
	LimitMs       int64    // gregor.retention.hold.ms
	IgnoredQueues []string // gregor.retention.hold.ignored.queues
	TakesLetters  bool     // errors.deadletterqueue.group.enable
}

// SettingsOf reads the resolved configuration of a topic.
func SettingsOf(v *configs.Values) Settings {
	return Settings{LimitMs: v.Long(prop.GregorRetentionHoldMs), IgnoredQueues: v.List(prop.GregorRetentionHoldIgnoredQueues),
		TakesLetters: v.Bool(prop.ErrorsDeadletterqueueGroupEnable)}
}

// Table is what a broker knows about holds. It is immutable. Stored is nil until the metadata has caught up.
type Table struct {
	Stored *Stored
	Starts *Starts
}

// Everything returns a set that keeps all records.
func Everything() hold.Set { return hold.Set{Holds: []hold.Hold{{LimitMs: hold.NoLimit}}} }

// Holder is a queue, or the dead letters if Queue is empty. LimitMs is the lower one of the stored and the topic's limit.
type Holder struct {
	Queue   string
	LimitMs int64
}

// Holders returns who may keep records in a topic, sorted by name. A queue among them need not have jobs there.
func (t *Table) Holders(id ids.TopicID, name string, s Settings) (list []Holder) {
	if t.Stored == nil || s.LimitMs == 0 {
		return nil
	}
	limits := t.Stored.limits(id, name)
	for queue := range t.Starts.byTopic[id] {
		if t.Stored.unmarked[queue] {
			limits[queue] = hold.NoLimit
		}
	}
	if _, isLimited := limits[""]; !s.TakesLetters {
		delete(limits, "")
	} else if !isLimited {
		limits[""] = hold.NoLimit
	}
	for queue, limit := range limits {
		if !slices.Contains(s.IgnoredQueues, queue) {
			list = append(list, Holder{queue, hold.Stricter(limit, s.LimitMs)})
		}
	}
	slices.SortFunc(list, func(a, b Holder) int { return cmp.Compare(a.Queue, b.Queue) })
	return list
}

// Find returns the holds of a partition, and the reason for the one that begins first. It calls history for the leader
// epochs of the partition's log.
func (t *Table) Find(p ids.TopicIDPartition, name string, s Settings, history func() []epochs.Entry) (set hold.Set, why extensions.Hold) {
	unknown := extensions.Hold{Reason: extensions.HoldsUnknown}
	if t.Stored == nil || len(t.Stored.unmarked) > 0 && !t.Starts.IsComplete() { // an unmarked queue may hold any topic
		return Everything(), unknown
	}
	var first ids.Offset
	for _, h := range t.Holders(p.Topic, name, s) {
		from, reason := ids.Offset(0), extensions.Hold{Reason: extensions.HoldsLetters}
		if h.Queue != "" {
			start, knownAt := t.Starts.find(h.Queue, p, history)
			if knownAt == 0 {
				reason = unknown
			} else {
				from, reason = start, extensions.Hold{Reason: extensions.HoldsJobs, Group: h.Queue}
				set.KnownAt = min(knownAt, cmp.Or(set.KnownAt, knownAt))
			}
		}
		if len(set.Holds) == 0 || from < first {
			first, why = from, reason
		}
		set.Holds = append(set.Holds, hold.Hold{From: from, LimitMs: h.LimitMs})
	}
	return set, why
}
