// Package streams is the protocol of streams groups (KIP-1071). The members are the threads of a Kafka
// Streams application. They send their topology, the coordinator derives tasks from it, and each member
// changes from its current tasks to its target at its own pace. The package is pure: time, topics and
// requests are arguments, records and replies are results, and only Replay changes the replicated state.
// The package modern has the epochs and sessions.
//
//	topology + topics ─▶ tasks ─▶ target of each member ─▶ goal of each member ─▶ assigned tasks
//	       package topology    package sticky          plan.go              reconcile.go
//
// # Warm-ups
//
// The records store the final target. The plan, which is only in memory, keeps a stateful task with its
// owner while its next owner loads the state as a warm-up. When the warm-up has caught up, the group begins
// a new epoch with the same target and a new plan. Apache Kafka can therefore take over at any time: it
// moves the remaining tasks at once.
//
//   - A task moves at once if its owner has left, if both members are threads of one process, or if the new member uses
//     version 0, which reports no offsets.
//   - A member keeps its warm-up until the owner has released the task, and then gets the task in one answer. The
//     client would close its stores in a step that has neither.
//   - A member with warm-ups sends a heartbeat every 100 ms. Each one reports its progress, and the
//     first one after the release starts the task.
//
// # Invariants
//
//   - The replicated state equals the replay of the group's records at any point of the log.
//   - A task is active on at most one member, which may already have to revoke it.
//   - At most one member of a process holds a task, in any role, because they share a state directory.
//   - The plan of an assignment epoch does not change, except when the group is loaded.
//   - A heartbeat that changes nothing costs O(1).
//   - A stateful task stays with a live owner until its warm-up has caught up. All members reach their targets.
//   - A fenced member cannot commit offsets.
package streams
