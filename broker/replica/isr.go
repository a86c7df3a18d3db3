package replica

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// follower describes the progress of another replica. The leader learns the progress from the fetch
// requests of that replica.
type follower struct {
	id     ids.NodeID
	inSync bool // whether the metadata lists this follower in the ISR
	// dir is the follower's log directory according to the metadata.
	dir ids.DirectoryID
	// The follower's log contains the offsets from `start` up to `end`, without `end`. Until the follower
	// has sent a fetch request to this leader, `end` is NoOffset. The field `fetched` is true when the
	// follower has sent a fetch request in the current leader epoch.
	end, start ids.Offset
	fetched    bool
	// joining is set when a follower outside the ISR has caught up. The high watermark then waits for it, or it could never
	// join under load. That it was caught up before it left or restarted does not count: it may have much to copy.
	joining bool
	dropped bool // only an impairment has kept the follower out of the ISR; see dropped_followers.go
	// brokerEpoch is the epoch of the broker process that fetches. Before version 15, a fetch request does
	// not contain the epoch, and brokerEpoch is -1.
	brokerEpoch int64
	// fetchedAt is the time of the follower's last fetch. The field leaderEnd is the leader's log end
	// offset at that time. caughtUpAt is the last time at which the follower had all records of the
	// leader. Times are in ms since 1970.
	fetchedAt, caughtUpAt int64
	leaderEnd             ids.Offset
	wait                  followerWait
}

// FollowerFetch describes the follower that sent a fetch request.
type FollowerFetch struct {
	ID ids.NodeID
	// FirstRead is true for the first read of a fetch request, and false when a waiting request reads
	// again. If FirstRead is true, the fetch offset proves that the follower has all records before that
	// offset.
	FirstRead   bool
	BrokerEpoch int64      // -1 = unknown
	LogStart    ids.Offset // of the follower's log
	// Sent is the end of the records that a stream has on their way, or 0. The read begins there, but they are no progress.
	Sent ids.Offset
	Held bool // the read returns no records
}

// trackFollowers updates the list of followers after a change of the metadata. Only the leader has
// such a list.
func (c *core) trackFollowers(t transition, x *conditions) {
	for i := range c.followers {
		if f := &c.followers[i]; !c.role.leads || t.newEpoch || !slices.Contains(c.replicas, f.id) {
			f.wait.abandon()
		}
	}
	if !c.role.leads || len(c.replicas) < 2 {
		c.followers = nil
		return
	}
	next := make([]follower, 0, len(c.replicas)-1)
	for at, id := range c.replicas {
		if id == c.self {
			continue
		}
		f := follower{id: id, end: ids.NoOffset, start: ids.NoOffset, leaderEnd: ids.NoOffset, brokerEpoch: -1}
		i := slices.IndexFunc(c.followers, func(f follower) bool { return f.id == id })
		if i >= 0 && !t.began && !t.skippedEpoch { // under another leader, the follower may have truncated its log
			f = c.followers[i]
		}
		wasInSync := f.inSync
		f.inSync = slices.Contains(c.isr, id)
		if wasInSync && !f.inSync {
			f.beginCatchUp()
			f.dropped = x.isUnwanted(id)
		}
		if at < len(c.directories) {
			f.dir = c.directories[at]
		}
		if i < 0 || t.began || t.newEpoch {
			f.restart(c.logEnd, x.now)
		}
		if t.began && !f.inSync && x.allowances[id] != nil {
			f.assumeDropped(x)
		}
		if !f.isAwaited() {
			f.wait.abandon()
		}
		next = append(next, f)
	}
	c.followers = next
}

// restart resets the measured lag of a follower for a new leader epoch. A follower outside the ISR
// counts as lagging and cannot join the ISR until it has caught up. If it joined earlier, the high
// watermark would have to wait for it.
func (f *follower) restart(leaderEnd ids.Offset, now int64) {
	f.caughtUpAt, f.fetched = 0, false
	if f.isAwaited() {
		f.caughtUpAt = now
	}
	if f.end != ids.NoOffset {
		f.leaderEnd, f.fetchedAt = leaderEnd, now
	}
}

