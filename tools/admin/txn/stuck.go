package txn

import (
	"slices"
	"time"
)

// maxIdle is the longest time for which an open transaction may write nothing. It is the default of the producers'
// transaction.timeout.ms.
const maxIdle = time.Minute

// IsStuck reports whether a transaction blocks read_committed consumers, and does not progress. It needs [AddHeld].
func (t *Transaction) IsStuck(now time.Time) bool {
	holdsRecords := slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Held != 0 })
	isIdle := now.Sub(time.UnixMilli(max(t.StartedMs, t.LastWriteMs))) > maxIdle
	return t.MarkersWait(now) || holdsRecords && isIdle
}
