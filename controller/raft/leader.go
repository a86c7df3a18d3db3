package raft

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// leader appends records, answers fetches and moves the high watermark.
type leader struct {
	self       ids.NodeID
	at         []Endpoint
	epochStart ids.Offset // offset of this epoch's LeaderChange record
	granting   []ids.NodeID
	replicas   map[ReplicaKey]*progress // voters and observers; the comment of replica() explains the keys

	// checkDeadline is the time at which the leader resigns if too few voters fetch (check-quorum).
	// fetchedVoters has the voters that have fetched since checkDeadline was last extended. As soon as
	// they are a majority, checkDeadline is extended again.
	checkDeadline int64
	fetchedVoters map[ids.NodeID]bool

	waitingFetches []parkedFetch // fetches that wait for new records, in order of arrival
	logGrew        bool          // the log has grown since pollFetches last checked the waiting fetches

	adding   *pendingAdd
	removing *pendingRemove
	// reportedVoters is the voter set with the changes that the voters sent in UpdateRaftVoter. While
	// kraft.version is 0, reportedVoters is kept only in memory. When kraft.version is upgraded,
	// reportedVoters is written as the first VotersRecord.
	reportedVoters VoterSet
	upgrading      bool

	resign string // the reason why the leader must resign at the next poll; empty if it need not resign
}

// progress holds what the leader knows about another replica.
type progress struct {
	key ReplicaKey
	// end is the offset after the last record in the replica's log, or NoOffset before the replica's first
	// valid fetch in this epoch. A voter has all records before this offset on disk.
	end          ids.Offset
	lastFetch    int64      // -1 = never
	lastCaughtUp int64      // -1 = never
	leaderEnd    ids.Offset // end of the leader's log at the time lastFetch
	// acked reports whether the replica knows that this node is the leader.
	acked     bool
	lastBegin int64 // when BeginQuorumEpoch was last sent
	// directory is the directory id in the replica's latest fetch. It is stored separately, because the
	// key of a static voter has no directory id.
	directory ids.DirectoryID
}

type parkedFetch struct {
	call     uint64
	req      FetchRequest
	deadline int64
}

// observerTimeout is the time in ms after which an observer that does not fetch is removed.
const observerTimeout = 300_000

func newLeader(c *Core, granting []ids.NodeID, now int64) *leader {
	return &leader{
		self: c.cfg.Self.ID, at: c.cfg.Endpoints, epochStart: c.log.End, granting: slices.Sorted(slices.Values(granting)),
		replicas: map[ReplicaKey]*progress{}, checkDeadline: now + c.checkQuorumTimeout(), fetchedVoters: map[ids.NodeID]bool{},
		reportedVoters: c.log.lastVoters().With(c.selfAsVoter()),
	}
}

func (c *Core) checkQuorumTimeout() int64 { return c.cfg.FetchTimeout * 3 / 2 }

func (*leader) role() Role              { return Leader }
func (l *leader) leaderID() ids.NodeID  { return l.self }
func (l *leader) endpoints() []Endpoint { return l.at }

func (l *leader) grants(*Core, VoteRequest, bool) bool { return false }

// openEpoch appends the first batch of the epoch. When this batch is committed, all earlier records
// are committed too. The batch also contains the voter set if the log does not have a voter set yet,
// or if the voter set in the log has outdated endpoints of this node.
func (l *leader) openEpoch(c *Core) {
	set, kraft := c.Voters()
	var voters []ids.NodeID
	for _, v := range set.Voters() {
		voters = append(voters, v.Key.ID)
	}
	ctl := &Control{LeaderChange: &LeaderChange{Leader: l.self, Voters: voters, Granting: l.granting}}
	if n := len(c.log.Voters); kraft > 0 && n > 0 {
		known, in := set.Get(l.self)
		if in && (c.log.Voters[n-1].Offset == ids.NoOffset || !sameVoter(known, c.selfAsVoter())) {
			updated := set.With(c.selfAsVoter())
			ctl.KRaftVersion, ctl.Voters = &kraft, &updated
		}
	}
	l.appendControl(c, ctl)
}

func (l *leader) appendControl(c *Core, ctl *Control) (last ids.Offset) {
	ctl.place(c.log.End)
	last = c.log.End + ids.Offset(ctl.Count()) - 1
	c.appendEntry(Entry{Base: c.log.End, Last: last, Epoch: c.hard.Epoch, Control: ctl})
	return last
}

