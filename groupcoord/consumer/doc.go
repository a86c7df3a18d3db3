// Package consumer is the consumer group protocol of KIP-848. Members send their subscription with
// heartbeats, the coordinator computes an assignment, and each member changes from its current
// assignment to the new one at its own pace. The package is pure: time, topics and requests are
// arguments, records and replies are results, and only Replay changes the replicated state.
//
// # Reconciliation
//
// The package modern has the epochs and sessions.
//
//	a change ──▶ group epoch + 1 ──▶ target assignment ──▶ each member, by its heartbeats:
//
//	           target is new                       everything revoked
//	  Stable ────────────────▶ Unrevoked (old epoch) ────────────────▶ Unreleased (new epoch) ──▶ Stable
//	     └───────────────nothing to revoke───────────────────────────────────▲   others revoked their partitions
//
// If a member has to revoke partitions, it remains in its epoch until it confirms the revocation. Then
// it enters the new epoch and receives the partitions that are free. It waits for partitions that
// other members still own.
//
// modern.Reports keeps an outdated report from counting as this confirmation.
//
// # Classic members
//
// A group may contain members that use the classic protocol (classic_members.go). Their generation is
// the member epoch, and JoinGroup has the role that the heartbeat has for other members. migrate.go
// converts groups from one protocol to the other.
//
// # Invariants
//
//   - The replicated state equals the replay of the group's records at any point of the
//     log. Other data of the coordinator (timers, reasons, caches) does not change the
//     meaning of an answer.
//   - A partition p has at most one owner, partitions[p].owner: the member that has p
//     assigned, or that has not yet revoked p. While p has an owner, no other member
//     receives p. If the owner still has to revoke p, p can only return to this member
//     (KAFKA-16147).
//   - The field `reconciled` is the number of members that are stable in the assignment epoch.
//   - A heartbeat that changes nothing costs O(1) and does not allocate.
//   - The group waits for a member at most for that member's rebalance timeout.
package consumer
