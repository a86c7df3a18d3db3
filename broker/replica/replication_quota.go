package replica

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/throttle"
)

// replicationQuotas limit the replication traffic of throttled replicas, in bytes per
// second, until they join the ISR (KIP-73). Clients thus keep their bandwidth during a
// reassignment.
type replicationQuotas struct {
	leader, follower replicationQuota
}

// replicationQuota is the limit of one direction.
type replicationQuota struct{ bytes throttle.Throttle }

// replicationLead is how far the copying may be ahead of its rate. It lets a follower reach the rate although each
// fetch takes up to this time, for example from another region.
const replicationLead = 250 * time.Millisecond

// charge counts n copied bytes, and returns the time until more may be copied. It does not wait until the whole lead is
// available again, because those bytes would then be copied at full speed, which delays the requests of clients.
func (q *replicationQuota) charge(n int) time.Duration {
	return max(0, q.bytes.Add(n, time.Now())-replicationLead)
}

func (q *replicationQuotas) configure(v *configs.Values) {
	set := func(t *throttle.Throttle, key prop.Long) {
		rate := v.Long(key)
		if rate == math.MaxInt64 {
			rate = 0 // no limit
		}
		t.SetRate(float64(rate))
	}
	set(&q.leader.bytes, prop.LeaderReplicationThrottledRate)
	set(&q.follower.bytes, prop.FollowerReplicationThrottledRate)
}

// throttledReplicas is the value of {leader,follower}.replication.throttled.replicas: a
// list of partition:broker pairs, or * for all replicas.
type throttledReplicas []string

func (r throttledReplicas) contain(partition int32, broker ids.NodeID) bool {
	return len(r) > 0 && (r[0] == "*" || slices.Contains(r, strconv.Itoa(int(partition))+":"+strconv.Itoa(int(broker))))
}

// leaderThrottles reports whether the leader's quota applies to fetches of the follower.
func (p *Partition) leaderThrottles(follower *FollowerFetch) bool {
	isListed := follower != nil && p.topic.settings().LeaderThrottled.contain(p.index, p.m.opts.Node)
	if !isListed || p.inISR(follower.ID) {
		return false
	}
	if !p.lockUnlessStalled() {
		return true
	}
	defer p.mu.Unlock()
	return !p.core.hasDropped(follower.ID)
}

// followerThrottles reports whether the follower's quota applies to this replica. A follower does not learn why it has
// left the ISR, so it leaves each doubtful case to the leader's quota.
func (p *Partition) followerThrottles() bool {
	mayBeDropped := p.wasInSync.Load() && p.m.Impairments.wasImpaired.Load()
	return p.topic.settings().FollowerThrottled.contain(p.index, p.m.opts.Node) && !mayBeDropped && !p.inISR(p.m.opts.Node)
}

// MaxQuotaDelay is the maximum time until a follower checks its quota again. Without this limit, a
// replica that copies at a low rate would still wait long after the quota was raised.
const MaxQuotaDelay = time.Second

func (p *Partition) inISR(id ids.NodeID) bool {
	reg := p.m.Image().Topics.Partition(p.TP())
	return reg != nil && slices.Contains(reg.ISR, id)
}
