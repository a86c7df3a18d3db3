package replication

import (
	"errors"
	"io/fs"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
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

// cutPowerWithSecondFault cuts the power of all brokers. One may lose its journal, and each may return only after the
// controller has stopped waiting for it.
func (s *simulation) cutPowerWithSecondFault() {
	if !s.allInSync() || !s.chance(0.3) {
		return
	}
	victim := s.victim()
	for _, n := range s.nodes {
		s.log("broker %d loses power", n.id)
		n.losePower()
		if n == victim && s.chance(0.5) {
			n.loseJournal()
		}
		s.after(oneOf(s, s.between(10, 6000), s.between(15_000, 20_000)), n.boot)
	}
}

// losePower ends a process and removes everything that it has not synced.
func (n *node) losePower() { n.kill(n.disk.CrashClone(0, n.s.rnd)) }

// loseJournal removes or empties the files of a stopped broker's journal.
func (n *node) loseJournal() {
	n.s.log("broker %d loses its journal", n.id)
	n.s.hit(LostJournal)
	n.lostTail = true
	removes := n.s.chance(0.5)
	for _, name := range []string{"/data/" + privatefile.JournalA, "/data/" + privatefile.JournalB} {
		err := n.disk.Remove(name)
		if !removes {
			err = partlog.ReplaceFile(n.disk, name, nil)
		}
		if err = errors.Join(err, n.disk.SyncDir("/data")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			fail("broker %d: %v", n.id, err)
		}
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
