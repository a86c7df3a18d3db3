package quorum

import (
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// checker checks the invariants after every event. It only uses the nodes' state and messages. When a
// node crashes, the checker keeps what it has recorded about this node.
type checker struct {
	w *world
	// leaders contains the leader of each epoch: the node and its process.
	leaders map[ids.LeaderEpoch]leadership
	// votes contains the votes that voters have granted in messages.
	votes map[ballot]raft.ReplicaKey
	// told contains the highest epoch that each replica has sent in a message before the current event.
	// The field `telling` contains the highest epochs of the current event. The messages of one event may
	// be sent in any order, so their epochs are not compared with each other.
	told, telling map[raft.ReplicaKey]ids.LeaderEpoch
	// durable contains one offset for each replica. Before the current event, the replica's log was
	// committed and on disk up to this offset.
	durable map[raft.ReplicaKey]ids.Offset
	// promised contains the log end offset in the latest fetch request of each replica. With this request
	// the replica acknowledges all earlier records. The entry is deleted when a response of the leader
	// allows the replica to truncate its log.
	promised map[raft.ReplicaKey]ids.Offset
	// topEpoch is the highest epoch of any node.
	topEpoch ids.LeaderEpoch
	// batches contains all batches that any log ever had. By the log matching property, offset and epoch
	// identify a batch and all batches before it.
	batches map[ids.OffsetAndEpoch]raftio.BatchRef
	before  map[ids.OffsetAndEpoch]ids.LeaderEpoch // the epoch of the preceding batch
	// committed are the committed batches by base offset.
	committed    map[ids.Offset]raftio.BatchRef
	committedEnd ids.Offset
	commitEpoch  ids.LeaderEpoch       // the highest epoch in which a leader committed a record
	values       map[ids.Offset]string // applied records
	valueOrder   []ids.Offset
	seen         map[ids.NodeID]*nodeState
	dirty        []*node
	healedEnd    ids.Offset
}

type leadership struct {
	id   ids.NodeID
	life int
}

type ballot struct {
	voter raft.ReplicaKey
	epoch ids.LeaderEpoch
}

// nodeState is the last seen state of a node.
type nodeState struct {
	role    raft.Role
	epoch   ids.LeaderEpoch
	hw      ids.Offset
	end     ids.OffsetAndEpoch
	log     []raftio.BatchRef // the batches from the log start on
	since   int64             // when the node was elected, in its local time
	fetched map[ids.NodeID]int64
	set     raft.VoterSet // the latest voter set
	setAt   int64         // when the voter set last changed, in local time
}

func newChecker(w *world) *checker {
	return &checker{
		w: w, leaders: map[ids.LeaderEpoch]leadership{}, votes: map[ballot]raft.ReplicaKey{}, told: map[raft.ReplicaKey]ids.LeaderEpoch{}, telling: map[raft.ReplicaKey]ids.LeaderEpoch{},
		durable: map[raft.ReplicaKey]ids.Offset{}, promised: map[raft.ReplicaKey]ids.Offset{}, batches: map[ids.OffsetAndEpoch]raftio.BatchRef{}, before: map[ids.OffsetAndEpoch]ids.LeaderEpoch{},
		committed: map[ids.Offset]raftio.BatchRef{}, values: map[ids.Offset]string{}, seen: map[ids.NodeID]*nodeState{},
	}
}

func (j *checker) booted(n *node) {
	j.seen[n.id] = &nodeState{role: raft.Unattached, epoch: -1, hw: ids.NoOffset, fetched: map[ids.NodeID]int64{}}
	if e := n.rep.Core().HardState().Epoch; e < j.told[n.key()] {
		fail("epoch forgotten: node %d told of epoch %d and starts in %d", n.id, j.told[n.key()], e)
	}
	if end, had := n.rep.Core().End().Offset, max(j.durable[n.key()], j.promised[n.key()]); end < had {
		fail("records forgotten: node %d had all below %d on disk, and starts with %d", n.id, had, end)
	}
}

func (j *checker) stopped(n *node) { delete(j.seen, n.id) }

// sent is called for each message that a replica sends. It checks that the replica's epoch does not
// fall, and that the replica votes only once per epoch. It also stores the offset that a fetch request
// acknowledges.
func (j *checker) sent(n *node, m *raft.Message) {
	key := n.key()
	if epoch, ok := epochOf(m.Body); ok {
		if epoch < j.told[key] {
			fail("epoch falls: node %d sends %T of epoch %d after %d", n.id, m.Body, epoch, j.told[key])
		}
		j.telling[key] = max(j.telling[key], epoch)
	}
	switch b := m.Body.(type) {
	case raft.VoteRequest:
		if !b.PreVote {
			j.vote(key, b.Epoch, b.Candidate)
		}
	case raft.FetchRequest:
		if b.Replica.ID >= 0 { // a probe acknowledges nothing
			j.promised[key] = b.Last.Offset
		}
	case raft.VoteReply:
		if b.Granted {
			j.granted(n, m.Call, b.Epoch)
		}
	}
}

func epochOf(b raft.Body) (ids.LeaderEpoch, bool) {
	switch b := b.(type) {
	case raft.VoteRequest:
		return b.Epoch, true
	case raft.FetchRequest:
		return b.Epoch, true
	case raft.BeginEpochRequest:
		return b.Epoch, true
	case raft.VoteReply:
		return b.Epoch, true
	case raft.BeginEpochReply:
		return b.Epoch, true
	case raft.FetchReply:
		return b.Epoch, true
	}
	return 0, false
}

// answered is called for each response that a node receives. If the response allows the node to
// truncate its log, the node's earlier acknowledgement is deleted.
func (j *checker) answered(n *node, b raft.Body) {
	switch r := b.(type) {
	case raft.FetchReply:
		if r.Diverging != nil {
			delete(j.promised, n.key())
		}
	case raft.SnapshotReply:
		delete(j.promised, n.key())
	}
}

// heard is called for each request that a node receives. It stores vote requests, so that the
// responses can be checked, and the time of each replica's latest fetch.
func (j *checker) heard(n *node, b raft.Body) {
	switch r := b.(type) {
	case raft.VoteRequest:
		n.w.ballots[n.w.calls] = r
	case raft.FetchRequest:
		if s := j.seen[n.id]; s != nil {
			s.fetched[r.Replica.ID] = n.local()
		}
	case raft.SnapshotRequest:
		if s := j.seen[n.id]; s != nil {
			s.fetched[r.Replica.ID] = n.local()
		}
	}
}

func (j *checker) granted(n *node, call uint64, epoch ids.LeaderEpoch) {
	r := n.w.ballots[call]
	delete(n.w.ballots, call)
	if !r.Voter.Directory.IsZero() && r.Voter.Directory != n.dir {
		fail("node %v votes as %v, whose disk is gone", n.key(), r.Voter)
	}
	if r.PreVote {
		return
	}
	j.vote(n.key(), epoch, r.Candidate)
}

func (j *checker) vote(voter raft.ReplicaKey, epoch ids.LeaderEpoch, candidate raft.ReplicaKey) {
	b := ballot{voter, epoch}
	if was, ok := j.votes[b]; ok && was != candidate {
		fail("two votes: node %v voted for %v and for %v in epoch %d", voter, was, candidate, epoch)
	}
	j.votes[b] = candidate
}

// changed writes the result of a voter set change to the trace.
func (j *checker) changed(b raft.Body) {
	if r, ok := b.(raft.VoterReply); ok {
		j.w.tell("voter change: error %d %s", r.Err, r.Text)
	}
}

// moved is called for each node that has processed an event. The function `check` then checks this
// node.
func (j *checker) moved(n *node) { j.dirty = append(j.dirty, n) }

// check runs after every event.
func (j *checker) check() {
	for k, e := range j.telling {
		j.told[k] = max(j.told[k], e)
	}
	clear(j.telling)
	for _, n := range j.dirty {
		if n.up() {
			j.node(n)
		}
	}
	j.dirty = j.dirty[:0]
}

func (j *checker) node(n *node) {
	c, s := n.rep.Core(), j.seen[n.id]
	epoch, role := c.HardState().Epoch, c.Role()
	if epoch < s.epoch {
		fail("epoch falls: node %d from %d to %d", n.id, s.epoch, epoch)
	}
	j.newEpoch(n, s.role, epoch, role)
	if role != s.role || epoch != s.epoch {
		j.w.tell("n%d %v %d end %v hw %d", n.id, role, epoch, c.End(), c.HighWatermark())
	}
	if s.end != c.End() || len(s.log) == 0 {
		if !j.log(n, s) {
			return
		}
	}
	if role == raft.Leader && (s.role != raft.Leader || s.epoch != epoch) {
		j.elected(n, epoch, s)
		s.since = n.local()
	}
	s.role, s.epoch, s.end = role, epoch, c.End()
	if hw := c.HighWatermark(); hw != s.hw {
		if hw < s.hw {
			fail("high watermark falls: node %d from %d to %d", n.id, s.hw, hw)
		}
		j.commit(n, s, hw)
		s.hw = hw
	}
	j.durable[n.key()] = max(j.durable[n.key()], c.Durable())
	if start := c.Start(); start > 0 && (len(c.Snapshots()) == 0 || c.Snapshots()[0].Offset != start) {
		fail("node %d: the log starts at %d without a snapshot there: %v", n.id, start, c.Snapshots())
	}
	if role == raft.Leader {
		j.leader(n, s)
	}
}

// newEpoch checks which node has raised the epoch. Only a candidate may do so, or a leader that has
// resigned. A pre-vote must not raise the epoch.
func (j *checker) newEpoch(n *node, was raft.Role, epoch ids.LeaderEpoch, role raft.Role) {
	if epoch <= j.topEpoch {
		return
	}
	if was != raft.Resigned && (role == raft.Prospective || role == raft.Follower) {
		fail("pre-vote raises epochs: node %d is %v in epoch %d, which nobody campaigned for", n.id, role, epoch)
	}
	j.topEpoch = epoch
}

func (j *checker) elected(n *node, epoch ids.LeaderEpoch, s *nodeState) {
	l := leadership{n.id, n.life}
	if was, ok := j.leaders[epoch]; ok && was != l {
		fail("two leaders in epoch %d: node %d in its life %d, and node %d in its life %d", epoch, was.id, was.life, l.id, l.life)
	}
	j.leaders[epoch] = l
	for _, o := range j.w.nodes {
		invariant.CountState(o != n && o.up() && o.rep.Core().Role() == raft.Leader, "sim: two nodes take themselves for the leader, of different epochs")
	}
	if epoch < j.commitEpoch {
		return // delayed votes have elected a leader of an old epoch, which cannot commit anything
	}
	if n.rep.Core().End().Offset < j.committedEnd {
		fail("leader completeness: node %d leads epoch %d with its log ending at %d, committed is %d", n.id, epoch, n.rep.Core().End().Offset, j.committedEnd)
	}
	for _, b := range s.log {
		if was, ok := j.committed[b.Base]; ok && was != b {
			fail("leader completeness: node %d leads epoch %d with %v where %v is committed", n.id, epoch, b, was)
		}
	}
}

// log compares the new part of a node's log with all other logs. It returns false if the node's
// process has ended because it found a corrupted batch.
func (j *checker) log(n *node, s *nodeState) bool {
	c := n.rep.Core()
	keep := 0
	for keep < len(s.log) && s.log[keep].Last < c.End().Offset && c.EpochAt(s.log[keep].Last+1) == s.log[keep].Epoch {
		keep++
	}
	s.log = s.log[:keep]
	from := c.Start()
	if keep > 0 {
		from = max(from, s.log[keep-1].Last+1)
	}
	fresh, err := n.rep.Batches(from)
	if err != nil {
		if n.endsByDiskFault(err) {
			return false
		}
		fail("node %d: %v", n.id, err)
	}
	for _, b := range fresh {
		j.match(n, s, b)
		s.log = append(s.log, b)
	}
	return true
}

func (j *checker) match(n *node, s *nodeState, b raftio.BatchRef) {
	at := ids.OffsetAndEpoch{Offset: b.Base, Epoch: b.Epoch}
	if was, ok := j.batches[at]; ok && was != b {
		fail("log matching: node %d has %+v, another %+v", n.id, b, was)
	}
	j.batches[at] = b
	if len(s.log) == 0 {
		return
	}
	prev := s.log[len(s.log)-1]
	if prev.Last+1 != b.Base || prev.Epoch > b.Epoch {
		fail("node %d: batch %+v behind %+v", n.id, b, prev)
	}
	if was, ok := j.before[at]; ok && was != prev.Epoch {
		fail("log matching: node %d has epoch %d in front of %+v, another epoch %d", n.id, prev.Epoch, b, was)
	}
	j.before[at] = prev.Epoch
}

// commit checks that committed batches are the same on all nodes and never change.
func (j *checker) commit(n *node, s *nodeState, hw ids.Offset) {
	for i := len(s.log) - 1; i >= 0; i-- {
		b := s.log[i]
		if b.Last >= hw {
			continue
		}
		was, ok := j.committed[b.Base]
		if ok && was != b {
			fail("committed twice: node %d takes %+v for committed, %+v was", n.id, b, was)
		}
		if ok && b.Last < s.hw {
			break
		}
		j.committed[b.Base] = b
		j.committedEnd = max(j.committedEnd, b.Last+1)
	}
	if s.role == raft.Leader {
		j.commitEpoch = max(j.commitEpoch, s.epoch)
		j.majority(n, s.set, hw)
	}
}

// majority checks that a majority of the voters has the records that a leader commits. After a pause,
// a leader may commit records and append a new voter set in the same event. Therefore a majority of
// the previous voter set is accepted too.
func (j *checker) majority(n *node, was raft.VoterSet, hw ids.Offset) {
	set, _ := n.rep.Core().Voters()
	have, enough := j.held(n, set, hw)
	if !enough && was.Len() > 0 && !sameMembers(set, was) {
		_, enough = j.held(n, was, hw)
	}
	if !enough {
		fail("node %d commits %d, which %d of %d voters have", n.id, hw, have, set.Len())
	}
}

// held returns how many voters certainly have the leader's log up to the offset hw. A stopped voter
// may have this log too. The second result is true if these voters and the stopped voters together are
// a majority.
func (j *checker) held(n *node, set raft.VoterSet, hw ids.Offset) (have int, enough bool) {
	c := n.rep.Core()
	unknown := 0
	for _, v := range set.Voters() {
		o := j.w.nodes[v.Key.ID-1]
		s := j.seen[o.id]
		switch {
		case s == nil || !v.Key.Directory.IsZero() && v.Key.Directory != o.dir:
			unknown++ // the voter is down: its next start shows which records are on its disk
		case o.rep.Core().End().Offset >= hw && o.rep.Core().EpochAt(hw) == c.EpochAt(hw):
			have++
		}
	}
	return have, have+unknown >= set.Majority()
}

// leader checks two rules: a leader must regularly hear from a majority of the voters (check-quorum),
// and at most one voter change may be uncommitted.
func (j *checker) leader(n *node, s *nodeState) {
	c := n.rep.Core()
	set, _ := c.Voters()
	window := 4 * j.w.plan.config.FetchTimeout.Milliseconds()
	if !sameMembers(set, s.set) {
		s.set, s.setAt = set, n.local()
	}
	if now := n.local(); now-max(s.since, s.setAt) > window && set.Len() > 1 {
		heard := 0
		for _, v := range set.Voters() {
			at, ok := s.fetched[v.Key.ID]
			if v.Key.ID == n.id || ok && now-at <= window {
				heard++
			}
		}
		if heard < set.Majority() {
			fail("check-quorum: node %d leads epoch %d, and %d of %d voters were heard of in the last %d ms", n.id, s.epoch, heard, set.Len(), window)
		}
	}
	pending, history := 0, c.VoterHistory()
	for i := 1; i < len(history); i++ {
		if history[i].Offset >= j.committedEnd && !sameMembers(history[i-1].Set, history[i].Set) {
			pending++
		}
	}
	if pending > 1 {
		fail("voter changes overlap: node %d has %d that are not committed", n.id, pending)
	}
}

func sameMembers(a, b raft.VoterSet) bool {
	if a.Len() != b.Len() {
		return false
	}
	for i, v := range a.Voters() {
		if b.Voters()[i].Key != v.Key {
			return false
		}
	}
	return true
}

// applied checks that all nodes apply the same records at the same offsets, in order.
func (j *checker) applied(n *node, at ids.Offset, v string) {
	if at < n.next {
		fail("node %d is told offset %d after %d", n.id, at, n.next)
	}
	was, ok := j.values[at]
	if ok && was != v {
		fail("applied: node %d is told %q at %d, another %q", n.id, v, at, was)
	}
	if !ok {
		j.values[at] = v
		j.valueOrder = append(j.valueOrder, at)
	}
}

// loaded checks that a snapshot has exactly the records before its position.
func (j *checker) loaded(n *node) {
	i := 0
	for _, at := range j.valueOrder {
		if at >= n.next {
			break
		}
		if i >= len(n.state) || n.state[i] != j.values[at] {
			fail("node %d loads a snapshot at %d without the record at %d", n.id, n.next, at)
		}
		i++
	}
	if i != len(n.state) {
		fail("node %d loads a snapshot at %d with %d records, %d were committed", n.id, n.next, len(n.state), i)
	}
}

// settled reports whether the quorum has recovered after the faults: a leader has committed a record
// of its epoch, and every running node knows that this record is committed.
func (j *checker) settled() bool {
	var lead *node
	for _, n := range j.w.nodes {
		if n.up() && n.rep.Core().Role() == raft.Leader && n.rep.Core().HighWatermark() > n.rep.Core().EpochStart() {
			lead = n
		}
	}
	if lead == nil {
		return false
	}
	if j.healedEnd == 0 {
		j.healedEnd = max(j.committedEnd, lead.rep.Core().EpochStart()) + 1
	}
	for _, n := range j.w.nodes {
		if n.up() && (n.rep.Core().HighWatermark() < j.healedEnd || n.rep.Applied() < j.healedEnd) {
			return false
		}
	}
	return true
}

// lost returns true if the quorum cannot recover because too many voters have lost their disks.
func (j *checker) lost() bool {
	for _, n := range j.w.nodes {
		if !n.up() {
			continue
		}
		set, _ := n.rep.Core().Voters()
		have := 0
		for _, v := range set.Voters() {
			if o := j.w.nodes[v.Key.ID-1]; v.Key.Directory.IsZero() || v.Key.Directory == o.dir {
				have++
			}
		}
		if set.Len() > 0 && have < set.Majority() {
			return true
		}
	}
	return false
}

// alive checks that the quorum has recovered after the faults. If not, the run fails, unless too many
// voters have lost their disks.
func (j *checker) alive() {
	if j.settled() || j.lost() {
		return
	}
	for _, n := range j.w.nodes {
		if !n.up() {
			j.w.tell("n%d is down", n.id)
			continue
		}
		c := n.rep.Core()
		set, _ := c.Voters()
		j.w.tell("n%d %v %v end %v hw %d applied %d voters %v", n.id, c.Role(), c.HardState(), c.End(), c.HighWatermark(), n.rep.Applied(), set)
	}
	fail("liveness: the healed quorum does not commit (%d committed)", j.committedEnd)
}
