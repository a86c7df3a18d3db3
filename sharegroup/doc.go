// Package sharegroup has the share groups (KIP-932) of the members that read from this broker: their
// share sessions, and their share partitions. A share partition is the state of one group for one
// partition that this broker leads.
//
//	Service ─ group ┬ session      one per member: the partitions that the member fetches
//	                └ Partition    a window of records in flight, which stores its changes
//
// broker/api handles the requests. It opens the session, applies the acknowledgements, and calls
// Partition.Acquire, which reads the log through a function of the caller.
//
// A member works for several brokers at once. In groups with options, the brokers therefore tell each other about it
// (turns.go, progress.go, long_jobs.go), and tell its coordinator (workers.go). A planned election waits for their jobs
// (drain.go, origins.go).
//
// Invariants:
//   - A leader locks a record for one member at a time, and does not deliver a record again that it knows to be
//     accepted, unless a redrive returns it.
//   - One write returns the jobs of a redrive and marks their letters (failed_jobs.go).
//   - At most one committed transaction accepts a record (groupcoord/claims).
//   - A record that needs a dead letter leaves the window only when the letter is stored, or its loss is logged.
//   - A paused group gets no record, and no failure gives one up (window/pause.go).
//   - A change wakes only one of the members that wait for a partition, but no record stays available while one waits.
//   - A share partition belongs to one leader epoch. After an election its state is read again.
//   - A loaded state describes no offset whose record the log has lost, and no claim accepts one (lost_claims.go).
//   - While a record is acquired, the timer of its partition is set, even if changes cannot be
//     stored (KAFKA-19476).
//   - A partition of a group with transactions hands out no record before it has the claims (claims.go).
//   - Callbacks run without locks of this package (KAFKA-18129).
//   - A group without sessions keeps a partition only until its state and its dead letters are written,
//     or while records wait for a delayed retry or are parked. With an order or long jobs, it also keeps it while records are locked.
//   - The stored state may be replaced while the partition is loaded, for example by AlterShareGroupOffsets.
//     A member that begins to fetch therefore gets records only after a check of the state.
//   - The start offset of a share partition is stored before it is used.
//   - No member gets a claimed record, also after an election. No claim outlasts its transaction.
//   - An inherited lock is shortened only to the end that the last leader with this state has reported. That leader
//     no longer renews the lock (handover.go).
//
// To test a change: go test -short ./sharegroup/..., then make test-subject SUBJECT=queues.
package sharegroup