func (l *leader) poll(c *Core, now int64) int64 {
	set := c.log.lastVoters()
	check := set.Len() > 1 || !set.Contains(c.cfg.Self)
	switch {
	case l.resign != "":
		c.becomeResigned(l.successors(c), l.resign, now)
		return now
	case check && now >= l.checkDeadline:
		invariant.CountState(true, "raft: check-quorum ends a leadership")
		c.becomeResigned(l.successors(c), "no majority of the voters fetched in time", now)
		return now
	}
	next := never
	if check {
		next = l.checkDeadline
	}
	next = min(next, l.expireChanges(c, now))
	next = min(next, l.pollFetches(c, now))
	return min(next, l.announce(c, now))
}

// announce sends BeginQuorumEpoch to voters that do not fetch: immediately after the election, and
// then twice per fetch timeout.
func (l *leader) announce(c *Core, now int64) int64 {
	next, period := never, c.cfg.FetchTimeout/2
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID == l.self {
			continue
		}
		p := l.replica(c, v.Key)
		due := p.lastFetch + period
		if p.acked {
			due = max(due, p.lastBegin+period)
		} else if p.lastFetch < 0 {
			due = now
		}
		if now < due {
			next = min(next, due)
			continue
		}
		sent, at := c.trySend(Target{v.Key.ID, v.Endpoints}, BeginEpochRequest{
			Leader: l.self, Epoch: c.hard.Epoch, Endpoints: l.at, Voter: v.Key,
		}, now)
		if sent {
			p.lastBegin = now
		}
		next = min(next, at)
	}
	return next
}

func (c *Core) acknowledged(from ids.NodeID) {
	if l, ok := c.role.(*leader); ok {
		if v, ok := c.log.lastVoters().Get(from); ok {
			l.replica(c, v.Key).acked = true
		}
	}
}

// replica returns the progress of a replica and creates it if needed. If the voter set has no
// directory id for a voter, the voter's key in l.replicas has no directory id either.
func (l *leader) replica(c *Core, key ReplicaKey) *progress {
	if v, ok := c.log.lastVoters().Get(key.ID); ok && v.Key.Directory.IsZero() {
		key = v.Key
	}
	p := l.replicas[key]
	if p == nil {
		l.dropIdleObservers(c)
		p = &progress{key: key, end: ids.NoOffset, lastFetch: -1, lastCaughtUp: -1}
		l.replicas[key] = p
	}
	return p
}

// addDirectoryIDs is called when the first VotersRecord is written. It adds the directory ids in this record to
// the keys of static voters. It keeps a voter's progress only if the voter's latest fetch had the same
// directory id as the record.
func (l *leader) addDirectoryIDs(set VoterSet) {
	for _, v := range set.Voters() {
		nameless := ReplicaKey{ID: v.Key.ID}
		p := l.replicas[nameless]
		if p == nil || v.Key == nameless {
			continue
		}
		delete(l.replicas, nameless)
		if p.directory == v.Key.Directory {
			p.key = v.Key
			l.replicas[v.Key] = p
		}
	}
}

// dropIdleObservers removes observers that have stopped fetching, so that they do not accumulate.
func (l *leader) dropIdleObservers(c *Core) {
	if len(l.replicas) < 64 {
		return
	}
	latest := int64(0)
	for _, p := range l.replicas {
		latest = max(latest, p.lastFetch)
	}
	for key, p := range l.replicas {
		if !c.log.lastVoters().Contains(key) && latest-p.lastFetch >= observerTimeout {
			delete(l.replicas, key)
		}
	}
}

// afterFlush is called after a flush of the leader's own log. It updates the high watermark.
func (l *leader) afterFlush(c *Core, now int64) { l.updateHW(c, now) }

// updateHW moves the high watermark to the offset that a majority of the voters has reached.
func (l *leader) updateHW(c *Core, now int64) {
	var ends []ids.Offset
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID == l.self && c.IsVoter() {
			ends = append(ends, c.stable)
		} else {
			ends = append(ends, l.replica(c, v.Key).end)
		}
	}
	if len(ends) == 0 {
		return
	}
	slices.Sort(ends)
	hw := ends[(len(ends)-1)/2]
	// Even if a majority has a record of an earlier epoch, a later leader can still overwrite it. The
	// record is safe only when a majority also has a record of the current epoch (Raft paper, figure 8).
	if hw <= l.epochStart || hw <= c.hw {
		return
	}
	c.setHW(hw)
	l.changesCommitted(c, now)
	l.answerAll(c, now)
}

// committedOwnEpoch reports whether a record of this epoch is committed. Before that, the leader does
// not know which voter set is the latest committed one.
func (l *leader) committedOwnEpoch(c *Core) bool { return c.hw > l.epochStart }

