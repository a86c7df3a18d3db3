package offsets

// About the memory of each entry, in bytes, without names and metadata.
const (
	offsetBytes  = 150
	topicBytes   = 280 // a topic of a group, without its offsets
	pendingBytes = 600 // an offset of an open transaction
	keptBytes    = 900 // an offset of a deleted topic
)

// sizeOfTopic returns about the memory of a group's offsets in this many partitions of one topic.
func sizeOfTopic(topic string, partitions int) int {
	if partitions == 0 {
		return 0
	}
	return len(topic) + topicBytes + partitions*offsetBytes
}

// Bytes returns about the memory of all offsets.
func (s *Store) Bytes() int {
	return s.bytes + len(s.openProducers)*pendingBytes + s.kept.count*keptBytes
}

// Bytes returns about the memory of the offset, and of its topic if `withTopic` is true.
func (o Overdue) Bytes(withTopic bool) int {
	if withTopic {
		return sizeOfTopic(o.Topic, 1) + len(o.Metadata)
	}
	return offsetBytes + len(o.Metadata)
}
