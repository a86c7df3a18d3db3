package ids

// MarkerAttempt identifies one attempt of a transaction coordinator to write a marker to a partition. It is zero for the markers
// of Apache Kafka and of tools.
type MarkerAttempt struct {
	Number      int64 // grows with each attempt of the coordinator's process
	Topic       TopicID
	LeaderEpoch LeaderEpoch
}
