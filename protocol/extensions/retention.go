package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

var (
	// ArrivalTag of a partition in the response to a follower that catches up has the time by which the partition had these
	// records (int64, ms since 1970). The leader adds it unasked.
	ArrivalTag = Tag[int64]{1_000_100, encodeInt64, decodeInt64}
	// askQueueStartsTag is the request of ListQueueStarts.
	askQueueStartsTag = Tag[None]{number: 1_000_101}
	// queueStartsTag is the answer of ListQueueStarts.
	queueStartsTag = Tag[QueueStarts]{number: askQueueStartsTag.number}
	// PlaceHoldsTag of a broker's IncrementalAlterConfigs asks the controller to store holds instead. It needs
	// CLUSTER_ACTION. The response has an empty one if the controller has done that.
	PlaceHoldsTag = Tag[HoldRequest]{number: 1_000_335}
)

// HoldRequest names the topics in which a queue may keep its unfinished jobs.
type HoldRequest struct {
	Queue  string        `json:"queue,omitempty"`
	Topics []ids.TopicID `json:"topics,omitempty"`
	// Migrates means that an unmarked queue has all its holds after this request, and gets gregor.share.queue.
	Migrates bool `json:"migrates,omitempty"`
}

// QueueStarts has an entry for each partition of __share_group_state that a coordinator has loaded.
type QueueStarts map[int32][]QueueStart

// QueueStart is the offset before which a queue has finished all jobs of a partition.
type QueueStart struct {
	Group     string      `json:"g"`
	TopicID   ids.TopicID `json:"t"`
	Partition int32       `json:"p"`
	Offset    ids.Offset  `json:"o"`
	// Epochs are those of the log to which Offset refers. They are left out if the present leader has loaded the state.
	Epochs []ids.OffsetAndEpoch `json:"e,omitempty"`
}

// HeldRecords describes the records of a topic that exceed retention.ms on one broker, and are kept.
type HeldRecords struct {
	Topic string `json:"topic"`
	Hold
	Bytes int64 `json:"bytes"`
}

// Hold says why records are kept.
type Hold struct {
	Reason HoldReason `json:"reason"`
	Group  string     `json:"group,omitempty"` // only with HoldsJobs
}

// HoldReason is also a label of metrics.
type HoldReason string

// The reasons of a Hold.
const (
	HoldsJobs    HoldReason = "jobs"         // the queue Hold.Group has not finished the records
	HoldsLetters HoldReason = "dead-letters" // the topic takes dead letters
	HoldsUnknown HoldReason = "unknown"      // a coordinator has not reported its queues
)
