package coord

import "github.com/gregorbroker/gregor/groupcoord/runtime"

var _ runtime.Lease = (*log)(nil)

// MayBeReplaced implements runtime.Lease.
func (l *log) MayBeReplaced(partition int32) bool {
	if l.replicas.HasLease() {
		return false
	}
	p, err := l.replicas.Get(l.tp(partition))
	return err != nil || p.CheckLease() != nil
}
