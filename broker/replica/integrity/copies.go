package integrity

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Need is what a replica copies from another one. It decides who is asked, and which copies are refused.
type Need uint8

const (
	// DamagedBatch is written over the damaged bytes. This also works in the active segment.
	DamagedBatch Need = iota
	// DamagedSegment is copied as a whole, because its damage hides where a batch belongs.
	DamagedSegment
	// MissingSegment has a file that was removed or shortened.
	MissingSegment
)

// Replicas are those of a partition according to the metadata. Leader may be NoNode.
type Replicas struct {
	Self, Leader ids.NodeID
	All, InSync  []ids.NodeID
}

// Sources returns the replicas to ask, in order. For a segment the leader comes first, because it knows best what is
// committed. The ISR comes before the others, whose refused copy would end the attempt.
func (n Need) Sources(r Replicas) (sources []ids.NodeID) {
	var candidates []ids.NodeID
	switch n {
	case DamagedBatch:
		candidates = r.All
	case DamagedSegment: // the others may have diverged, and the good batches of the segment would be replaced too
		candidates = append([]ids.NodeID{r.Leader}, r.InSync...)
	case MissingSegment:
		candidates = slices.Concat([]ids.NodeID{r.Leader}, r.InSync, r.All)
	}
	for _, id := range candidates {
		if id != ids.NoNode && id != r.Self && !slices.Contains(sources, id) {
			sources = append(sources, id)
		}
	}
	return sources
}

// Copy describes a batch that another replica has returned. An epoch that is unknown is NoEpoch.
type Copy struct {
	InSync   bool            // its replica is in the ISR
	Epoch    ids.LeaderEpoch // of the batch
	Expected ids.LeaderEpoch // of its offsets, according to the history of this log
	Latest   ids.LeaderEpoch // in that history
	// MatchesLater is set if its replica has the same epoch as this log at a later offset. Two such logs have the same
	// records up to there (KIP-101).
	MatchesLater bool
}

// Diverged is the rule against copies from another history, which exist after an unclean election. A batch of the same
// leader epoch is the same on all replicas. If the epochs differ, the local history may be what is wrong: a recovery
// may have built it from the damaged log.
func (n Need) Diverged(c Copy) bool {
	differs := c.Epoch != c.Expected && c.Epoch != ids.NoEpoch && c.Expected != ids.NoEpoch
	if n == DamagedBatch {
		return differs && !c.InSync
	}
	// A history that was built without a segment has too low an epoch there, but not too high a one. Records that were
	// dropped by a second unclean election have a higher epoch too, so the logs must also match after the hole.
	historyWasRebuilt := c.Epoch > c.Expected && c.MatchesLater
	dropped := differs && !c.InSync && !historyWasRebuilt
	// With a later epoch in its history, the log would seem to match the leader's, and would not be truncated.
	tooNew := c.Latest != ids.NoEpoch && c.Epoch > c.Latest
	return dropped || tooNew
}

// NoCopyReasons is the set of reasons for which other replicas have supplied no copy. It is empty after a success.
type NoCopyReasons uint8

const (
	// Unreached: a replica is down or fenced, or cannot answer yet; or its copy cannot be used yet.
	Unreached NoCopyReasons = 1 << iota
	// Lacks: a replica has answered without the records.
	Lacks
	// Damaged: its copy is damaged too, or it has given up the search for these records.
	Damaged
	// LeaderLacks accompanies Lacks and Damaged if the replica is the leader.
	LeaderLacks
	// Unfit: the copy of a batch does not fit between its neighbours in this log.
	Unfit
	// LeaderUnreached: a diverged copy came from another replica while the leader gave no answer.
	LeaderUnreached
)

// Has reports whether the set has one of the given reasons.
func (r NoCopyReasons) Has(some NoCopyReasons) bool { return r&some != 0 }
