// Package oldrecords serves records that are not in the page cache, which are called cold, without delaying live traffic.
//
// A fetch does not wait for the disk, because its other partitions would wait too. Loads.Read leaves cold records out, and the
// fetch then starts loads for some of its partitions. A load brings the records into the page cache in the background, and
// wakes the fetch. Unless memory is short, it reads to the end of a block (vfs.BlockBytes), which lasts for two reads.
//
// vfs.OldPages limits what the loads put into the disk's queue and into the page cache, and keeps loaded records until they
// are sent. The more of them wait, the less is loaded ahead (sizes.go). O_DIRECT needs about as much CPU time,
// but each consumer of the same records would read the disk again.
//
// # Invariants
//
//   - A load only saves waiting. Each read checks the page cache itself, and verifies what the load has not verified a
//     moment ago. So an outdated entry of the table returns no wrong records.
//   - A read that is Pending is followed by a call of Host.Loaded, unless the broker stops.
//   - A reader gets its records after at most maxAttempts loads.
//
// # Limits
//
//   - A repair waits for the disk. So do ShareFetch and a search by time, which delay only their own connection.
//   - The first append to an idle partition may wait for its indexes and its last page, and so does its connection.
//   - With flush.messages, a flush shares the disk with the reads.
//   - Only Linux is asked about its page cache. ZFS has a cache of its own, so all but the newest records seem cold
//     there, and the limit of vfs.OldPages has no effect.
//   - On a link with one queue, live records wait for at least one old batch: 50 ms for 1 MB at 160 Mbit/s.
package oldrecords