// beginCatchUp makes a follower prove with its next fetches that it has caught up.
func (f *follower) beginCatchUp() { f.joining, f.leaderEnd = false, ids.NoOffset }

// caughtUp reports whether the follower had all records of the leader at any time within the last
// replica.lag.time.max.ms.
func (f *follower) caughtUp(leaderEnd ids.Offset, x *conditions) bool {
	return f.end == leaderEnd || x.now-f.caughtUpAt <= x.maxLag
}

// eligible returns true if the controller would accept the follower in the ISR. The follower's broker
// must be registered, and it must be neither fenced nor shutting down. The process that fetches must
// be the registered process (KIP-841, KIP-903), and its log directory must be online.
func (f *follower) eligible(brokers *image.Cluster) bool {
	b := brokers.Broker(f.id)
	return b != nil && b.Active() && (f.brokerEpoch == -1 || f.brokerEpoch == b.Epoch) && b.DirectoryOnline(f.dir)
}

// stays reports whether a follower is in the ISR and may remain there. The position of an idle follower does not show
// that its log directory has failed, so the metadata decides.
func (f *follower) stays(leaderEnd ids.Offset, x *conditions) bool {
	if !f.inSync || !x.stalled && !f.caughtUp(leaderEnd, x) {
		return false
	}
	b := x.brokers.Broker(f.id)
	return b == nil || b.DirectoryOnline(f.dir)
}

// keeps reports whether a follower is in the ISR, and belongs into the next one.
func (c *core) keeps(f *follower, x *conditions) bool {
	return f.stays(c.logEnd, x) && !c.excludes(f, x)
}

// onFetch updates the progress of a follower after a fetch. The follower has all records before
// fetchOffset. onFetch reports whether the high watermark has moved, and whether the sender of the
// fetch is a replica of the partition.
func (c *core) onFetch(ff *FollowerFetch, fetchOffset ids.Offset, x *conditions) (moved, ok bool) {
	i := slices.IndexFunc(c.followers, func(f follower) bool { return f.id == ff.ID })
	if i < 0 {
		return false, false
	}
	f := &c.followers[i]
	if f.fetched && ff.BrokerEpoch >= 0 && ff.BrokerEpoch < f.brokerEpoch {
		return false, true // a delayed request of an earlier process, whose records may be lost
	}
	if f.fetched && fetchOffset < f.end && ff.BrokerEpoch >= 0 && ff.BrokerEpoch == f.brokerEpoch {
		// The follower's log seems to have become shorter, although neither its process nor the leader has
		// changed. So this is a delayed request from an earlier connection. Ignore its old offset. The leader
		// would otherwise keep the old offset for long, because the follower reports its position only when
		// the position changes.
		return false, true
	}
	if !f.inSync && ff.BrokerEpoch != f.brokerEpoch {
		f.beginCatchUp()
	}
	switch {
	case fetchOffset >= c.logEnd:
		f.caughtUpAt, f.joining = max(f.caughtUpAt, x.now), true
	case f.leaderEnd != ids.NoOffset && fetchOffset >= f.leaderEnd: // the follower has all records that the leader had at the previous fetch
		f.caughtUpAt, f.joining = max(f.caughtUpAt, f.fetchedAt), true
	case f.dropped && f.wait.endsAt(fetchOffset): // its allowance may exceed one fetch, so the case above may never apply
		f.caughtUpAt = max(f.caughtUpAt, f.wait.since)
	}
	// In a stream, several fetches arrive before the one that confirms these records. A goal that moved with each would never be reached.
	if onTheirWay := fetchOffset < f.leaderEnd && f.leaderEnd <= ff.Sent; !onTheirWay {
		f.leaderEnd, f.fetchedAt = max(f.leaderEnd, c.logEnd), x.now
	}
	f.end, f.start, f.brokerEpoch, f.fetched = fetchOffset, ff.LogStart, ff.BrokerEpoch, true
	f.endWait(c.logEnd, x)
	return c.advanceHighWatermark(x), true
}

