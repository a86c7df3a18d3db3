// Package modern is the engine for the members of consumer groups (KIP-848), share groups (KIP-932) and
// streams groups (KIP-1071). Kafka calls them modern groups. The package is pure.
//
// The package of each kind embeds three types, and adds its requests, records and assignments:
//
//	Table   the groups of one shard, with their timers and log events
//	Group   epochs, members by id and by instance id, settings, the history of rebalances
//	Member  the session and the other deadlines after which a member is fenced
//
// An Image gives these groups access to the cluster metadata. A Set contains the topics that a group
// reads. The hash of these topics shows when a new assignment is needed.
//
// # Three epochs
//
//	group epoch       grows when members or topics change
//	assignment epoch  the group epoch for which the target assignment was computed
//	member epoch      the assignment epoch that a member has reached
//
// A member epoch never exceeds the assignment epoch, and the assignment epoch never exceeds the group
// epoch.
//
// # Invariants
//
//   - A partition or an active task that a member has not yet reported moves only after the member has received and
//     reported the assignment without it. If an outdated report would equal that assignment, the revocation waits
//     for a newer report, at most for the rebalance timeout (reports.go).
//   - A heartbeat of a Java client is answered within the interval that the client was given last (pace.go).
package modern
