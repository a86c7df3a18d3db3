// Package extensions is the only table of gregor's private signals in Kafka's protocol. Apache Kafka ignores them or
// passes them on, so that mixed clusters work. A change must allow a rolling upgrade from the last release.
//
//   - A Call is an operation of its own that travels in a request of Kafka. calls.go declares them all.
//   - A Tag or Flag is a tagged field (KIP-482). Each is declared beside its payload, in the file of its subject.
//   - A Capability is something that only some nodes can do. Supports says whether a node has it.
//   - This file has the other signals, except for ids.FullDir and the client ids in node/greetings.go and
//     broker/api/repair_permission.go.
//
// docs/reference/extensions.md is generated from the comments here. docs/internals/extensions.md says how to add one.
package extensions

// Marks in Kafka's settings for replication throttles, by which the balancer and the commands find their own throttles.
// A mark is a pair of partition and broker that cannot exist. The digits are the last three of a rate.
const (
	ControllerThrottleMark = "2147483646:2147483646"
	ControllerRateDigits   = 997
	CommandsThrottleMark   = "2147483647:2147483647"
	CommandsRateDigits     = 373
)

// DeletedTopicResource is the resource type of the ConfigRecords that describe deleted topics. It is Kafka's type UNKNOWN.
// Records of this type also name the groups whose gregor.share.transactions.enable was removed.
const DeletedTopicResource = 0

// SessionFeature in the registration of a broker asks for a shorter session. Its highest level is the timeout in ms. It is never finalized.
const SessionFeature = "gregor.session.timeout.ms"

// PrincipalWithGroups is the version of a principal in an Envelope that has groups. Other controllers refuse this version,
// whereas they would skip a tagged field and ignore a DENY.
// A forwarded request uses it if its client has groups, or if it creates an ACL for a group.
const PrincipalWithGroups = 10_000
