package retired

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// compareWith compares a stray with a leader. Each letter is a batch of one offset and one byte, and "|" divides the
// stray's segments. In the leader's log, "<" is before its start and "." is compacted. In the stray, "!" is torn.
func compareWith(c Comparison, stray, leader string) string {
	result, segments, base := "deleted", strings.Split(stray, "|"), len(strings.ReplaceAll(stray, "|", ""))
	for _, batches := range slices.Backward(segments) {
		base -= len(batches)
		how := Complete
		for i := 0; i < len(batches) && how == Complete; i++ {
			how = compareBatch(&c, batches[i], base+i, leader)
		}
		if from, hasTail := c.EndSegment(how); hasTail {
			result += ", saves " + batches[from:]
		} else if how != Complete {
			return "kept"
		}
	}
	if !c.StartIsExplained() {
		return "kept"
	}
	return result
}

func compareBatch(c *Comparison, own byte, offset int, leader string) Ending {
	header := func(offset int) segment.Header {
		return segment.Header{Base: ids.Offset(offset), Last: ids.Offset(offset), Size: 1, MaxTimestamp: 100}
	}
	if own == '!' {
		return Torn
	}
	c.Begin(header(offset))
	next := len(leader) - len(strings.TrimLeft(leader[min(offset, len(leader)):], "."))
	switch {
	case next == len(leader):
		return LeaderLacks
	case leader[next] == '<':
		c.BeforeStart()
	case c.Against(header(next)) == SkipOwn:
	case leader[next] == own:
		c.Equal()
	default:
		return LeaderLacks
	}
	return Complete
}

// A stray is deleted if the leader has not changed during the comparison, and one of these rules covers every batch:
//  1. The leader has the same bytes.
//  2. The batch is before the leader's log start, and the leader has the same bytes for another batch.
//  3. The batch is before the leader's log start, and older than retention.ms.
//  4. The broker has read the move since its start, with no unclean election or snapshot before it. The leader has
//     deleted the batch, or has compacted it and has the same bytes for a later one.
//
// Only the first two rules apply to a stray without a topic id.
func TestWhenAStrayIsDeleted(t *testing.T) {
	doubted, moved, compacted := Comparison{}, Comparison{Committed: 2}, Comparison{Committed: 2, Compacted: true}
	for _, c := range []struct {
		facts               Comparison
		stray, leader, want string
	}{
		{doubted, "ab|cd", "abcde", "deleted"},
		{doubted, "ab|cd", "abcx", "kept"},
		{doubted, "ab|cd", "abc", "kept"},
		{doubted, "ab|c!", "abcd", "kept"},
		{doubted, "ab|cd", "<<<d", "deleted"},
		{doubted, "ab|cd", "<<<<e", "kept"},
		{Comparison{ExpiredMs: 100}, "ab|cd", "<<<<e", "kept"},
		{Comparison{ExpiredMs: 101}, "ab|cd", "<<<<e", "deleted"},
		{Comparison{Compacted: true}, "ab|cd", "a.cd", "kept"},
		{moved, "ab|cd", "<<<<e", "deleted"},
		{moved, "ab|cd", "abcx", "deleted, saves d"},
		{moved, "ab|cd", "ab", "deleted, saves cd"},
		{moved, "ab|cd", "axcd", "kept"},
		{moved, "ab|c!", "abcd", "deleted, saves !"},
		{moved, "ab|cd", "a.cd", "kept"},
		{compacted, "ab|cd", "a.cd", "deleted"},
		{compacted, "ab|cd", "a...e", "deleted, saves cd, saves b"},
	} {
		if got := compareWith(c.facts, c.stray, c.leader); got != c.want {
			t.Errorf("stray %s, leader %s, %+v: %s, want %s", c.stray, c.leader, c.facts, got, c.want)
		}
	}
}
