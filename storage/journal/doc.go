// Package journal makes the small appends of all partitions of a log directory durable with one sequential write.
//
// An append writes only to its segment. To make it durable, the owner adds the end of that segment to a frame, and
// commits the frame to a journal file. After a crash, Replay writes these bytes to the segments again, before any log is
// opened. The segments therefore stay Kafka's files, and a recovery needs to know nothing of the journal. A log with
// many new bytes syncs its own segment instead, so large batches are written once.
//
//	format.go      frames and their entries
//	files.go       pure decisions: where a frame goes, and when a file is free again
//	journal.go     builds and commits frames
//	checkpoint.go  syncs the segments that a file names, and frees the file
//	presence.go    creates and removes the files, and notices when they are lost
//	read.go        reads the entries in chunks, and finds damage
//	fate.go        decides which entries still apply
//	replay.go      writes them to the segments
//	view.go        shows the segments with them, to tools that change nothing
//
// This package starts no lasting goroutine. Package broker/replica/disks runs the commits and the checkpoints.
//
// # Invariants
//
//  1. An entry says: the segment has these bytes at this position. Segments only grow, so an entry stays true, and
//     Replay may apply it twice, or long after its checkpoint.
//  2. An entry applies only while its log's folder has the entry's token, which is the name of an empty file. A
//     truncation and a roll replace the token. A new folder of the same name gets another one. Apache Kafka and
//     earlier releases remove the file when they open the log.
//  3. An entry applies only to the last segment of its log. Retention and compaction change only earlier ones.
//  4. Before entries cease to apply, their bytes are durable in the segment: it is synced before the next segment is
//     created, before the token is replaced, and before the folder is renamed.
//  5. A log gets an entry only if its folder, token and segment are durable, and so are all bytes before the entry.
//     Replay therefore creates no segment.
//  6. A frame begins at a block of its own, so a torn write damages no earlier frame.
//  7. A file is reused only after a checkpoint has synced all segments that it names. After a failed write or sync
//     the journal commits nothing more, and keeps its files for the next start.
//  8. While the file gregor-incarnation exists, so do both journal files, with at least the sizes that their frames name.
//     A start that finds less, or a damaged frame, reports that. Otherwise the directory has all records that the
//     process in that file has synced. Damage of the last frame looks like a torn write, and so does a cut after
//     a frame that has made the file longer. Package logdir then finds logs that end before their high watermarks.
//
// # Order of writes
//
//	step                                           a crash leaves
//	commit
//	  1. The append writes to the segment.         any part of a batch that nobody has acknowledged
//	  2. The frame is written and synced.          a torn frame, which is ignored, or a whole one
//	  3. The batch counts as durable.              a frame from which Replay restores the batch
//	checkpoint, after Interval or when a file is full
//	  1. Later frames go to the other file.        two files that apply
//	  2. The segments are written and synced.      the same
//	  3. The file is emptied.                      perhaps entries that the segments have already
//	truncation
//	  1. The segment is cut and synced.            the old token, so Replay may bring the removed batches back
//	  2. The token is replaced, durably.           entries that no longer apply. Only now may the log grow again
//	start
//	  1. Replay writes and syncs the segments.     the same journal, which the next start replays again
//	  2. The files are removed, durably.           plain Kafka files
//	  3. Empty files are created.                  the same, or an empty journal
//	clean stop
//	  1. All logs are flushed.                     entries that the segments have already
//	  2. The files are removed.                    plain Kafka files
//
// # Limits
//
// If both files are full, or the disk has no space for a frame, each log syncs its own segment. No append waits for the
// journal. A file keeps the bytes of deleted records for at most three times Interval.
//
// If another server has opened the directory after a power cut, its segments may lack bytes that only the journal has.
// Replay then changes no segment, and returns those bytes, which the owner sets aside. So it does with the entries
// that follow a damaged one, and with those of a folder that is lost.
//
// To test a change: go test ./storage/journal, then make simulate-replication.
package journal
