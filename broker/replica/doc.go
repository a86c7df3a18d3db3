// Package replica stores and replicates the partitions of this broker. It opens their
// logs, appends and reads as leader, and stores what package follower copies.
//
// The manager and its partitions:
//
//	manager.go, api.go                         Manager; the errors, options and results of its methods
//	partition.go                               Partition applies the decisions of its core to a log
//	core.go, isr.go, high_watermark.go         pure decisions: role, ISR, high watermark
//	apply_metadata.go                          applies the metadata image to the partitions
//	config.go                                  the configuration of topics
//	held_records.go                            the records that the retention keeps for queues
//	stats.go, throughput.go, incidents.go      metrics; log lines about lost records and redundancy
//
// Requests:
//
//	gate.go                                    all reasons for which a partition rejects an append or a read
//	append.go, read.go, cold_read.go           Produce and Fetch; package oldrecords loads uncached records
//	list_offsets.go, delete_records.go         ListOffsets and DeleteRecords
//	leader_epochs.go                           the leader-epoch history, for share states
//	batch_order.go, reused_sequences.go        keep a producer's batches in order after a failed one
//	transaction_guards.go, marker_fence.go     reject late batches and markers of transactions
//	closed_topics.go, schema_rules.go          topics that are closed to producers, or validate schemas
//	flush.go                                   waits until appended records are on the disk
//
// Leadership, about which package authority decides:
//
//	leadership.go, await_leadership.go         what a leader may do; requests that arrive before the metadata
//	leader_transfer.go                         lets the followers catch up before a planned election
//	heartbeats.go, fetch_times.go              the events for package authority
//	controller_reports.go, alter_partition.go  report ISR changes and log directories to the controller
//	log_end_reports.go                         reports log ends for an unclean recovery
//
// Slow brokers, which package delay measures:
//
//	delays.go, follower_waits.go               sample this broker's probes, and the waits for its followers
//	impaired.go, dropped_followers.go          stop waiting for impaired brokers, and drop them from the ISR
//	unsafe_writes.go                           topics with acks=0 or acks=1, which a slow leader keeps
//
// Replication, for which package follower sends the fetches:
//
//	fetchers.go, follower_state.go, peer.go    what package follower uses of this package
//	follower_log.go                            appends to, truncates and restarts a follower's log
//	replication_quota.go                       throttled replicas
//
// Tiered storage:
//
//	remote.go, remote_read.go                  what remote storage needs from a partition; reads from it
//	remote_resume.go                           continues a leader's log after its remote segments
//	tiered_topics.go                           tiered topics on a broker without remote storage
//
// Repair of damaged logs, about which package integrity decides:
//
//	integrity_state.go                         the events for package integrity
//	repair.go, repairer.go, peer_reader.go     one repair; the queue of repairs; reads from other replicas
//
// Removal of replicas, about whose folders package retired decides:
//
//	removed_replicas.go                        finds the replicas that the metadata removes, and why
//	stray_replicas.go                          finds unassigned logs, and deletes those that the leader has
//	stale_compacted_logs.go                    deletes a returning compacted log that may lack tombstones
//	undelete.go                                the logs of deleted topics that can be restored
//	recreated_partitions.go                    keeps a new partition from opening the log of a deleted one
//	folder_name_conflicts.go                   folder names that differ only in case, or are reserved
//
// Log directories, whose health package disks watches:
//
//	partition_disk.go                          finds the disk of a partition
//	hung_disk.go, full_disk.go                 how a partition reacts to a disk that hangs or is full
//	log_dir_failure.go                         takes the partitions of a failed directory offline
//	alter_log_dirs.go, log_dir_mover.go        move a partition to another directory
//	describe_log_dirs.go                       DescribeLogDirs
//
// Background work:
//
//	background.go                              starts and stops all goroutines (package workers); periodic work
//	maintenance.go                             what the cleaner and the scrubber of package maintenance use
//	unopened_logs.go                           opens unused logs when retention or compaction has work in them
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
//     after the high watermark has passed the records. So it does with acks=1, if the leader commits records alone.
//   - The leader commits no record that is not on its disk, and a follower reports none that is not yet committed. With
//     gregor.fsync.enable=false, that holds only while flush.messages asks for a flush.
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