// countFetch is called for each fetch, and counts the voters that fetch (check-quorum).
func (l *leader) countFetch(c *Core, key ReplicaKey, now int64) {
	set := c.log.lastVoters()
	if key.ID == l.self || !set.Contains(key) {
		return
	}
	if now >= l.checkDeadline { // the process was paused, so earlier fetches no longer count
		clear(l.fetchedVoters)
	}
	l.fetchedVoters[key.ID] = true
	need := set.Majority()
	if set.Contains(c.cfg.Self) {
		need--
	}
	if len(l.fetchedVoters) >= need {
		clear(l.fetchedVoters)
		l.checkDeadline = now + c.checkQuorumTimeout()
	}
}

// successors lists the other voters. The voter with the longest log is the first.
func (l *leader) successors(c *Core) []ReplicaKey {
	var out []*progress
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID != l.self {
			p := *l.replica(c, v.Key)
			p.key = v.Key
			out = append(out, &p)
		}
	}
	slices.SortStableFunc(out, func(a, b *progress) int { return int(max(-1, min(1, b.end-a.end))) })
	keys := make([]ReplicaKey, len(out))
	for i, p := range out {
		keys[i] = p.key
	}
	return keys
}

// checkLeader returns an error code if this node is not the leader of the given epoch.
func (c *Core) checkLeader(epoch ids.LeaderEpoch) (*leader, Code) {
	l, ok := c.role.(*leader)
	switch {
	case epoch < c.hard.Epoch:
		return nil, FencedLeaderEpoch
	case epoch > c.hard.Epoch:
		return nil, UnknownLeaderEpoch
	case !ok:
		return nil, NotLeaderOrFollower
	case c.stopping:
		return nil, BrokerNotAvailable
	}
	return l, None
}

// stepSnapshot answers a request for a part of a snapshot. The driver adds the data to the reply.
func (c *Core) stepSnapshot(r SnapshotRequest, now int64) SnapshotReply {
	l, code := c.checkLeader(r.Epoch)
	if code != None {
		return SnapshotReply{LeaderInfo: c.info(code)}
	}
	if !slices.Contains(c.log.Snapshots, r.ID) || r.ID.Offset == 0 {
		return SnapshotReply{LeaderInfo: c.info(SnapshotNotFound)}
	}
	if r.Position < 0 {
		return SnapshotReply{LeaderInfo: c.info(PositionOutOfRange)}
	}
	l.countFetch(c, r.Replica, now)
	return SnapshotReply{LeaderInfo: c.info(None), ID: r.ID, Position: r.Position, MaxBytes: r.MaxBytes}
}

// answerWaiting answers all waiting requests when this node is no longer the leader.
func (l *leader) answerWaiting(c *Core) {
	gone := LeaderInfo{Err: NotLeaderOrFollower, Leader: ids.NoNode, Epoch: c.hard.Epoch}
	invariant.CountState(len(l.waitingFetches) > 0, "raft: a leader steps down while followers wait")
	for _, f := range l.waitingFetches {
		c.reply(f.call, FetchReply{LeaderInfo: gone, HighWatermark: ids.NoOffset})
	}
	l.waitingFetches = nil
	if l.adding != nil {
		l.endAdd(c, NotLeaderOrFollower, "the leader changed")
	}
	if l.removing != nil {
		l.endRemove(c, NotLeaderOrFollower, "the leader changed")
	}
}

// ReplicaStatus is one replica in the response to DescribeQuorum. LastFetch and LastCaughtUp are times
// on the core's clock, or -1 for never.
type ReplicaStatus struct {
	Key                     ReplicaKey
	End                     ids.Offset
	LastFetch, LastCaughtUp int64
}

// Describe lists voters and observers. The result ok is false if this node is not the leader.
func (c *Core) Describe(now int64) (voters, observers []ReplicaStatus, ok bool) {
	l, ok := c.role.(*leader)
	if !ok {
		return nil, nil, false
	}
	set := c.log.lastVoters()
	for _, v := range set.Voters() {
		if v.Key.ID == l.self && c.IsVoter() {
			voters = append(voters, ReplicaStatus{v.Key, c.log.End, now, now})
			continue
		}
		p := l.replica(c, v.Key)
		voters = append(voters, ReplicaStatus{v.Key, p.end, p.lastFetch, p.lastCaughtUp})
	}
	for key, p := range l.replicas {
		if set.Contains(key) || key.ID == l.self {
			continue
		}
		if now-p.lastFetch >= observerTimeout {
			delete(l.replicas, key)
			continue
		}
		observers = append(observers, ReplicaStatus{key, p.end, p.lastFetch, p.lastCaughtUp})
	}
	slices.SortFunc(observers, func(a, b ReplicaStatus) int { return compareKeys(a.Key, b.Key) })
	return voters, observers, true
}

