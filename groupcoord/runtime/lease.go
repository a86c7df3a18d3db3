package runtime

// Lease is an optional interface of a Log whose partitions can get another leader before Resign is called.
type Lease interface {
	// MayBeReplaced reports whether another broker may lead the partition by now.
	MayBeReplaced(partition int32) bool
}

// Serve is like Do, for the request of a client. It refuses the request while another broker may be the coordinator,
// because the state may be outdated. The coordinator's own operations use Do, because nobody would repeat them.
func (r *Runtime[M]) Serve(partition int32, scope string, op func(m M, now int64) Outcome, refuse func(error)) {
	if l, ok := r.opts.Log.(Lease); ok && l.MayBeReplaced(partition) {
		refuse(ErrNotCoordinator)
		return
	}
	r.Do(partition, scope, op, refuse)
}
