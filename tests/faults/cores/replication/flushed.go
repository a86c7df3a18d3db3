package replication

import (
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// With fsync, or with flush.messages=1, there is one more invariant: after a power cut, each member of the ISR and the ELR has all committed
// batches, and so all that were acknowledged or consumed. The election after a power cut does not show this, because a
// single complete replica is enough for it.

// cutAllPower cuts the power of all brokers at the same moment.
func (s *simulation) cutAllPower() {
	for _, n := range s.nodes {
		s.cutPower(n)
	}
}

// inspectDisk checks what a power cut would leave now, and lets the broker go on. A flush takes only some ms, so real
// power cuts rarely meet one.
func (s *simulation) inspectDisk(n *node) {
	if n.up() {
		s.checker.keepsCommitted(n, n.disk)
	}
}

// keepsCommitted recovers a copy of the disk that a power cut leaves of a running broker, and checks its logs.
func (c *checker) keepsCommitted(n *node, disk *vfs.Mem) {
	c.eachRecoveredLog(n, disk, func(before, after *partlog.Log) {
		c.hasCommitted(n, partitionID{before.TopicID(), before.TP().Partition}, after.EndOffset())
	})
}
