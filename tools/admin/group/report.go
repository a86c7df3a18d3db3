// Package group shows, resets and deletes consumer groups and streams groups, and lists the groups of all types. It works
// with every broker, but only gregor returns the history of rebalances.
//
//	list     → ListGroups, the three below for groups with members, OffsetFetch, ListOffsets
//	describe → ConsumerGroupDescribe, DescribeGroups or StreamsGroupDescribe; OffsetFetch, ListOffsets
//	reset    → the same, then OffsetCommit
//	delete   → ListGroups, DeleteGroups
//
// Reset and delete can also delete the internal topics of a streams group.
package group

import (
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Report is the state of a group. Its JSON names must not change, because scripts use them.
type Report struct {
	Group           string                 `json:"group"`
	Type            string                 `json:"type"` // classic, consumer or streams
	State           string                 `json:"state"`
	Epoch           int32                  `json:"epoch"` // group epoch; -1 for a classic group
	Assignor        string                 `json:"assignor"`
	Coordinator     int32                  `json:"coordinator"`
	Lag             int64                  `json:"lag"`         // as in Listed
	Uncommitted     int64                  `json:"uncommitted"` // as in Listed
	Partitions      []Partition            `json:"partitions"`
	Members         []Member               `json:"members"`
	Rebalances      []extensions.Rebalance `json:"rebalances"`        // latest rebalances, the oldest first; empty if the server is not gregor
	Streams         *Streams               `json:"streams,omitempty"` // only for a streams group
	Protocol        string                 `json:"-"`                 // of a classic group, such as consumer or connect; empty if it has only offsets
	KeepsRebalances bool                   `json:"-"`                 // the coordinator is gregor

	described *StreamsGroup // nil unless it is a streams group
}

// Rebalance is one rebalance of a group.
type Rebalance = extensions.Rebalance

// Partition is the progress of a group in a partition. Without a committed offset, Committed is -1, and Lag
// counts from the start of the log. End and Lag are -1 if they are not known.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
	Member    string `json:"member"` // current owner; empty if there is none
}

// Member is a member of a group. Epoch is -1 in a classic group.
type Member struct {
	ID         string `json:"id"`
	Instance   string `json:"instance,omitempty"`
	Client     string `json:"client"`
	Host       string `json:"host"`
	Epoch      int32  `json:"epoch"`
	Partitions int    `json:"partitions"`
	// Pending is the number of partitions that are assigned to the member, but not owned by it yet.
	Pending        int `json:"pending"`
	*StreamsMember     // nil in other groups
}

// StreamsMember is what only a member of a streams group has. A member is one thread of a process.
type StreamsMember struct {
	Process  string            `json:"process"`
	Endpoint string            `json:"endpoint"` // application.server; empty if it is not set
	Tags     map[string]string `json:"tags"`
	Active   int               `json:"active"` // numbers of tasks
	Standby  int               `json:"standby"`
	Warmup   int               `json:"warmup"`
}

// Streams is what only a streams group has.
type Streams struct {
	Problems      []Problem     `json:"problems"` // empty unless the state is NotReady
	Subtopologies []Subtopology `json:"subtopologies"`
	Tasks         []Task        `json:"tasks"`
}

// Subtopology is a part of a topology whose tasks read the same topics.
type Subtopology struct {
	ID         string   `json:"id"`
	Tasks      int32    `json:"tasks"` // the partition count of the largest input that exists
	Inputs     []string `json:"inputs"`
	Changelogs []string `json:"changelogs"` // one for each state store that has one
}

// Task processes the same partition of all inputs of a subtopology.
type Task struct {
	ID          string    `json:"id"` // such as 0_3, as in the application's log
	Subtopology string    `json:"subtopology"`
	Partition   int32     `json:"partition"`
	Lag         int64     `json:"lag"`    // of its inputs, as Listed.Lag
	Active      *Replica  `json:"active"` // null if no member runs the task
	Standbys    []Replica `json:"standbys"`
	Warmups     []Replica `json:"warmups"`
	MovesTo     string    `json:"movesTo"` // the active member of the target assignment; empty if it runs the task already
}

// Replica is a member's copy of a task.
type Replica struct {
	Member string `json:"member"`
	// Lag is the number of changelog offsets that the member's state lacked at its last report; -1 without a report.
	Lag int64 `json:"lag"`
}
