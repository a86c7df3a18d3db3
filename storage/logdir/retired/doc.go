// Package retired decides what becomes of the folder of a replica that a broker no longer uses, and names such folders.
// It is PURE. Package broker/replica finds the evidence in the metadata (removed_replicas.go), and logdir.Register
// carries the decisions out (register.go).
//
//	fate.go        whether a folder is deleted, waits for an undelete, is compared with the leader, or is kept
//	comparison.go  whether the leader has the records of a stray
//	undelete.go    with which log a partition returns; gregor topic undelete asks it
//	names.go       the names of the folders
//
// The rule behind all decisions: a folder is deleted only for a record of the metadata log that is newer than the
// folder, or when another complete copy is known. That the metadata lacks a replica is no reason.
//
// A folder also becomes a stray if it duplicates a partition or the copy of a move, belongs to another topic, or is a
// follower's and has lost its topic id. After a clean move, up to 16 MiB of batches at the end that the leader lacks
// are saved in a new stray, and the rest is deleted.
//
// # States
//
//   - Delete (-delete): the topic was deleted, or another complete copy is known.
//   - Wait (-delete, and listed): the topic can return. A purge or a lack of space leads to Delete. A log that is newer
//     than the purge, or metadata that went back, leads to Compare.
//   - Compare (-stray): there is no evidence. The folder is deleted if the leader has its records, and otherwise kept.
//   - Keep (-stray): also a folder without a topic id. That one is deleted if it has no records, or the leader has the
//     same bytes.
//
// broker/replica/testdata/removed_replicas.txt and storage/logdir/testdata/fates.txt show every case.
//
// # Deleted topics
//
//   - Deletion: the controller keeps the description (controller/image/deleted_topics.go), and the coordinators keep
//     the offsets (groupcoord/offsets/kept.go), unless they run Apache Kafka. Brokers rename the
//     folders without a flush. Remote segments and share states stay.
//   - Return: the brokers recover and flush these logs, and the command chooses the longest one that was in sync. That
//     replica appends the outcomes of open transactions, in a leader epoch of its own. The controller elects it when it
//     reports the planned end.
//   - Rename: one batch has the deletion and the return, and the partitions keep their leaders. A folder waits only until
//     its broker opens the log under the new name.
//   - Purge: otherwise the controller removes the description, by the cluster's time, and the brokers delete the data.
//
// Brokers compare their folders with the current image, so they may miss any of these records. A return and a purge
// name the epoch of the deletion, so a late copy has no effect. A late copy of an ordinary DeleteTopics deletes a topic
// that has returned, which then waits again.
package retired
