// Package sharemembers contains the members and the assignments of share groups (KIP-932). Several members
// may read the same partition, because the partition's leader locks every record for one member. The
// package is pure: time, topics and requests are arguments, records and replies are results, and only
// Replay changes the replicated state.
//
// # Epochs
//
// The package modern has the epochs. The group epoch also grows when other partitions become assignable.
// Members do not revoke partitions. With its next heartbeat, a member gets its whole target
// assignment.
//
// # State of partitions
//
// A partition can be assigned when the share coordinator has created its state:
//
//	subscribed ─▶ initializing ─▶ initialized ─▶ assigned
//	                                   └────────▶ deleting ─▶ (none)
//
// One record of the group contains the lists of initializing, initialized and deleting partitions
// (partition_state.go). A queue gets states without a subscription too (queues.go).
//
// # Invariants
//
//   - The replicated state equals the replay of the group's records at any point of the log.
//   - Only initialized partitions of subscribed topics are assigned, and each of them to at
//     least one member.
//   - No partition is being initialized twice at the same time: the second request would
//     reset the progress of the members.
//   - The epochs of a new group are above those of a deleted group with the same id (retired_epochs.go).
//   - A heartbeat that changes nothing costs O(1).
package sharemembers