func compareKeys(a, b ReplicaKey) int {
	if a.ID != b.ID {
		return int(a.ID) - int(b.ID)
	}
	return slices.Compare(a.Directory[:], b.Directory[:])
}

// pollFetches answers a waiting fetch if there are new records for it, or if its maximum wait time has
// ended.
func (l *leader) pollFetches(c *Core, now int64) int64 {
	next := never
	if !l.logGrew && (len(l.waitingFetches) == 0 || now < l.firstDeadline()) {
		if len(l.waitingFetches) > 0 {
			next = l.firstDeadline()
		}
		return next
	}
	l.logGrew = false
	waiting := l.waitingFetches[:0]
	for _, f := range l.waitingFetches {
		if f.req.Last.Offset < c.log.End || now >= f.deadline {
			c.out.now = append(c.out.now, Message{Call: f.call, Body: l.fetchReply(c, f.req)})
			continue
		}
		next = min(next, f.deadline)
		waiting = append(waiting, f)
	}
	l.waitingFetches = waiting
	return next
}

func (l *leader) firstDeadline() int64 {
	next := never
	for _, f := range l.waitingFetches {
		next = min(next, f.deadline)
	}
	return next
}

// answerAll answers all waiting fetches, to send the new high watermark.
func (l *leader) answerAll(c *Core, now int64) {
	for _, f := range l.waitingFetches {
		c.out.now = append(c.out.now, Message{Call: f.call, Body: l.fetchReply(c, f.req)})
	}
	l.waitingFetches = nil
}

// stepFetch handles the fetch of a follower, an observer or a consumer.
func (c *Core) stepFetch(call uint64, r FetchRequest, now int64) {
	empty := func(code Code) {
		c.reply(call, FetchReply{LeaderInfo: c.info(code), HighWatermark: ids.NoOffset, LogStart: c.log.Start})
	}
	if r.MaxWait < 0 || r.Last.Offset < 0 || r.Last.Epoch < 0 || r.Last.Epoch > r.Epoch {
		empty(InvalidRequest)
		return
	}
	l, code := c.checkLeader(r.Epoch)
	if code == None && r.Replica.ID == l.self {
		code = InvalidRequest
	}
	if code != None {
		empty(code)
		return
	}
	v := c.log.validate(r.Last)
	if v.diverging == nil && v.snapshot == nil {
		l.advance(c, r, now)
	}
	if v.diverging != nil || v.snapshot != nil || r.Last.Offset < c.log.End || r.MaxWait == 0 || c.hw > r.HighWatermark {
		c.out.now = append(c.out.now, Message{Call: call, Body: l.fetchReply(c, r)})
		return
	}
	l.waitingFetches = append(l.waitingFetches, parkedFetch{call, r, now + r.MaxWait})
}

// advance stores what a fetch shows about the progress of a replica. It ignores consumers of the
// metadata log, which have a negative replica id.
func (l *leader) advance(c *Core, r FetchRequest, now int64) {
	if r.Replica.ID < 0 {
		return
	}
	p := l.replica(c, r.Replica)
	if r.Last.Offset >= c.log.End {
		p.lastCaughtUp = now
	} else if p.leaderEnd > 0 && r.Last.Offset >= p.leaderEnd {
		p.lastCaughtUp = max(p.lastCaughtUp, p.lastFetch)
	}
	p.leaderEnd, p.lastFetch, p.acked = c.log.End, now, true
	p.end, p.directory = r.Last.Offset, r.Replica.Directory
	invariant.Check(p.end <= c.log.End, "replica %v is at %d, beyond the leader's end %d", p.key, p.end, c.log.End)
	l.countFetch(c, r.Replica, now)
	l.updateHW(c, now)
}

func (l *leader) fetchReply(c *Core, r FetchRequest) FetchReply {
	out := FetchReply{LeaderInfo: c.info(None), HighWatermark: c.hw, LogStart: c.log.Start}
	v := c.log.validate(r.Last)
	out.Diverging, out.Snapshot = v.diverging, v.snapshot
	if v.diverging == nil && v.snapshot == nil && r.Last.Offset < c.log.End {
		out.Read, out.ReadFrom, out.MaxBytes = true, r.Last.Offset, r.MaxBytes
	}
	return out
}
