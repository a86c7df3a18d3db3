// Package raftio runs one replica of the metadata quorum. It connects package raft to the disk
// (storage/partlog, quorum-state, snapshots) and to the network.
//
// # Turns
//
// One goroutine calls the core. It works in turns:
//
//	Append ─▶ pending ┐
//	Handle ─▶ inbox ──┼─▶ core ─▶ Ready: quorum-state ─▶ log write ─▶ send ─▶ log flush ─▶ send ─▶ Advance
//	clock ────────────┘                                            (Send)             (SendSynced)
//
// While a turn waits for the disk, new appends and messages are queued. The next turn processes all of
// them, with one write and one flush (group commit). The type driver has a method for one turn. The
// simulation calls this method with a file system in memory. The type Node adds the goroutines.
//
// A second goroutine, the applier, reads committed records from the log and delivers them to the
// Listener, so that a slow listener does not delay the quorum.
//
// # Files
//
//	__cluster_metadata-0/
//	  quorum-state                                 epoch, leader and vote (JSON, replaced atomically)
//	  <offset>.log .index .timeindex               partlog's segments
//	  leader-epoch-checkpoint, partition.metadata
//	  high-watermark                               offset up to which the log is committed and on this disk
//	  last-committed                               offset up to which the log is committed; not flushed
//	  <offset>-<epoch>.checkpoint                  a snapshot of all records before offset
//	  <offset>-<epoch>.checkpoint.part             a snapshot that is being written or downloaded
//
// # Invariants
//
//   - Before a message is sent, the epoch and the vote in it are on disk. The same applies to the log
//     end in a voter's fetch.
//   - A snapshot gets its name only when it is complete and on disk.
//   - The log always begins at offset 0 or at the end of a snapshot.
//   - Append returns offsets before the core has assigned them. The core later assigns the same offsets,
//     because both steps hold Node.mu and nothing else appends between them.
//   - At the start, the log is never truncated before the offset in the file high-watermark. If the log is
//     damaged before this offset, the error contains the file and the position. Every batch that is read
//     from the log is verified first.
//   - A disk error ends the node (Options.Failed), because after a failed flush the page cache may show
//     records that are not on disk. At the next start, the recovery of partlog reads the disk itself.
//     A lack of file descriptors does not end the node at an election: it continues when files can be opened.
//   - The node does not start if committed records that were on this disk are damaged or missing.
package raftio
