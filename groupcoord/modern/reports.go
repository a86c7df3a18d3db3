package modern

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Reports tells the acknowledgement of a revocation from an outdated report of a member's partitions or active tasks. It is
// not replicated.
//
// A client reports the last assignment that it has finished, and may be starting a later one. So a missing partition
// proves its revocation only if the member has reported that partition before. Otherwise the member must first receive the
// assignment without the partition, and then report that assignment.
//
// An outdated report may equal that assignment, and a client repeats its report after an error. The revocation therefore
// begins only when the member has sent a newer report.
type Reports struct {
	// Started says that the member has reported all its partitions since it last received one.
	Started bool
	// outdated has the sizes of the reports that the member may still repeat. Each of these assignments contains the
	// one before it, so its size identifies it.
	outdated     []int
	delayedUntil int64  // ms; 0 unless a revocation waits for a newer report
	connection   uint32 // of the member's last heartbeat
}

// Joined records that the member begins with no partitions.
func (r *Reports) Joined() { *r = Reports{outdated: []int{0}, connection: r.connection} }

// Gained records that a member with n partitions receives more.
func (r *Reports) Gained(n int) {
	if r.Started = false; !slices.Contains(r.outdated, n) {
		r.outdated = append(slices.Clip(r.outdated), n)
	}
}

// Incomplete records a report that has only n of the member's partitions.
func (r *Reports) Incomplete(n int) {
	r.outdated = slices.DeleteFunc(slices.Clone(r.outdated), func(older int) bool { return older < n })
	r.Gained(n)
}

// Complete records a report that has the member's whole assignment.
func (r *Reports) Complete() { *r = Reports{Started: true, connection: r.connection} }

// Delays reports whether a revocation that leaves n partitions must wait, and whether it begins to wait now. It waits
// at most for the rebalance timeout, after which a member would lose its partitions anyway. Times are in ms.
func (r *Reports) Delays(n int, now int64, rebalanceTimeout int32) (waits, begins bool) {
	if !slices.Contains(r.outdated, n) {
		return false, false
	}
	if begins = r.delayedUntil == 0; begins {
		r.delayedUntil = now + int64(rebalanceTimeout)
	}
	return now < r.delayedUntil, begins
}

// Admit refuses a heartbeat that would acknowledge a revocation, as a join does too, if the member has used a newer
// connection: the network may have delayed the heartbeat. A member that has really returned to this connection
// repeats it, and is admitted.
func (r *Reports) Admit(connection uint32, acknowledges bool) *Refusal {
	older := int32(connection-r.connection) < 0
	if older && !acknowledges {
		return nil
	}
	r.connection = connection
	if older {
		return &Refusal{Error: kerr.CoordinatorLoadInProgress}
	}
	return nil
}
