package offsets

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// HasIn reports whether a group has committed an offset in any partition of a topic.
func (s *Store) HasIn(group, topic string, id ids.TopicID) bool {
	for _, c := range s.groups[group][topic] {
		if sameTopic(c.TopicID, id) {
			return true
		}
	}
	return false
}

// GroupsIn returns the groups that have committed offsets in a selected topic, in order.
func (s *Store) GroupsIn(isSelected func(topic string) bool) []string {
	topics := slices.DeleteFunc(slices.Collect(s.byTopic.Keys()), func(name string) bool { return !isSelected(name) })
	return s.byTopic.Of(topics...)
}

// HasCommitted reports whether a group has an offset in a partition. Offsets of an earlier topic with that name do not count.
func (s *Store) HasCommitted(group, topic string, id ids.TopicID, partition int32) bool {
	c := s.groups[group][topic][partition]
	return c != nil && sameTopic(c.TopicID, id)
}

// CountOf returns the number of offsets that a group has committed.
func (s *Store) CountOf(group string) int {
	n := 0
	for _, parts := range s.groups[group] {
		n += len(parts)
	}
	return n
}

// EachOf calls f with every offset that a group has committed, in order.
func (s *Store) EachOf(group string, f func(topic string, partition int32, c Committed)) {
	for _, topic := range s.TopicsOf(group) {
		parts := s.groups[group][topic]
		for _, n := range parts.sorted() {
			f(topic, n, *parts[n])
		}
	}
}
