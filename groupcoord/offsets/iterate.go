package offsets

import "github.com/gregorbroker/gregor/protocol/ids"

// HasIn reports whether a group has committed an offset in any partition of a topic.
func (s *Store) HasIn(group, topic string) bool { return s.groups[group][topic] != nil }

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
	for _, topic := range s.topicsOf(group) {
		parts := s.groups[group][topic]
		for _, n := range parts.sorted() {
			f(topic, n, *parts[n])
		}
	}
}
