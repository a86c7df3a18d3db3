package follower

import (
	"math"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

const (
	// farRoundTrip is the round trip from which a stream saves more time than its smaller responses cost.
	farRoundTrip = time.Millisecond
	// responsesPerRoundTrip limits the small responses of a stream. A record waits at most for the gap between two of them.
	responsesPerRoundTrip = 6
	maxGap                = 50 * time.Millisecond
	// roundTripPeriodMs is the time after which the round trip is measured again, while records arrive.
	roundTripPeriodMs = 2000
	// The leader may send as much ahead as has arrived within two such periods, and at least minAheadBytes. On a
	// slow link, more would only delay the records of other partitions.
	ratePeriodMs  = 300
	minAheadBytes = 1 << 20
)

// linkEstimate describes the connection to a leader. Each array has the current period and the previous one.
type linkEstimate struct {
	fastest   [2]time.Duration // shortest response time
	fastestAt int64
	// unmeasured is set at the start of a period. The leader may hold all requests, so the next one must not wait.
	unmeasured bool
	bytes      [2]int
	bytesAt    int64
}

func newLinkEstimate(now int64, responseTime time.Duration) linkEstimate {
	return linkEstimate{fastest: [2]time.Duration{responseTime, responseTime}, fastestAt: now}
}

// observe records the time of a response with the given bytes of records.
func (e *linkEstimate) observe(now int64, responseTime time.Duration, bytes int) {
	if bytes > 0 && now-e.fastestAt >= roundTripPeriodMs {
		e.fastest, e.fastestAt, e.unmeasured = [2]time.Duration{responseTime, e.fastest[0]}, now, true
	}
	e.fastest[0] = min(e.fastest[0], responseTime)
}

// count records the bytes of records in a response.
func (e *linkEstimate) count(now int64, bytes int) {
	if periods := (now - e.bytesAt) / ratePeriodMs; periods > 0 {
		e.bytes, e.bytesAt = [2]int{0, e.bytes[0] / int(periods)}, now
	}
	e.bytes[0] = min(e.bytes[0]+bytes, math.MaxInt32/2)
}

func (e *linkEstimate) roundTrip() time.Duration { return min(e.fastest[0], e.fastest[1]) }

func (e *linkEstimate) recentBytes() int { return e.bytes[0] + e.bytes[1] }

// flow returns the flow control of a stream that shares minAheadBytes with those of other fetchers.
func (e *linkEstimate) flow(handled, fetchers int) extensions.Flow {
	ahead := max(e.recentBytes(), minAheadBytes/fetchers)
	return extensions.Flow{Handled: handled, AheadBytes: ahead, Gap: min(e.roundTrip()/responsesPerRoundTrip, maxGap)}
}

// responseBytes divides the configured limit of a response among some fetchers. A fetcher gets more only if its link has
// recently delivered more, so that a long and fast link stays full.
func (e *linkEstimate) responseBytes(configured int32, fetchers int) int32 {
	return int32(min(max(int(configured)/fetchers, e.recentBytes()), int(configured)))
}
