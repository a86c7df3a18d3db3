// Package segment is one segment of a partition's log: the batches between its base offset and the
// base offset of the next segment, and their indexes. All files have Kafka's format; <base> is the
// base offset with 20 digits.
//
//	<base>.log        record batches v2, one after another
//	<base>.index      8-byte entries:  [last offset of a batch − base: int32][position of the batch: int32]
//	<base>.timeindex  12-byte entries: [largest timestamp so far: int64][last offset of its batch − base: int32]
//	<base>.txnindex   34-byte entries: [version=0: int16][producer id: int64][first: int64][last: int64][last stable: int64]
//
// All numbers are big-endian. An offset entry is added for the first batch that begins more than
// index.interval.bytes after the batch of the previous entry. If the largest timestamp has grown since
// the previous entry of the time index, the time index gets an entry too. When the segment is rolled
// or closed, a final entry of the time index records the segment's largest timestamp.
//
// Kafka preallocates the index files of the active segment, maps them into memory and trims them when
// the segment is rolled or closed. This package reads the indexes into memory while a segment is in
// use, and appends new entries to the files. Its files never contain padding. Kafka and this package
// can read each other's files.
//
// Invariants:
//   - In .index, offsets and positions increase strictly.
//   - In .timeindex, timestamps increase strictly and offsets never decrease.
//   - Indexes are derived from the log: a missing or invalid index is rebuilt.
//   - Before the recovery point the log is durable, and a recovery reads only what its indexes do not cover.
//   - An index may lack entries at its end. So the largest timestamp is never taken from the time index alone
//     (max_timestamp.go).
//
// A Segment is not safe for concurrent use: the locks of package partlog guard it. A Search needs no lock. File is
// shared with readers, and counts its references.
package segment
