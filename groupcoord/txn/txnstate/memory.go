package txnstate

// About the memory of each entry, in bytes, without its name.
const (
	idBytes        = 320
	topicBytes     = 56 // of an open transaction
	partitionBytes = 4  // of an open transaction
)

// BytesOfID returns about the memory of a transactional id without an open transaction.
func BytesOfID(id string) int { return idBytes + len(id) }

func (t *Transaction) bytes() int {
	n := BytesOfID(t.ID)
	for _, topic := range t.Value.TransactionPartitions {
		n += topicBytes + len(topic.Topic) + len(topic.PartitionIDs)*partitionBytes
	}
	return n
}

// Bytes returns about the memory of all transactional ids.
func (s *Store) Bytes() int { return s.bytes }
