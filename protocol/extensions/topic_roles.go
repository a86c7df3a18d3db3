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
)

// TopicRole is a reason why the cluster needs a topic, even while no client writes or reads it.
type TopicRole struct {
	ID   ids.TopicID `json:"id"`
	Kind string      `json:"kind"`
	// Group is the queue of RoleDeadLetters. It is empty if the client may not describe that group.
	Group string `json:"group,omitempty"`
}

// HiddenQueues stands for all queues that read a topic, and whose settings the client may not read.
type HiddenQueues struct {
	ID        ids.TopicID `json:"id"`
	IsOrdered bool        `json:"ordered,omitempty"` // at least one has an order
}
