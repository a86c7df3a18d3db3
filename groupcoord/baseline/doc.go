// Package baseline decides which partitions are new to a group. It is pure, and only Replay changes the stored state.
//
// # The rule
//
// When a group subscribes to a topic, the coordinator stores which partitions exist: the baseline. Every other partition
// with that topic name is new, and the group starts it at its first record instead of auto.offset.reset.
//
//	the topic                                 its baseline
//	exists                                    its present partitions
//	does not exist                            no partition
//	is found by an older member's pattern     no partition
//	is undeleted, restored or mirrored        its present partitions, because their records are not new
//
// A client may resolve its pattern itself, in either protocol. So each topic that is younger than DiscoveryMs counts as found.
//
// No offset is stored for a new partition. OffsetFetch compares the baseline with the current metadata, and answers with
// the current start of the log. A change of the metadata therefore needs no work, and no coordinator can miss one.
//
// # Invariants
//
//   - A baseline never replaces an offset. It matters only for a partition in which the group has none.
//   - A partition stops being new when the group has an offset in it, or when a request deletes that offset.
//   - A baseline remains while the group subscribes to the topic or has offsets in it. It thus survives restarts of the members.
//   - Without any offset, a partition remains new for GraceMs. A consumer that never commits wants only the tail, and must not
//     read the whole partition again at each start.
//   - A group without a subscription gets no baseline, so manual assignments start as in Kafka.
//   - A queue is the exception. It has a baseline for each topic with offsets, and keeps it when the topic is deleted.
package baseline
