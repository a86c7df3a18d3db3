package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

var (
	askTopicRolesTag = Tag[[]ids.TopicID]{number: 1_000_301}
	topicRolesTag    = Tag[[]TopicRole]{number: askTopicRolesTag.number}

	askHiddenQueuesTag = Tag[[]ids.TopicID]{number: 1_000_333}
	hiddenQueuesTag    = Tag[[]HiddenQueues]{number: askHiddenQueuesTag.number}
)

// The kinds of TopicRole.
const (
	RoleSchemas     = "schemas"
	RoleAuditLog    = "audit-log"
	RoleDeadLetters = "dead-letters"
	RoleClosedCopy  = "closed-copy"
	RoleHeldJobs    = "held-jobs"
	RoleHeldLetters = "held-letters"
)

// TopicRole is a reason why the cluster needs a topic, even while no client writes or reads it.
type TopicRole struct {
	ID   ids.TopicID `json:"id"`
	Kind string      `json:"kind"`
	// Group is the queue of RoleDeadLetters or RoleHeldJobs. It is empty if the client may not describe that group,
	// unless the client may end the group's hold.
	Group string `json:"group,omitempty"`
	// LimitMs is the age up to which the jobs or letters are held, or -1 for any age.
	LimitMs int64 `json:"limitMs,omitempty"`
	// IsDormant means that the queue of RoleHeldJobs had no state in the topic when the broker last asked.
	IsDormant bool `json:"dormant,omitempty"`
}

// HiddenQueues stands for all queues that read a topic, and whose settings the client may not read.
type HiddenQueues struct {
	ID        ids.TopicID `json:"id"`
	IsOrdered bool        `json:"ordered,omitempty"` // at least one has an order
}
