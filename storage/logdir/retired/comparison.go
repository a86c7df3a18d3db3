package retired

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// Comparison decides whether a stray may be deleted. It looks at every batch, because neither the
// ISR nor leader epochs prove a copy after an unclean election, a recovery of the quorum, or old metadata.
//
// The caller goes through the stray's segments, the newest first. It announces each batch with Begin, and then calls
// BeforeStart, or Against with the leader's committed batches.
//
// A stray without a topic id is compared with the topic of its name, by the zero Comparison. It may belong to another
// topic, so neither retention nor compaction explains a missing batch.
type Comparison struct {
	Committed ids.Offset // see Decision
	Compacted bool       // the topic's policy
	ExpiredMs int64      // the topic's retention keeps no earlier timestamp

	matched     bool // a batch is the same in both logs
	unexplained bool // a batch is before the leader's start, but has not expired

	// The current segment.
	own           segment.Header // the last batch that was read
	read, settled int64          // the bytes that were read, and those that need not be kept
	laterMatch    bool           // `matched` before the segment
}

// movedCleanly reports whether the metadata says that the leader has all committed records. The comparison then only
// guards against metadata that went back.
func (c *Comparison) movedCleanly() bool { return c.Committed > 0 }

// Begin announces the next batch of the stray.
func (c *Comparison) Begin(own segment.Header) {
	c.own = own
	c.read += int64(own.Size)
}

// BeforeStart records that the batch ends before the leader's log start.
func (c *Comparison) BeforeStart() {
	c.settled = c.read
	if expired := c.own.MaxTimestamp >= 0 && c.own.MaxTimestamp < c.ExpiredMs; !expired {
		c.unexplained = true
	}
}

// Step says how a comparison goes on.
type Step uint8

// The steps.
const (
	SkipOwn      Step = iota // the leader may have compacted the stray's batch
	SkipTheirs               // the stray has compacted the leader's batch
	CompareBytes             // call Equal if they are the same, and end the segment with LeaderLacks otherwise
)

// Against returns the step for the leader's next batch.
func (c *Comparison) Against(theirs segment.Header) Step {
	own := c.own
	sameOrigin := theirs.Last == own.Last && theirs.Epoch == own.Epoch && theirs.ProducerID == own.ProducerID
	shrunk := sameOrigin && (theirs.Count != own.Count || theirs.Attributes != own.Attributes)
	switch {
	case c.Compacted && c.movedCleanly() && (theirs.Base > own.Last || shrunk):
		return SkipOwn
	case theirs.Last < own.Base:
		return SkipTheirs
	}
	return CompareBytes
}

// Equal records that the leader has the same bytes for the batch.
func (c *Comparison) Equal() { c.matched, c.settled = true, c.read }

// IsRemnant reports whether a power cut can have left the stray's bytes of the leader's: each one is equal, or zero.
func IsRemnant(own, theirs []byte) bool {
	for i, b := range own {
		if b != 0 && b != theirs[i] {
			return false
		}
	}
	return true
}

// Ending says why the reading of a segment has ended.
type Ending uint8

// The endings.
const (
	Complete    Ending = iota // all its batches were read
	LeaderLacks               // the leader has another batch, or no committed one
	Torn                      // the next bytes are no valid batch
	Failed                    // the disk or the leader has failed
)

// EndSegment reports whether the segment's bytes from the position `from` on must be saved before the stray is deleted.
// Without such a tail, any ending but Complete keeps the whole stray.
//
// A tail is what the leader may rightly lack. If the metadata went back, acknowledged records look the same: the stored
// high watermark lags, and a gap of the cleaner is known to be in the same history only if a later batch is in both logs.
func (c *Comparison) EndSegment(how Ending) (from int64, hasTail bool) {
	switch how {
	case Complete:
		hasTail = c.settled < c.read && !c.laterMatch
	case LeaderLacks:
		hasTail = c.movedCleanly() && c.own.Base >= c.Committed
	case Torn:
		hasTail = c.movedCleanly()
	}
	from = c.settled
	c.read, c.settled, c.laterMatch = 0, 0, c.matched
	return from, hasTail
}

// StartIsExplained reports, after the last segment, whether the leader rightly lacks the batches before its log start.
// With a later batch in common, that start is from the same history, and a follower would adopt it too.
func (c *Comparison) StartIsExplained() bool { return !c.unexplained || c.matched || c.movedCleanly() }
