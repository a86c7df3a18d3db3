// Package replica stores and replicates the partitions of this broker. It opens their
// logs, appends and reads as leader, and stores what package follower copies.
//
//	core.go, isr.go    pure decisions: role, ISR
//	high_watermark.go  pure decision: how far the high watermark advances
//	partition.go       applies the decisions of core to a log and wakes the waiting requests
//	gate.go            whether a partition may serve an append or a read, and what a client learns of a log's error
//	append.go, read.go Produce and Fetch on a leader
//	cold_read.go       connects package oldrecords to a partition; disk_queue.go has the queue of its loads
//	batch_order.go     keeps the batches of a producer from overtaking one that has failed
//	transaction_guards.go, marker_fence.go
//	                   refuse late batches and markers of transactions
//	flush.go           the flushes that flush.messages asks for, on leaders and followers
//	fetchers.go, follower_state.go
//	                   what package follower, which sends the fetches, uses of this one
//	follower_log.go    appends to, truncates and restarts the log of a follower
//	remote.go, remote_read.go, remote_resume.go
//	                   tiered topics: what remote storage needs, and reads from it
//	controller_reports.go, alter_partition.go
//	                   ask the controller to change the ISR and report log directories
//	log_end_reports.go tells the controller where the logs end, for an unclean recovery
//	apply_metadata.go  applies the metadata image to the partitions
//	leadership.go      Partition.May: what a leader may do while it may have a successor; package authority decides
//	heartbeats.go, fetch_times.go
//	                   give package authority its events
//	impaired.go        ends the waits for impaired followers, and at a leader without a lease
//	delays.go, follower_waits.go
//	                   sample the probes of this broker, and measure the waits for its followers
//	dropped_followers.go
//	                   when an impaired follower leaves the ISR, and how far it may lag
//	departures.go, outdated_logs.go
//	                   find the replicas that leave this broker; package retired decides the fate of their folders
//	stray_remover.go   deletes a stray replica when the leader is known to have its records
//	deleted_logs.go    the logs of deleted topics that can return
//	incidents.go       logs and counts the loss of records and of redundancy
//	cleaner.go, scrubber.go, log_dir_mover.go
//	                   background work, each with its own type: compact, verify and move logs
//	disks.go           Disks, the health of the log directories
//	hung_disk.go, steps.go
//	                   keep a disk that does not answer from stopping the rest
//	full_disk.go       takes the replicas on a full disk out of leadership and ISR
//	peer_reader.go     reads from other replicas, for repairs and for the comparison of strays
//	integrity_state.go gives package integrity the events of a partition; that package decides about defects
//	repair.go          one attempt to patch the defects of a log; repairer.go has the queue
//
// The path of a record:
//
//	leader:   Produce → Partition.Append → log → core.onAppend
//	follower: fetcher → Fetch to the leader → Following.Replicate → log
//	leader:   the next Fetch → Partition.Read → core.onFetch → the high watermark advances
//	          → the producer is answered, and waiting fetches are woken
//
// # Invariants
//
//   - log start ≤ last stable offset ≤ high watermark ≤ log end.
//   - The high watermark never decreases within a leader epoch. On the leader it never
//     exceeds the log end of a replica that is in the ISR or has been proposed for it.
//   - The callback of an append runs exactly once. With acks=-1 it reports success only
//     after the high watermark has passed the records.
//   - While flush.messages asks for a flush, the leader neither acknowledges nor commits the
//     records that are not durable, and a follower does not report them.
//   - At most one ISR proposal per partition is pending at the controller.
//   - A follower appends and truncates only in the leader epoch in which it sent the fetch, and only while the
//     partition is in the fetcher that sent it.
//   - A partition uses no file, goroutine or timer before its first use.
//   - A partition in a failed log directory returns ErrOffline until the process ends.
//   - A partition serves requests while it moves to another log directory. The logs are
//     swapped under Partition.mu.
//   - Records that a leader has sent ahead count only when the follower reports them, and the follower leaves none
//     out.
//   - The high watermark waits at most 1.5 times replica.lag.time.max.ms for a follower that has stopped fetching,
//     even if nobody writes records meanwhile.
//   - A producer continues in a topic that was created again, and no batch overtakes its first one there.
//
// # Locks
//
// Manager.mu guards the maps of topics and is held only for look-ups. Partition.mu orders
// appends, role changes and changes of the high watermark. It is held during writes to the
// log. Reads of consumers take neither lock: the role, the high watermark and the last
// stable offset are atomics. A follower's fetch takes Partition.mu to record its progress.
//
// The locks are taken in this order: Partition.mu, then the mutex of the reporter, the
// mover or a disk queue. Callbacks run without any lock.
//
// To test a change: go test -short ./broker/replica/..., then make simulate-replication and
// make test-subject SUBJECT=replication.
package replica
