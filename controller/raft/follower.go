package raft

import (
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// updatePeriods is the number of fetch timeouts between two checks of the voter set. If the voter set
// has outdated information about this node, the node sends UpdateRaftVoter or AddRaftVoter to the
// leader.
const updatePeriods = 3

// follower fetches from the leader.
type follower struct {
	leader ids.NodeID
	at     []Endpoint
	// fetched is set when the leader has answered a fetch. This node then refuses pre-votes until it loses
	// the leader.
	fetched        bool
	suspected      bool  // the leader's port has refused a connection since the leader's last answer
	resigned       bool  // the leader has ended its epoch, so each answer that still arrives is an older one
	fetchDeadline  int64 // a voter campaigns at this time; each answer of the leader extends it
	updateDeadline int64
	updated        bool // the leader knows this voter's endpoints; used only at kraft.version 0
	download       *download
}

// download is the state of a snapshot download.
type download struct {
	id       ids.OffsetAndEpoch
	position int64
	complete bool // all parts were received, and the driver checks the file
}

func (*follower) role() Role              { return Follower }
func (s *follower) leaderID() ids.NodeID  { return s.leader }
func (s *follower) endpoints() []Endpoint { return s.at }

func (s *follower) grants(_ *Core, r VoteRequest, upToDate bool) bool {
	return r.PreVote && upToDate && !s.fetched
}

func (s *follower) poll(c *Core, now int64) int64 {
	if c.stopping {
		return never
	}
	voter, campaigns := c.IsVoter(), c.mayCampaign()
	if campaigns && now >= s.fetchDeadline {
		invariant.CountState(!s.suspected, "raft: a follower's fetch timeout ends")
		c.becomeProspective("fetch timeout", now)
		return now
	}
	next := s.pollMembership(c, voter, now)
	next = min(next, s.pollFetch(c, now), c.searchLeader(now))
	if campaigns {
		next = min(next, s.fetchDeadline)
	}
	if s.updateDeadline > now { // otherwise the request waits for the answer to a fetch
		next = min(next, s.updateDeadline)
	}
	return next
}

// pollMembership checks whether the voter set has the right information about this node. If not, it
// sends the leader a request to correct the voter set.
func (s *follower) pollMembership(c *Core, voter bool, now int64) int64 {
	if now < s.updateDeadline {
		return never
	}
	body := s.membershipRequest(c, voter)
	if body == nil {
		s.updateDeadline = now + c.cfg.FetchTimeout*updatePeriods
		return never
	}
	sent, next := c.trySend(s.target(), body, now)
	if sent {
		s.updateDeadline = now + c.cfg.FetchTimeout*updatePeriods
	}
	return next
}

func (s *follower) membershipRequest(c *Core, voter bool) Body {
	set, kraft := c.Voters()
	known, ok := set.Get(c.cfg.Self.ID)
	switch {
	case voter && kraft == 0 && !s.updated, voter && kraft > 0 && !sameVoter(known, c.selfAsVoter()):
		return UpdateVoterRequest{Epoch: c.hard.Epoch, Voter: c.selfAsVoter()}
	case voter || !c.cfg.AutoJoin || !c.cfg.CanBeVoter || kraft == 0:
		return nil
	case ok: // the voter set contains this node with the directory id of an earlier disk
		invariant.CountState(true, "raft: a node asks that its lost disk be removed")
		return RemoveVoterRequest{Voter: known.Key}
	}
	invariant.CountState(true, "raft: a node asks to join")
	return AddVoterRequest{Voter: c.cfg.Self, Endpoints: c.cfg.Endpoints, Timeout: c.cfg.RequestTimeout}
}

func (s *follower) target() Target { return Target{s.leader, s.at} }

// pollFetch ensures that there is always one outstanding fetch. It sends the fetch to the leader. If
// the leader does not answer, it sends the fetch to a bootstrap node, which may know another leader.
func (s *follower) pollFetch(c *Core, now int64) int64 {
	p := c.peer(s.leader)
	switch {
	case c.timedOut(p, now):
		p.reset()
		return c.fetchFromBootstrap(now)
	case now < p.backoffUntil:
		return min(c.fetchFromBootstrap(now), p.backoffUntil)
	case s.download != nil && s.download.complete:
		return never
	}
	if busy := c.outstandingUntil(now); busy > now {
		return busy
	}
	var body Body = c.fetchRequest()
	if d := s.download; d != nil {
		body = SnapshotRequest{Replica: c.cfg.Self, Epoch: c.hard.Epoch, ID: d.id, Position: d.position, MaxBytes: c.cfg.SnapshotMaxBytes}
	}
	_, next := c.trySend(s.target(), body, now)
	return next
}

func (c *Core) fetchRequest() FetchRequest {
	if at := c.conflicts.probe; at != nil {
		return FetchRequest{Replica: ReplicaKey{ID: ids.NoNode}, Epoch: c.hard.Epoch, Last: *at, HighWatermark: c.hw, MaxBytes: 1}
	}
	return FetchRequest{
		Replica: c.cfg.Self, Epoch: c.hard.Epoch, Last: c.log.last(), HighWatermark: c.hw,
		MaxWait: c.cfg.FetchMaxWait, MaxBytes: c.cfg.FetchMaxBytes,
	}
}

// shortenFetchTimeout shortens the fetch timeout after the leader's port refused a connection. The followers
// campaign one after another, in the order of their ids, so that they do not take votes from each
// other. The delay between two followers is long enough for a pre-vote and a vote with their flushes.
// A random time is added, because followers with different voter sets could compute the same delay.
// The first follower also waits a little: the others refuse its pre-vote until they have noticed that
// the leader's port refuses.
func (s *follower) shortenFetchTimeout(c *Core, now int64) {
	s.fetched = false
	if s.suspected {
		return
	}
	s.suspected = true
	invariant.CountState(true, "raft: the leader's port refuses")
	turn := int64(0)
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID < c.cfg.Self.ID && v.Key.ID != s.leader {
			turn++
		}
	}
	wait := fetchTimeoutMin + turn*suspectTurn + c.cfg.Rand.Int64N(suspectSpread)
	if c.defeats > 0 { // this node lost a pre-vote, because other voters could still reach the leader
		wait += c.electionBackoff()
	}
	s.fetchDeadline = min(s.fetchDeadline, now+wait)
}

