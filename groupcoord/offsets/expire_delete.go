package offsets

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Delete returns the tombstones and the response topics of an OffsetDelete that the group
// has accepted. Offsets of subscribed topics are not deleted.
func (s *Store) Delete(req *kmsg.OffsetDeleteRequest, subscribed func(topic string) bool) ([]runtime.Record, []kmsg.OffsetDeleteResponseTopic) {
	var out []runtime.Record
	topics := make([]kmsg.OffsetDeleteResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		topics[i] = kmsg.NewOffsetDeleteResponseTopic()
		topics[i].Topic = t.Topic
		held := subscribed(t.Topic)
		for j := range t.Partitions {
			r := kmsg.NewOffsetDeleteResponseTopicPartition()
			r.Partition = t.Partitions[j].Partition
			p := offsetKey{req.Group, t.Topic, r.Partition}
			if held {
				r.ErrorCode = kerr.GroupSubscribedToTopic.Code
			} else if s.has(p) {
				out = append(out, tombstone(p))
			}
			topics[i].Partitions = append(topics[i].Partitions, r)
		}
	}
	return out, topics
}

func (s *Store) has(p offsetKey) bool {
	_, ok := s.Get(p.group, p.topic, p.partition)
	return ok || s.unstable(p)
}

// DeleteAll returns the tombstones of all offsets of the group, including the kept ones.
func (s *Store) DeleteAll(group string) []runtime.Record {
	out := s.kept.deleteGroup(group)
	for _, topic := range s.TopicsOf(group) {
		for _, n := range s.groups[group][topic].sorted() {
			out = append(out, tombstone(offsetKey{group, topic, n}))
		}
	}
	for _, p := range s.pendingOf(group) {
		if _, ok := s.Get(group, p.topic, p.partition); !ok {
			out = append(out, tombstone(p))
		}
	}
	return out
}

// Retention is the rule by which the offsets of a group expire.
type Retention struct {
	Unlimited bool // no offset expires
	Permanent bool // the group has no offsets, and is deleted by requests only
	// Since is the time, in ms, of the last change of the group's members or subscriptions, or a later one; -1 if it is unknown.
	// It comes from the group's records, so every coordinator counts from the same time.
	Since int64
}

// Expiration says when the offsets of one group expire. The retention time of an offset starts when the group stops reading
// its topic, or at its commit if that is later.
type Expiration struct {
	Time int64 // ms, offsets.retention.minutes
	// UnreadSince returns the time, in ms, since which no member reads the topic; false if its offsets must be kept.
	UnreadSince func(topic string) (int64, bool)
	// Keeps reports whether an offset is kept although its retention time has passed. It may be nil. It is not asked
	// if the client has set an expiry time.
	Keeps func(Overdue) bool
}

// Overdue is an offset whose retention time has passed.
type Overdue struct {
	ids.TopicPartition
	*Committed
	Since int64 // ms, when the retention time began
}

// Expired returns the tombstones of the group's offsets that have expired. The second result is true
// if the group has no other offsets, neither committed nor pending.
func (s *Store) Expired(group string, a Expiration, now int64) (out []runtime.Record, all bool) {
	all = s.openByGroup[group] == 0
	for _, topic := range s.TopicsOf(group) {
		since, unread := a.UnreadSince(topic)
		if !unread {
			all = false
			continue
		}
		parts := s.groups[group][topic]
		for _, n := range parts.sorted() {
			p := offsetKey{group, topic, n}
			if c := parts[n]; s.unstable(p) || !a.expired(p, c, since, now) {
				all = false
				continue
			}
			out = append(out, tombstone(p))
		}
	}
	return out, all
}

func (a *Expiration) expired(p offsetKey, c *Committed, unreadSince, now int64) bool {
	if c.ExpireTime != -1 { // the client has set an expiry time
		return now >= c.ExpireTime
	}
	o := Overdue{ids.TopicPartition{Topic: p.topic, Partition: p.partition}, c, max(unreadSince, c.CommitTime)}
	return now-o.Since >= a.Time && (a.Keeps == nil || !a.Keeps(o))
}

// TopicDeleted returns the tombstones of the offsets of a deleted topic. Offsets committed
// for another topic of the same name remain.
func (s *Store) TopicDeleted(name string, id ids.TopicID) (out []runtime.Record) {
	for _, p := range s.keysOf(name, func(c Committed) bool { return sameTopic(c.TopicID, id) }) {
		out = append(out, tombstone(p))
	}
	return out
}

// keysOf returns the keys of a topic that have a matching offset, committed or pending, in order.
func (s *Store) keysOf(name string, matches func(Committed) bool) []offsetKey {
	found := map[offsetKey]struct{}{}
	for _, group := range s.byTopic.Of(name) {
		for n, c := range s.groups[group][name] {
			if matches(*c) {
				found[offsetKey{group, name, n}] = struct{}{}
			}
		}
	}
	for _, places := range s.pending {
		for p, c := range places {
			if p.topic == name && matches(c) {
				found[p] = struct{}{}
			}
		}
	}
	return slices.SortedFunc(maps.Keys(found), compareKeys)
}
