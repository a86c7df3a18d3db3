// Package producers is the producer state of a partition: the last batches of idempotent and
// transactional producers (KIP-98, KIP-360, KIP-890). With this state a leader stores a batch only
// once if the producer sends it twice, and knows which transactions are open.
//
// On the leader, Check checks a batch without changing the state, the caller writes the batch, and
// Apply updates the state. Recovery and followers only call Apply.
//
// Invariants:
//   - The last five data batches of a producer's current epoch are known. A batch with the same sequences as
//     one of them may be a duplicate, unless its transaction has ended. Of older batches only the range of their
//     sequences is known (run).
//   - The next batch begins with the sequence after the last one. Sequences wrap from
//     2^31−1 to 0. A new epoch begins with sequence 0. A state that knows a producer only in part accepts
//     any later sequence (partial.go). If a leader has stored a used sequence again (reuse.go), the next batch follows that one.
//   - A transaction is open from its first data batch to its marker. The last stable
//     offset is the first offset of the oldest transaction that is open, or whose marker
//     is not below the high watermark.
//   - Apart from expiry, the state depends only on the batches before the offset End().
//   - A producer's state is kept for producer.id.expiration.ms after its last marker. Its epochs may wrap.
//
// The package uses no file, lock or clock. Encode and Parse convert the contents of a
// <offset>.snapshot file, which is the state before that offset:
//
//	version=1: int16 | crc32c of what follows: uint32 | count: int32 |
//	count × { producer id: int64 | epoch: int16 | last sequence: int32 | last offset: int64 | offset delta: int32 |
//	          timestamp: int64 | coordinator epoch: int32 | first offset of the open transaction or −1: int64 }
//
// A snapshot has only the newest of the five batches, and neither the time of its append nor the run. RecentFile adds them, with
// the batches of each producer from the newest to the oldest:
//
//	version=1: int16 | crc32c of what follows: uint32 | crc32c in the snapshot: uint32 |
//	n × { producer id: int64 | time of the producer's last append: int64 | last sequence: int32 | last offset: int64 |
//	      offset delta: int32 | timestamp: int64 | epoch: int16 | length of the run: int32 | its largest base timestamp: int64 }
//
// Two kinds of entries have the last sequence −1. With a producer's id, the entry says that its
// epoch has no batch yet. With the id −1, its offset and timestamp are the arguments of NoteGap.
//
// # The next sequence number
//
//	the log has seen of the producer                  the next batch of that epoch begins with
//	nothing                                           any number
//	only markers of one epoch                         any number; Kafka expects 0
//	only an open transaction, from remote storage     any number
//	an expired batch, and then a gap of compaction    any later number
//	a batch, and then missing files before the start  any later number
//	a batch                                           the next number
//	a marker that raises the epoch                    0
//
// A transaction of version 2 must begin with 0. So must a new epoch, unless the log may have missed its first batches.
// A snapshot cannot distinguish the second case from the last, and shows no gaps, so RecentFile stores both. Without
// that file, as after Apache Kafka, an entry without a batch counts as the second case.
package producers
