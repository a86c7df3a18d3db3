package api

import (
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
)

// maxLoadsPerFetch is the number of partitions whose records are loaded ahead of a client. The records of more partitions might
// leave the page cache again before the client fetches them.
const maxLoadsPerFetch = 8

// loadRecheck is the time after which a request that waits for loads beyond its deadline reads its partitions again.
const loadRecheck = time.Second

// coldPolicy returns what the next read does if its records are not in the page cache.
func (f *fetchCall) coldPolicy() replica.ColdPolicy {
	switch {
	case f.repairs: // a repair concludes from an empty response that this replica lacks the records
		return replica.WaitForDisk
	case f.loads+f.unserved < maxLoadsPerFetch:
		return replica.LoadCold
	}
	return replica.SkipCold
}

// mustAwaitLoads reports whether a request without records must wait, whatever its deadline and MinBytes are. Kafka waits for
// the disk, so a consumer may conclude from an empty response that there are no records. Only a long poll ends early, if
// another request waits behind it.
func (f *fetchCall) mustAwaitLoads() bool {
	isLongPoll := f.req.MaxWaitMillis > 0 && f.min > 0
	endsEarly := f.closed.Load() || isLongPoll && f.interrupted.Load()
	return f.loads > 0 && f.follower == nil && !endsEarly
}
