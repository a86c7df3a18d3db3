package integrity

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// State is what one process has concluded about one replica. The log's defects.List says what is absent; State says how far
// the search for it has come. It is a value: an event returns the next state. The zero value is a whole replica.
type State struct {
	// [endFrom, endTo) is the lost end of the log. It is empty once a leader has sent the records, or their loss is accepted.
	endFrom, endTo ids.Offset

	hasLacked   bool // the log has had a hole or a lost end
	hasHoles    bool // at the latest look
	leaderLacks bool // the leader cannot fill a hole, so the follower waits no longer
	noCopy      bool // no replica can fill a hole, so clients wait no longer
	unrepaired  bool // the latest attempt to replace a damaged batch has failed

	replaced replacement // the latest one

	// See doubt.go.
	doubt          Doubt
	complete       bool // this process has seen that the log has all committed records
	electedUnclean bool
}

// Replica has the facts about a replica with an open log, at one moment.
type Replica struct {
	Leads, InSync     bool
	Compacted, Tiered bool

	LogStart, LocalStart, HighWatermark ids.Offset
	Defects                             defects.List

	// These fields are set on a leader.
	EpochStart ids.Offset
	Followers  []Follower
}

// Follower is what a leader knows of another replica.
type Follower struct {
	Fetched bool       // in this leader epoch
	Start   ids.Offset // see State.ReportsFirstStored
}

// FoundLostEnd is the event that the log ends too early, or that its folder is gone.
func (s State) FoundLostEnd(d defects.Defect) State {
	s.endFrom, s.endTo = d.From, d.To
	s.hasLacked, s.leaderLacks = true, false
	return s
}

// Observed is the event of a look at the log's defects. It also reports whether the log has begun to have holes.
func (s State) Observed(list defects.List) (_ State, firstHole bool) {
	if !list.Has(defects.Hole) {
		s.hasHoles, s.noCopy, s.leaderLacks = false, false, false
		return s, false
	}
	firstHole = !s.hasHoles
	s.hasHoles, s.hasLacked = true, true
	return s, firstHole
}

// Replicated is the event of a response from the leader. A follower that has reached the high watermark has its lost end again.
func (s State) Replicated(reachedHighWatermark bool) State {
	s.complete = reachedHighWatermark
	if reachedHighWatermark {
		s.endFrom = s.endTo
	}
	return s
}

// MayServe reports whether the replica answers at all. Holes and damage stop only the readers that reach them.
func (s State) MayServe() bool { return s.doubt == NoDoubt }

// ExpectsCopy reports whether a request that has reached a hole gets a retriable error. Otherwise it gets CORRUPT_MESSAGE.
func (s State) ExpectsCopy() bool { return !s.noCopy }

// MayFetch reports whether a follower may fetch. Fetches take it into the ISR, where it could become the only replica, so it
// first fills its holes. It does not wait for records that the leader lacks too, or that only a fetch can show to be committed.
func (s State) MayFetch(r Replica) bool {
	if !s.hasLacked || s.leaderLacks || r.InSync {
		return true
	}
	return !slices.ContainsFunc(r.Defects.Of(defects.Hole), func(hole defects.Defect) bool { return r.MayCopy(hole.To) })
}

// ReportsFirstStored reports whether a follower's fetches name its first stored offset as its log start. That tells a
// leader which has lost the same records that this is no copy. If the leader did not lack them, a refill could bring back
// records that the leader believes deleted.
func (s State) ReportsFirstStored() bool { return s.leaderLacks }

// LostEnd returns the offset up to which the log had records that it has not got back, or 0. The controller prefers
// other replicas to such a one.
func (s State) LostEnd() ids.Offset {
	if s.endFrom == s.endTo {
		return 0
	}
	return s.endTo
}

// HasLacked reports whether the log has had a hole or a lost end. Each new leader epoch then needs another repair.
func (s State) HasLacked() bool { return s.hasLacked }

// Reports reports whether doctor learns of the log's defects of one kind. Damage is mostly repaired within a second,
// so it counts only after an attempt has failed.
func (s State) Reports(kind defects.Kind) bool {
	return kind == defects.Hole && s.hasHoles || kind == defects.Damage && s.unrepaired
}
