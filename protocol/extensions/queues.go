package extensions

import (
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// LetterTag marks the Produce requests with which a broker writes dead letters, because the quotas of clients do not
// apply to them. The call ResumeLetters has the same number.
const LetterTag Flag = 1_000_003

// These payloads are the state of queues' cores. Packages claims, deliverystate and backlog bind them.
const (
	// ClaimsTag has the claims.Request and the claims.Reply of the call Claim.
	ClaimsTag Unbound = 1_000_004
	// CheckpointTag of a partition in WriteShareGroupState, and unasked in the response to ReadShareGroupState, has a
	// deliverystate.Checkpoint. Only groups with scheduled jobs have one.
	CheckpointTag Unbound = 1_000_009
	// BacklogTag of ListOffsets has []backlog.Query, and []backlog.Result in the response.
	BacklogTag Unbound = 1_000_020
	// EpochsTag of a partition in ReadShareGroupState has the deliverystate.Epochs of the leader's log. In
	// ReadShareGroupStateSummary it is empty, and the response has those of the state.
	EpochsTag Unbound = 1_000_097
)

// Progress says what a member has done on one broker since its last report.
type Progress struct {
	Member
	Deliveries int  `json:"deliveries,omitempty"` // responses with records
	Answered   bool `json:"answered,omitempty"`
	// Job is set alone, in the reports of each second.
	Job *LongJob `json:"job,omitempty"`
	// Handover is set alone, and without a member's id.
	Handover *Handover `json:"handover,omitempty"`
}

// Handover is what the former leader of a share partition tells the next one.
type Handover struct {
	TopicID     ids.TopicID     `json:"topicId"`
	Partition   int32           `json:"partition"`
	LeaderEpoch ids.LeaderEpoch `json:"leaderEpoch"` // of the former leader
	StateEpoch  int32           `json:"stateEpoch"`
	StillMs     int64           `json:"stillMs"` // as in ShareStats
	Waits       []Wait          `json:"waits,omitempty"`
}

// Wait is a window.Wait.
type Wait struct {
	First      ids.Offset `json:"first"`
	Last       ids.Offset `json:"last"`
	Deliveries int16      `json:"deliveries"`
	Locked     bool       `json:"locked,omitempty"`
	Delayed    bool       `json:"delayed,omitempty"`
	AtMs       int64      `json:"atMs"`
}

// LongJob is a record for which a member has a long lock.
type LongJob struct {
	TopicID    ids.TopicID `json:"topicId"`
	Partition  int32       `json:"partition"`
	Offset     ids.Offset  `json:"offset"`
	Deliveries int16       `json:"deliveries"`
	AgeMs      int64       `json:"ageMs"` // of the lock
	// Origin is nil if the member's client cannot answer after a restart.
	Origin *JobOrigin `json:"origin,omitempty"`
	// ReturnedIn is the leader epoch in which the origin leads the partition again, or 0.
	ReturnedIn ids.LeaderEpoch `json:"returnedIn,omitempty"`
}

// JobOrigin says which broker has delivered a long job to which client.
type JobOrigin struct {
	Broker ids.NodeID `json:"broker"`
	Client fair.Owner `json:"client"`
}

// Member identifies a member of a group.
type Member struct {
	Group string `json:"group"`
	ID    string `json:"member"`
}

// Pause asks a broker to give a member no records for a short time, or ends this time.
type Pause struct {
	Member
	From     ids.NodeID `json:"from"`
	End      bool       `json:"end"`
	ServedAt int64      `json:"servedAt,omitempty"` // when the member has last had a turn with the sender, in ms since 1970
}

// Workers is what the leader of share partitions tells the coordinator of a group with options about its members.
type Workers struct {
	Group    string     `json:"group"`
	Busy     []string   `json:"busy,omitempty"` // they work on long jobs
	Idle     []string   `json:"idle,omitempty"` // they ask for jobs, and get none
	Unserved []Unserved `json:"unserved,omitempty"`
}

// Unserved is a partition with jobs that its members do not take.
type Unserved struct {
	TopicID   ids.TopicID `json:"topicId"`
	Partition int32       `json:"partition"`
	Jobs      int64       `json:"jobs"` // an estimate
}
