package follower

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxResumed limits the throttled partitions that are added to one request. A response has room for about ten, and the
// others would only be removed from the fetch session again.
const maxResumed = 64

// charge records that a partition has got some bytes, and returns the time until the follower's quota allows more.
func (f *fetcher) charge(fp *fetchedPartition, bytes int, highWatermark ids.Offset) time.Duration {
	behind := fp.at.Offset < highWatermark
	if behind {
		f.catchingUp[fp.key] = fp
	}
	switch takesTurns := behind || f.session == 0; { // with a session, the leader keeps the order of the others
	case !takesTurns:
		fp.turn = 0
	case bytes > 0:
		f.turns++
		fp.turn = f.turns
	}
	return fp.QuotaDelay(bytes)
}

// throttle excludes the throttled partitions from the requests for some time, also those that the last response did
// not contain. As in Kafka, a replica that has reached the high watermark is not excluded: it can join the ISR only if it
// reports its position before the high watermark moves.
func (f *fetcher) throttle(wait time.Duration) {
	f.resumeAt = f.m.Monotonic() + wait.Milliseconds() + 1
	for _, fp := range slices.SortedFunc(maps.Values(f.catchingUp), compareTurns) {
		if fp.QuotaDelay(0) > 0 {
			f.throttled = append(f.throttled, fp)
			f.exclude(fp)
		}
	}
}

// resumeThrottled adds the throttled partitions to the next request if the quota allows it. It returns the time until
// it must be called again, 0 if no partition is throttled. The quota is checked for each partition, because its limit
// and the list of throttled replicas may have changed.
func (f *fetcher) resumeThrottled(now int64) time.Duration {
	if len(f.throttled) > 0 && now >= f.resumeAt {
		slices.SortFunc(f.throttled, compareTurns)
		resumed, wait := 0, time.Duration(0)
		f.throttled = slices.DeleteFunc(f.throttled, func(fp *fetchedPartition) bool {
			if resumed == maxResumed {
				return false
			}
			if d := fp.QuotaDelay(0); d > 0 {
				wait = d
				return false
			}
			f.named[fp.key] = fp
			resumed++
			return true
		})
		f.resumeAt = now + wait.Milliseconds() + 1
	}
	if len(f.throttled) == 0 {
		return 0
	}
	return time.Duration(f.resumeAt-now) * time.Millisecond
}
