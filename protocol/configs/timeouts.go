package configs

import (
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Short timeouts need these precautions in other packages:
//   - If the active controller fails together with its broker, both timeouts would add up. The new controller therefore
//     counts that broker's short session from the last record that it has fetched. Heartbeats wait for a recent record,
//     so this bounds the lease. A node with both roles and a higher metadata.max.idle.interval.ms asks for a longer
//     session, and with 0 for the default one.
//   - A session could end while the broker waits for a silent controller. After the fetch timeout, an observer
//     therefore asks all other voters for the leader.
//   - TLS and a login may take longer than a heartbeat. A heartbeat that must connect first gets up to two sessions.
//   - On long links, voters could split their votes repeatedly. After a split vote, a candidate leaves two round trips
//     to rivals with lower ids.
//   - A controller that is cut off could fence all brokers before it resigns. So no session expires later than 1 s
//     after the oldest uncommitted record.

// Timeouts are the times that gregor.failure.timeout.ms shortens. A property that is set keeps its value.
//
// A broker asks for its shorter session when it registers, so nodes with different settings agree on its lease. Apache
// Kafka gives every broker the default.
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
