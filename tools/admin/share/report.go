// Package share shows and changes share groups. It uses Kafka's protocol and works with every broker. Only gregor's
// brokers return which records are acquired, and since when.
//
//	Summarize      → ShareGroupDescribe + DescribeShareGroupOffsets, to the coordinator
//	Describe       → the same + extensions.ShareStatsTag, from all brokers
//	Creation       → CreateTopics, IncrementalAlterConfigs, AlterShareGroupOffsets
//	Resetting      → ListOffsets, AlterShareGroupOffsets
//	Delete         → DeleteGroups, IncrementalAlterConfigs
//	SetPaused      → IncrementalAlterConfigs, then DescribeConfigs to all brokers
//	JobFilter      → extensions.ListJobs, to the leaders; MovedJob and RetryAll send extensions.ChangeJob
//	RedriveOptions → Fetch from the dead-letter topic, the call Redrive, and Produce for copies
package share

// Report is the state of a share group. Its JSON names must not change, because scripts use them.
type Report struct {
	Group       string      `json:"group"`
	State       string      `json:"state"`
	IsPaused    bool        `json:"paused"`
	Epoch       int32       `json:"epoch"`
	Coordinator int32       `json:"coordinator"`
	Lag         int64       `json:"lag"` // sum for the partitions with a start offset; -1 if there is none, or if a lag is not known
	Partitions  []Partition `json:"partitions"`
	Members     []Member    `json:"members"`
}

// Partition is the progress of a group in a partition. Unknown numbers are -1. The lag is unknown
// until the group has read from the partition. The other numbers are unknown if no member currently
// reads from the partition, or if the broker is not gregor.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"` // all records before this offset are finished
	Lag       int64  `json:"lag"`   // unfinished records
	Available int64  `json:"available"`
	Acquired  int64  `json:"acquired"`
	Claimed   int64  `json:"claimed"` // accepted in a transaction that is still open
	Delayed   int64  `json:"delayed"` // waiting for the delay before a retry
	Blocked   int64  `json:"blocked"` // waiting for an earlier record with the same key
	// Acknowledged and Archived are the numbers of finished records after the start offset. Archived
	// records were rejected or delivered too often.
	Acknowledged int64 `json:"acknowledged"`
	Archived     int64 `json:"archived"`
	OldestLockMs int64 `json:"oldestLockMs"` // time since the oldest current lock was acquired or renewed
	Redeliveries int64 `json:"redeliveries"` // number since the current leader was elected
	Scheduled    int64 `json:"scheduled"`    // not due; known also without members
	// GivenUp counts the records that were given up since the current leader was elected, by cause.
	GivenUp map[string]int64 `json:"givenUp,omitempty"`
	// WaitingLetters are records that are not yet in the dead-letter topic. LetterError is the error of the last attempt.
	WaitingLetters int64  `json:"-"`
	LetterError    string `json:"-"`
}

// MayHaveRecords reports whether a member could get records of the partition now, or whether that is not known yet.
func (p *Partition) MayHaveRecords() bool {
	if p.Acquired >= 0 { // the leader has loaded the partition; without a lag it has never had a record
		return p.Available > 0
	}
	return p.Lag != 0
}

// Member is a member of a share group.
type Member struct {
	ID         string `json:"id"`
	Client     string `json:"client"`
	Host       string `json:"host"`
	Epoch      int32  `json:"epoch"`
	Partitions int    `json:"partitions"`
}