// The delays of shortenFetchTimeout in ms: fetchTimeoutMin before the first follower campaigns, suspectTurn
// between two followers, and suspectSpread for the random part.
const fetchTimeoutMin, suspectTurn, suspectSpread = 10, 40, 20

// leaderResigned makes this node grant pre-votes, and campaign at the deadline. Fetches have their own connection, so the
// leader's last answer may arrive after its resignation.
func (s *follower) leaderResigned(deadline int64) {
	s.resigned, s.fetched = true, false
	s.fetchDeadline = deadline
}

// leaderAnswered records an answer of the leader.
func (s *follower) leaderAnswered(c *Core, now int64) {
	if !s.resigned {
		s.fetched, s.suspected, c.defeats, c.logIsLonger = true, false, 0, false
		s.fetchDeadline = now + c.cfg.FetchTimeout
	}
	c.contact = Contact{s.leader, now}
	if s.download == nil || c.conflicts.proven { // otherwise only the complete snapshot shows its history
		c.conflicts.resolve()
		c.conflicts.unbar(s.leader)
	}
}

// stepFetchReply appends the fetched records, truncates the log, or begins to download a snapshot.
func (c *Core) stepFetchReply(from ids.NodeID, r FetchReply, now int64) (used bool) {
	if c.commonReply(r.LeaderInfo, now) {
		if r.Err != None {
			c.pauseRequests(from, now)
		}
		return false
	}
	f, ok := c.role.(*follower)
	if !ok || r.Err != None {
		return false
	}
	if f.download != nil {
		// This reply answers a fetch that was sent before the download began. Its records must not be
		// appended: the follower would acknowledge them, and then replace its log by a snapshot that does not
		// contain them.
		c.note("a fetch is answered while snapshot %v is downloaded: ignored", f.download.id)
		f.leaderAnswered(c, now)
		return from == f.leader // a bootstrap address is asked while requests to the leader are paused
	}
	switch {
	case r.Diverging != nil:
		if !c.truncate(*r.Diverging) {
			return false
		}
	case r.Snapshot != nil:
		if r.Snapshot.Offset <= max(c.hw, 0) || r.Snapshot.Epoch < 0 {
			c.note("the leader offers snapshot %v, committed is %d: ignored", *r.Snapshot, c.hw)
			return false
		}
		f.download = &download{id: *r.Snapshot}
	default:
		if !c.appendFetched(r.Entries) {
			return false
		}
		if hw := min(r.HighWatermark, c.log.End); hw > c.hw {
			c.setHW(hw)
		}
	}
	f.leaderAnswered(c, now)
	return true
}

