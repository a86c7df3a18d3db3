package nodes

import (
	"slices"

	"github.com/gregorbroker/gregor/node/cluster"
)

// powerOne loses what one node had not synced. No acknowledged record may be lost, because another replica has it. The
// node returns at once in half of the cases, so that it may still count as in sync.
func powerOne(r *run, s step) error {
	if s.other%2 == 0 {
		return inOrder(on(r.checked(r.cluster.PowerOff), s.node), on(r.cluster.Restart, s.node))
	}
	return inOrder(on(r.checked(r.cluster.PowerOff), s.node), r.goesOn(everything), on(r.cluster.Restart, s.node))
}

// powerAll needs fsync, with which nothing that was acknowledged may be lost.
func powerAll(r *run, _ step) error {
	return inOrder(on(r.checked(r.cluster.PowerOff), r.cluster.IDs()...), on(r.cluster.Restart, r.cluster.IDs()...))
}

// powerAllAndWipe is like powerAll, but one broker returns last, and with empty log directories. At least two replicas
// have synced each acknowledged record, so one of them still has it.
func powerAllAndWipe(r *run, s step) error {
	others := slices.DeleteFunc(r.cluster.IDs(), func(id int) bool { return id == s.broker })
	return inOrder(on(r.checked(r.cluster.PowerOff), r.cluster.IDs()...), r.onLogDirs(r.cluster.WipeDisk, cluster.Disk{Node: s.broker}),
		on(r.cluster.Restart, others...), on(r.cluster.Restart, s.broker))
}

// powerAllUnflushed is a power loss of all nodes without fsync. Kafka lets each partition lose any end of its
// log then, also of the internal topics: acknowledged records, commits and markers. Offsets are used again, and
// transactions may be torn. So the clients end with the nodes, and only these promises are checked: the metadata is
// complete, each log is a prefix of what the clients saw, the replicas become equal, and all partitions accept records.
func powerAllUnflushed(r *run, _ step) error {
	if err := r.checked(r.cluster.PowerOff)(r.cluster.IDs()); err != nil {
		return err
	}
	r.tailsLost = true
	return inOrder(r.endClients, on(r.cluster.Restart, r.cluster.IDs()...))
}
