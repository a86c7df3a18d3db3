package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// needsReplica reports whether a broker's replica is the last one in the ISR that can lead. Such a replica is not moved
// to ids.FullDir: the partition would lose its leader, or get one that lacks records. The broker asks only while its
// metadata shows other members, but several disks may become full at the same time.
func (e *Env) needsReplica(p *image.Partition, minISR int, broker ids.NodeID) bool {
	c := e.newChange(p, minISR, e.active)
	return !slices.ContainsFunc(p.ISR, func(id ids.NodeID) bool { return id != broker && c.available(id) })
}