// truncate removes the records that diverge from the leader's log. It returns false if the request is
// invalid.
func (c *Core) truncate(leader ids.OffsetAndEpoch) bool {
	if leader.Epoch < 0 || leader.Offset < 0 {
		return false
	}
	at := c.log.truncationPoint(leader)
	if at < c.Committed().End || at < c.log.Start {
		// The leader asks to remove committed records, so it must have lost these records itself. If the
		// followers truncated their logs, the records would be lost on all nodes.
		c.note("the leader asks to truncate to %d, below the high watermark %d: refused", at, c.Committed().End)
		return false
	}
	if at < c.log.End {
		c.log.truncateTo(at)
		c.out.ops = append(c.out.ops, LogOp{Truncate: &at})
		invariant.CountState(true, "raft: a follower truncates")
		c.note("truncated to %d, where the leader's epoch %d ends at %d", at, leader.Epoch, leader.Offset)
	}
	return true
}

// appendFetched appends batches that continue the log. If a batch does not continue the log, it stops
// and returns false.
func (c *Core) appendFetched(entries []Entry) bool {
	for _, e := range entries {
		if e.Base != c.log.End || e.Last < e.Base || e.Epoch < c.log.lastEpoch() || e.Epoch > c.hard.Epoch {
			c.note("the leader sent batch %d-%d of epoch %d for %v: ignored", e.Base, e.Last, e.Epoch, &c.log)
			return false
		}
		c.appendEntry(e)
	}
	return true
}

// stepSnapshotReply handles a part of the snapshot that is being downloaded.
func (c *Core) stepSnapshotReply(r SnapshotReply, now int64) (used bool) {
	if c.commonReply(r.LeaderInfo, now) {
		return false
	}
	f, ok := c.role.(*follower)
	if !ok || f.download == nil {
		return false
	}
	d := f.download
	if r.Err != None {
		c.note("snapshot %v cannot be fetched (error %d)", d.id, r.Err)
		invariant.CountState(true, "raft: a snapshot is gone while it is downloaded")
		f.download = nil // the next fetch decides how to continue
		f.leaderAnswered(c, now)
		return r.Err == SnapshotNotFound
	}
	end := d.position + int64(len(r.Data))
	if r.ID != d.id || r.Position != d.position || end > r.Size || len(r.Data) == 0 {
		c.note("a piece of snapshot %v at %d arrived, wanted was %v at %d", r.ID, r.Position, d.id, d.position)
		f.download = nil
		return false
	}
	c.out.chunk = &SnapshotChunk{ID: d.id, Position: d.position, Data: r.Data, Last: end == r.Size}
	d.position, d.complete = end, end == r.Size
	f.leaderAnswered(c, now)
	return true
}

// SnapshotInstalled informs the core that the driver has replaced the log by a downloaded snapshot. If
// s is nil, the file was damaged and the log was not replaced.
func (c *Core) SnapshotInstalled(s *SnapshotState, now int64) {
	if f, ok := c.role.(*follower); ok {
		f.download = nil
	}
	if s != nil {
		_, leads := c.role.(*leader)
		invariant.Check(!leads, "node %v: a leader loads a snapshot", c.cfg.Self)
		invariant.Check(s.ID.Offset > c.hw, "node %v: snapshot %v below the high watermark %d", c.cfg.Self, s.ID, c.hw)
		c.log.install(*s)
		c.conflicts.probe = nil
		invariant.CountState(true, "raft: a follower installs a snapshot")
		c.stable = c.log.End
		c.setHW(s.ID.Offset)
	}
	c.poll(now)
}

// stepVoterReply handles the answer to a request of pollMembership.
func (c *Core) stepVoterReply(r VoterReply, now int64) {
	if r.Epoch > 0 && c.commonReply(r.LeaderInfo, now) {
		return
	}
	if f, ok := c.role.(*follower); ok && (r.Err == None || r.Err == UnsupportedVersion) {
		f.updated = true
	}
}

func sameVoter(a, b Voter) bool {
	x, _ := NewVoterSet(a)
	y, _ := NewVoterSet(b)
	return x.Equal(y)
}

// selfAsVoter returns the correct entry for this node in the voter set.
func (c *Core) selfAsVoter() Voter {
	return Voter{Key: c.cfg.Self, Endpoints: c.cfg.Endpoints, MinKRaft: c.cfg.MinKRaft, MaxKRaft: c.cfg.MaxKRaft}
}
