package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

var (
	// AskStatsTag in DescribeShareGroupOffsets asks for ShareStatsTag. It has no value.
	AskStatsTag = Tag[None]{number: 1_000_002}
	// ShareStatsTag of the response describes the request's groups in the partitions that the broker leads.
	ShareStatsTag = Tag[[]ShareStats]{number: AskStatsTag.number}
	// OutlookTag is in each partition of a group whose entry in the request asks for it. The coordinator answers it.
	OutlookTag = Tag[Outlook]{number: AskStatsTag.number}
	// UnfinishedTag is asked and answered like OutlookTag. Its ascending ranges contain all unfinished records, and end
	// before their second offset. They also contain transaction markers, and finished jobs among scheduled ones.
	UnfinishedTag = Tag[[][2]ids.Offset]{number: 1_000_332}
	// PausedTag is in a group's entry of DescribeShareGroupOffsets if the request's entry has it, and the group is paused.
	// Each broker answers from its own metadata, even if it does not coordinate the group.
	PausedTag = Flag(1_000_380)
)

// MinFailingJobs is the sum of a group's ShareStats.FailingJobs from which the cause is probably not in the jobs.
const MinFailingJobs = 5

// Outlook is what the leader of a partition finds in a Backlog besides the due records. Clients get it as JSON.
type Outlook struct {
	// First is the offset of the first unfinished record, which may be scheduled, or the end of the log. It may be too low
	// while a large backlog is counted, and the counts may be too low then too.
	First     ids.Offset `json:"first"`
	Scheduled int64      `json:"scheduled"` // records that are not due
	// Expiring are those of them whose wait, from their timestamp on, is longer than retention.ms.
	Expiring int64 `json:"expiring"`
	// IsHeld means that retention.ms deletes no unfinished record, because the group's hold has no limit.
	IsHeld bool `json:"held,omitempty"`
	// HeldMs is the age up to which a hold with a limit keeps the unfinished records, if that exceeds retention.ms.
	HeldMs int64 `json:"heldMs,omitempty"`
}

// ShareStats describes a share partition. A record is counted only if the group has received it and if it
// is after the offset `Start`.
type ShareStats struct {
	Group        string      `json:"group"`
	TopicID      ids.TopicID `json:"topicId"`
	Partition    int32       `json:"partition"`
	Start        ids.Offset  `json:"start"` // all records before it are finished
	End          ids.Offset  `json:"end"`   // the group has not looked at the records from here on
	Available    int64       `json:"available"`
	Acquired     int64       `json:"acquired"`
	Acknowledged int64       `json:"acknowledged"`
	Archived     int64       `json:"archived"`
	// Claimed records belong to an open transaction, Delayed ones wait for their retry, and Blocked ones wait for
	// another record with their key. None of them is counted as available or acquired.
	Claimed int64 `json:"claimed"`
	Delayed int64 `json:"delayed"`
	Blocked int64 `json:"blocked"`
	// OldestLockMs is the time since the oldest lock was given or renewed. It is 0 if no record is locked.
	OldestLockMs int64 `json:"oldestLockMs"`
	// Redeliveries counts records that were delivered again since this broker leads the partition.
	Redeliveries int64 `json:"redeliveries"`
	// DeadLetters counts records that were written to the group's dead-letter topic since this broker
	// leads the partition. LostDeadLetters counts records that could not be written there.
	DeadLetters     int64 `json:"deadLetters"`
	LostDeadLetters int64 `json:"lostDeadLetters"`
	// WaitingDeadLetters is the number of records that are not yet in the dead-letter topic. DeadLetterWaitMs is
	// the time for which none of them could be written, and DeadLetterError is the error of the last attempt.
	WaitingDeadLetters int64  `json:"waitingDeadLetters"`
	DeadLetterWaitMs   int64  `json:"deadLetterWaitMs"`
	DeadLetterError    string `json:"deadLetterError,omitempty"`
	// Deleted counts the offsets that were deleted from the log before the group had finished them.
	Deleted int64 `json:"deleted"`
	// Stopped are those of the delayed records that have reached the delivery limit, and block their keys.
	Stopped int64 `json:"stopped"`
	// Scheduled records are not due. ScheduleFull is true if they fill the window, and later records may be due earlier.
	Scheduled    int64 `json:"scheduled"`
	ScheduleFull bool  `json:"scheduleFull"`
	// StillMs is the time for which records have been locked, claimed or delayed, and none was finished.
	StillMs int64 `json:"stillMs"`
	// GivenUp counts the records that were given up since this broker leads the partition, by the name of their jobformat.Cause.
	GivenUp map[string]int64 `json:"givenUp,omitempty"`
	// Hung has the members whose locks have expired without an answer, with the time since they got their records, in ms.
	Hung         map[string]int64 `json:"hung,omitempty"`
	JobTimeoutMs int64            `json:"jobTimeoutMs,omitempty"`
	// HungJobs has the number of records that each member of Hung has got since its last answer.
	HungJobs map[string]int64 `json:"hungJobs,omitempty"`
	// LongJobs counts the locks that last until the job timeout. A former leader reports none.
	LongJobs int `json:"longJobs,omitempty"`
	// Expiries counts the recent times at which locks have expired in a group with Kafka's dispatch.
	Expiries int64 `json:"expiries,omitempty"`
	// FailingJobs is the number of the group's jobs that keep failing on this broker, while few others succeed. Only one
	// partition of the group has it.
	FailingJobs int64 `json:"failingJobs,omitempty"`
	// OnlyCounters is true if the share partition is not loaded. Only the counters are then valid.
	OnlyCounters bool `json:"onlyCounters,omitempty"`
}
