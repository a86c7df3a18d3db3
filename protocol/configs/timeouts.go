package configs

import (
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Timeouts are the times that gregor.failure.timeout.ms shortens. A property that is set keeps its value.
type Timeouts struct {
	Heartbeat    time.Duration // broker.heartbeat.interval.ms
	Session      time.Duration // broker.session.timeout.ms for this node's broker. A controller has one for each broker
	QuorumFetch  time.Duration // controller.quorum.fetch.timeout.ms
	MetadataIdle time.Duration // metadata.max.idle.interval.ms
	// QuorumWait is the time for which the leader of the quorum may hold a fetch. It has no property.
	QuorumWait time.Duration
}

// leastFailureTimeoutMs is the shortest session in which a stall of one second causes no election.
const leastFailureTimeoutMs = 2000

// Timeouts returns the timeouts of a node.
func (v *Values) Timeouts() Timeouts {
	ms := func(key prop.Int) time.Duration { return time.Duration(v.Int(key)) * time.Millisecond }
	atMost := func(key prop.Int, limit time.Duration) time.Duration {
		if v.IsSet(key) {
			return ms(key)
		}
		return min(ms(key), limit)
	}
	failure := ms(prop.GregorFailureTimeoutMs)
	if failure == 0 {
		failure = time.Hour // shortens nothing
	}
	heartbeat := atMost(prop.BrokerHeartbeatIntervalMs, failure/8)
	return Timeouts{
		Heartbeat:    heartbeat,
		Session:      atMost(prop.BrokerSessionTimeoutMs, max(failure, 4*heartbeat)),
		QuorumFetch:  atMost(prop.ControllerQuorumFetchTimeoutMs, failure*3/4), // the next controller is active before the session ends
		MetadataIdle: atMost(prop.MetadataMaxIdleIntervalMs, failure/8),
		QuorumWait:   min(500*time.Millisecond, failure/8),
	}
}

// ExpectedMetadataIdle returns the metadata.max.idle.interval.ms that other controllers assume for a node whose broker has this
// session. The lease of that broker is safe only if it assumes the same.
func ExpectedMetadataIdle(session time.Duration) time.Duration {
	return min(session/8, 500*time.Millisecond)
}

// Failure returns the time within which a broker must get past a silent connection or peer.
func (t Timeouts) Failure() time.Duration {
	return max(t.Session, leastFailureTimeoutMs*time.Millisecond)
}
