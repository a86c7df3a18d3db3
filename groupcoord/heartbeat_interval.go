package groupcoord

import "github.com/gregorbroker/gregor/groupcoord/modern"

// A member learns of a rebalance with its next heartbeat, so the members of stable groups get a short interval. The
// coordinator answers every heartbeat at once, because it knows neither a client's request timeout, nor which requests
// would wait behind the heartbeat.

// idleInterval is the heartbeat interval in a stable group, in ms. It leaves 200 ms of a second for the assignment and
// the new owner's heartbeat. An idle consumer fetches more often than that.
const idleInterval = 800

// kafkaInterval is Kafka's default heartbeat interval, in ms. A longer one is an operator's choice to save requests.
const kafkaInterval = 5000

// maxHeartbeatsPerSecond gives idleInterval to 10,000 members.
const maxHeartbeatsPerSecond = 12_500

// HeartbeatsPerSecond returns Config.HeartbeatsPerSecond for a node with these cores. Without the limit, the
// heartbeats of idle members could use up a small container.
func HeartbeatsPerSecond(cores float64) int64 {
	return int64(maxHeartbeatsPerSecond * min(cores/2, 1))
}

// nextInterval returns the heartbeat interval of a reply, in ms. `members` counts the members of all consumer, share and
// streams groups of the broker, because they share its CPU.
func (c *Config) nextInterval(r *modern.Reply, members int64) int32 {
	if r.FixedInterval || r.Interval > kafkaInterval || c.RebalanceInterval == 0 {
		return r.Interval
	}
	affordable := members * 1000 / max(c.HeartbeatsPerSecond, 1)
	return int32(min(int64(r.Interval), max(idleInterval, int64(c.RebalanceInterval), affordable)))
}
