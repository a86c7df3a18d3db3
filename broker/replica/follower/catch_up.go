package follower

import "github.com/gregorbroker/gregor/protocol/ids"

// A replica that is below the leader's high watermark copies old records, and no producer waits for it. In one response with
// the replicas in sync, it would make their producers wait for the leader's disk and for the link. So it moves to a catch-up
// fetcher, which has a connection of its own. It moves back before it reports that it has caught up, because the leader's high
// watermark waits for it from then on.
//
// Only a partition's own fetcher moves it, between two responses.

// joinTimeMs is the time for which a replica that has caught up stays with the replicas in sync in any case. It has to copy the
// records that have arrived during its move.
const joinTimeMs = 2000

// moveIfDue moves a partition to the other fetcher of its leader if it belongs there, and reports whether it has. The argument
// is the high watermark in the latest response.
func (f *fetcher) moveIfDue(fp *fetchedPartition, highWatermark ids.Offset) bool {
	behind := fp.at.Offset < highWatermark
	if highWatermark < 0 || behind == f.catchUp {
		return false
	}
	now := f.m.Monotonic()
	if behind && now < fp.staysUntil {
		return false
	}
	moved := newFetchedPartition(fp.Partition, fp.Epoch)
	moved.start, moved.truncations = fp.start, fp.truncations
	moved.staysUntil = now + joinTimeMs
	return f.m.move(fp, moved, behind)
}

// learnLag handles the first response for a replica outside the ISR, which has asked for at most one batch. It reports whether
// the partition has moved. The batch is then not appended, so that creating its files delays no other partition.
func (f *fetcher) learnLag(fp *fetchedPartition, highWatermark ids.Offset) (moved bool) {
	if !fp.lagUnknown || highWatermark < 0 {
		return false
	}
	fp.lagUnknown = false
	f.named[fp.key] = fp // with the usual limit of bytes
	return f.moveIfDue(fp, highWatermark)
}