// mayJoin reports whether a follower may join the ISR. It must have all committed records, and all
// records that were written before this leader epoch. It must have deleted the records that DeleteRecords has
// deleted, because they would return if the follower became the leader. It must also have caught up recently,
// because a follower that has stopped fetching would leave the ISR at once. It must have fetched in this leader
// epoch, because it may have been removed and added again with an empty log.
func (c *core) mayJoin(f *follower, x *conditions) bool {
	return !f.inSync && f.fetched && f.end >= c.highWatermark && f.end >= c.epochStart && f.start >= c.deletedBefore && f.caughtUp(c.logEnd, x) && f.eligible(x.brokers) && !c.excludes(f, x)
}

// wantsISRChange reports whether the leader should send AlterPartition. This is the case if a follower
// has caught up or lags, or if this leader has recovered from an unclean election. The result is false
// while a proposal is pending.
func (c *core) wantsISRChange(x *conditions) bool {
	if !c.role.leads || c.proposed != nil {
		return false
	}
	if c.recovering {
		return true
	}
	if !c.logOpened {
		return false
	}
	for i := range c.followers {
		if f := &c.followers[i]; f.inSync && !c.keeps(f, x) || c.mayJoin(f, x) {
			return true
		}
	}
	return false
}

// proposal returns the ISR to request from the controller, nil if it should not change. It
// returns the same proposal until the controller has refused it or the metadata has
// changed.
func (c *core) proposal(x *conditions) []ids.NodeID {
	if c.proposed != nil || !c.wantsISRChange(x) {
		return c.proposed
	}
	c.proposed = []ids.NodeID{c.self}
	for i := range c.followers {
		// A recovering leader remains the only member of the ISR.
		if f := &c.followers[i]; !c.recovering && (c.keeps(f, x) || c.mayJoin(f, x)) {
			c.proposed = append(c.proposed, f.id)
		}
	}
	c.proposedEpochs = c.brokerEpochs(c.proposed)
	return c.proposed
}

// withdraw removes a proposal that the controller has refused, and reports whether the high
// watermark advanced as a result.
func (c *core) withdraw(x *conditions) bool {
	c.proposed = nil
	return c.advanceHighWatermark(x)
}

// brokerEpochs returns the broker epoch in the latest fetch of each replica. It is -1 if there was none, as for the leader.
func (c *core) brokerEpochs(replicas []ids.NodeID) []int64 {
	epochs := slices.Repeat([]int64{-1}, len(replicas))
	for i := range c.followers {
		if at := slices.Index(replicas, c.followers[i].id); at >= 0 {
			epochs[at] = c.followers[i].brokerEpoch
		}
	}
	return epochs
}

// lowWatermark returns the lowest log start offset of the followers, but at most the offset `start`.
// Followers on fenced brokers are not counted, unless they may become the leader.
func (c *core) lowWatermark(start ids.Offset, x *conditions) ids.Offset {
	for i := range c.followers {
		f := &c.followers[i]
		if b := x.brokers.Broker(f.id); b != nil && !b.Fenced || slices.Contains(c.elr, f.id) {
			start = min(start, f.start)
		}
	}
	return start
}

// FollowerState is the progress of one follower as known to the leader.
type FollowerState struct {
	ID         ids.NodeID
	InSync     bool
	Start, End ids.Offset
	LagMs      int64 // time since the follower last had all records
}

func (c *core) states(now int64) []FollowerState {
	out := make([]FollowerState, len(c.followers))
	for i := range c.followers {
		f := &c.followers[i]
		out[i] = FollowerState{f.id, f.inSync, f.start, f.end, now - f.caughtUpAt}
	}
	return out
}
