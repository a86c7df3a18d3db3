// Package starts decides which partitions are new to a group. The group starts them at their first record instead of
// auto.offset.reset. The package is pure, and only the Replay methods change the stored state.
//
// # The rule
//
// A partition without an offset is new to a group if
//
//   - its topic was created after a member has joined that subscribes to the topic, or
//   - it was added while the group subscribed to the topic, or had offsets in it.
//
// Both are comparisons of offsets in the metadata log. A copy has no such offset, so it is never new. The first one does not
// ask when the member has named the topic, because a client that resolves a pattern itself sends only the names that it has found.
//
// # What is stored
//
//	for each        record         content
//	running group   OldestMember   when its oldest member has joined. The records of members lack that time
//	shard           GrowthChecked  up to when the added partitions are in the NewPartitions of all groups
//	new partitions  NewPartitions  the result of the comparisons, which must outlive the members
//
// A group whose partitions are older than its members has no NewPartitions, and neither has one with offsets in all partitions.
// A queue has one for each of its topics, because it follows the name to a topic that is created again.
//
// # Invariants
//
//   - A partition stops being new when the group has an offset in it, or when a request deletes its offset.
//   - In a group without any offset, it also stops being new when its start was fetched, and an assignment ends during
//     which it had records. The member of an empty partition has nothing to commit, so it may still need the start.
//   - Each partition is compared once. A member's time is less exact after a load, and must not change the result.
package starts
