// Package hold describes the records of one partition that the retention by time must keep. It is pure.
package hold

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// NoLimit is the LimitMs of a hold that keeps records of any age.
const NoLimit = -1

// Hold keeps the records from an offset on, up to an age in ms.
type Hold struct {
	From    ids.Offset
	LimitMs int64
}

// Set contains the holds of a partition. The zero value keeps no record.
type Set struct {
	Holds []Hold
	// KnownAt is the time, in ms since 1970, at which the Holds were complete, or 0 if they still are.
	KnownAt int64
}

// ExpiryTime returns the time up to which the retention may count. A record that has expired after KnownAt may have a
// hold that the set lacks.
func (s Set) ExpiryTime(now int64) int64 {
	if s.KnownAt == 0 {
		return now
	}
	return min(now, s.KnownAt)
}

// Keeps reports whether a hold needs a segment with this end offset and this age in ms.
func (s Set) Keeps(end ids.Offset, ageMs int64) bool {
	return slices.ContainsFunc(s.Holds, func(h Hold) bool { return end > h.From && ageMs <= orMax(h.LimitMs) })
}

// Stricter returns the lower of two limits.
func Stricter(a, b int64) int64 {
	if orMax(a) < orMax(b) {
		return a
	}
	return b
}

func orMax(limitMs int64) int64 {
	if limitMs < 0 {
		return math.MaxInt64
	}
	return limitMs
}
