package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

// MaxJobs is the largest number of jobs in one JobList.
const MaxJobs = 10_000

// JobQuery asks the leader of a partition for the unfinished records that a group has got.
type JobQuery struct {
	Group     string `json:"-"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Limit     int    `json:"limit"`
}

// Scope implements Scoped.
func (q JobQuery) Scope() (group, topic string) { return q.Group, q.Topic }

// The values of JobChange.Action.
const (
	SkipJob  = "skip"
	RetryJob = "retry"
	// RetryAllJobs ends the delays of all DelayedJobs of the partition, and ignores the offset. A broker without
	// SteersQueues rejects it.
	RetryAllJobs = "retry-all"
)

// JobChange asks the leader of a partition to skip or retry a record.
type JobChange struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Offset    ids.Offset `json:"offset"`
	Action    string     `json:"action"`
}

// GroupJobChange is the request of ChangeJob.
type GroupJobChange struct {
	Group string `json:"-"`
	JobChange
}

// Scope implements Scoped.
func (c GroupJobChange) Scope() (group, topic string) { return c.Group, c.Topic }

// JobChanged is the answer to ChangeJob. Its error is in Kafka's fields of the carrier.
type JobChanged struct {
	ErrorCode    int16       `json:"-"`
	ErrorMessage *string     `json:"-"`
	Retried      DelayedJobs `json:"retried,omitzero"` // by RetryAllJobs
}

// DelayedJobs counts the jobs that RetryAllJobs makes due. Its JSON names must not change, because scripts use them.
type DelayedJobs struct {
	Delayed int64 `json:"delayed"` // they wait for a retry
	Stopped int64 `json:"stopped"` // they have reached the delivery limit, and block their keys
	// Inherited jobs have a lock of an earlier leader, and may be running or delayed. They are due when that lock ends.
	Inherited int64 `json:"inherited"`
}

// Add adds the jobs of another partition.
func (d *DelayedJobs) Add(other DelayedJobs) {
	d.Delayed += other.Delayed
	d.Stopped += other.Stopped
	d.Inherited += other.Inherited
}

// Total returns the number of all jobs.
func (d DelayedJobs) Total() int64 { return d.Delayed + d.Stopped + d.Inherited }

// JobList is the answer to a JobQuery.
type JobList struct {
	Jobs []Job `json:"jobs"`
	More int64 `json:"more"` // jobs beyond the limit
	// Incomplete is true if the leader has not searched the whole log for scheduled jobs.
	Incomplete bool `json:"incomplete,omitempty"`
	// Delayed does not depend on the limit. It is nil if the leader lacks SteersQueues.
	Delayed *DelayedJobs `json:"delayed,omitempty"`
}

// Job describes an unfinished record for an operator. Its JSON names must not change, because scripts use them.
type Job struct {
	Offset     ids.Offset `json:"offset"`
	State      string     `json:"state"`            // locked, claimed, delayed, stopped, scheduled or available
	Member     string     `json:"member,omitempty"` // empty for a lock of an earlier leader
	Deliveries int16      `json:"deliveries"`
	LeftMs     int64      `json:"leftMs"` // until the lock or the delay ends; -1 without one
	Blocks     int64      `json:"blocks"` // later records with its key, of those whose keys were read; -1 for the whole partition
}
