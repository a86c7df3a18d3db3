package jobformat

// LetterHeaders begins the headers that say where a dead letter is from, and why (KIP-1191).
const LetterHeaders = "__dlq.errors."

// The headers of a dead letter. Their values are text.
const (
	TopicHeader      = LetterHeaders + "topic" // the name that the job's topic had
	PartitionHeader  = LetterHeaders + "partition"
	OffsetHeader     = LetterHeaders + "offset"
	GroupHeader      = LetterHeaders + "group"
	DeliveriesHeader = LetterHeaders + "delivery.count"
	MessageHeader    = LetterHeaders + "message"
	CauseHeader      = LetterHeaders + "cause"
	// TopicIDHeader has the id of the job's topic, as ids.TopicID prints it. Apache Kafka does not write it, and older
	// letters lack it. A restored or mirrored topic has another id.
	TopicIDHeader = LetterHeaders + "topic.id"
	// SeriesHeader has two values, separated by a space: the id of the dead-letter topic to which the broker has
	// written the letter, and the number of the last redrive in the job's partition.
	SeriesHeader = LetterHeaders + "series"
)
