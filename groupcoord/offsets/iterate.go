package offsets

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
