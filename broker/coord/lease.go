package coord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var _ runtime.Lease = (*log)(nil)

// MayBeReplaced implements runtime.Lease.
func (l *log) MayBeReplaced(partition int32) bool {
	p, err := l.replicas.Get(l.tp(partition))
	return err != nil || p.CheckLeader(ids.NoEpoch) != nil || p.CheckLease() != nil
}

// Stalled implements runtime.Lease.
func (l *log) Stalled(partition int32) bool {
	p, err := l.replicas.Get(l.tp(partition))
	return err == nil && p.Stalled()
}
