package quorum

import (
	"errors"
	"os"
	"strings"
	"syscall"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Faults of disks, files, clocks and addresses.

// diskErrors contains the simulated disk errors. Each error ends the process, except an error while a
// snapshot is written. After an error, the node must not send a vote or an acknowledgement.
var diskErrors = []vfs.Fault{
	{Op: vfs.OpSync, Name: ".log", Err: syscall.EIO},
	{Op: vfs.OpWrite, Name: ".log", Err: syscall.EIO},
	{Op: vfs.OpWrite, Name: ".log", Err: syscall.ENOSPC, Short: true},
	{Op: vfs.OpOpen, Name: ".log", Err: syscall.ENOSPC},
	{Op: vfs.OpWrite, Name: "quorum-state", Err: syscall.ENOSPC},
	{Op: vfs.OpSync, Name: "quorum-state", Err: syscall.EIO},
	{Op: vfs.OpRename, Name: "quorum-state", Err: syscall.EIO},
	{Op: vfs.OpSyncDir, Name: "__cluster_metadata-0", Err: syscall.EIO},
	{Op: vfs.OpWrite, Name: ".part", Err: syscall.ENOSPC, Short: true},
	{Op: vfs.OpSync, Name: ".part", Err: syscall.EIO},
	{Op: vfs.OpRename, Name: ".part", Err: syscall.EIO},
	{Op: vfs.OpWrite, Name: "high-watermark", Err: syscall.ENOSPC},
}

// planDiskError chooses one of the next operations on a node's disk. This operation will fail.
func (w *world) planDiskError() {
	n := w.victim()
	if !n.up() || n.sick {
		return
	}
	ill := diskErrors[w.rnd.IntN(len(diskErrors))]
	ill.Times, ill.Skip = 1, w.rnd.IntN(4)
	w.tell("n%d: a disk that will fail: %v %s %v", n.id, ill.Op, ill.Name, ill.Err)
	n.sick, n.ill = true, DiskError
	switch {
	case ill.Err == syscall.ENOSPC:
		n.ill = DiskFull
	case ill.Op == vfs.OpSync:
		n.ill = FailedSync
	}
	n.disks.Set(ill)
}

// endsByDiskFault ends a node's process if a simulated disk error or a corrupted file explains the
// error err. It returns false for any other error.
func (n *node) endsByDiskFault(err error) bool {
	switch {
	case n.sick && (errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC)):
		n.w.hit(n.ill)
		invariant.CountState(n.rep.Core().Role() == raft.Leader, "sim: the disk of a leader fails")
		n.w.tell("n%d ends: %v", n.id, err)
		n.stop(nil)
		n.w.rebootLater(n)
		if n.w.chance(0.3) { // an operator might also switch the host off and on again
			n.w.powerOff(n)
		}
	case n.corrupted != nil && (errors.Is(err, raftio.ErrDamaged) || errors.Is(err, segment.ErrCorrupt)):
		invariant.CountState(true, "sim: a process finds that its log rots")
		n.w.tell("n%d ends: %v", n.id, err)
		n.stop(nil)
		n.restore()
		n.w.rebootLater(n)
	default:
		return false
	}
	return true
}

// corruption is a corrupted byte of a file.
type corruption struct {
	name string
	pos  int64
	mask byte
	is   byte // value after the corruption
}

// corrupt flips one bit of a record batch that is committed and on disk. Only one node is corrupted at
// a time, so other nodes still have the records.
func (w *world) corrupt() {
	n := w.anyone()
	for _, o := range w.nodes {
		if o.corrupted != nil {
			return
		}
	}
	if !n.up() || w.now < n.paused {
		return
	}
	n.run("mark", func(int64) error { return n.rep.Keep() })
	if !n.up() {
		return
	}
	spots := n.corruptibleBytes(n.rep.Core().Durable())
	if len(spots) == 0 {
		return
	}
	d := spots[w.rnd.IntN(len(spots))]
	d.mask = 1 << w.rnd.IntN(8)
	d.is = n.at(d) ^ d.mask
	n.put(d, d.is)
	n.corrupted = &d
	w.tell("n%d: %s rots at byte %d", n.id, d.name, d.pos)
	w.hit(Rot)
	if w.chance(0.5) {
		n.stop(nil)
		w.rebootLater(n)
	}
}

// corruptibleBytes chooses a random byte in each batch before the given end offset. It returns the
// positions of these bytes.
func (n *node) corruptibleBytes(end ids.Offset) (out []corruption) {
	entries, err := n.disk.ReadDir(folder)
	if err != nil {
		fail("node %d: %v", n.id, err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name, ".log") {
			continue
		}
		name := folder + "/" + e.Name
		data, err := vfs.ReadFile(n.disk, name, 64<<20)
		if err != nil {
			fail("node %d: %v", n.id, err)
		}
		for pos := 0; pos < len(data); {
			v, _, err := batch.Next(data[pos:])
			if err != nil {
				break // the batch that is being written
			}
			if v.LastOffset() < end && v.BaseOffset() >= n.rep.Core().Start() {
				at := n.w.rnd.IntN(v.Len())
				if at >= 12 && at < 16 {
					at = 16 // skip the leader epoch, because no checksum covers it in Kafka's format
				}
				out = append(out, corruption{name: name, pos: int64(pos + at)})
			}
			pos += v.Len()
		}
	}
	return out
}

// at returns the byte at the position of a corruption. It returns 0 if the file no longer exists or is
// too short.
func (n *node) at(d corruption) byte {
	b, err := vfs.ReadFile(n.disk, d.name, 64<<20)
	if err != nil || int64(len(b)) <= d.pos {
		return 0
	}
	return b[d.pos]
}

// put writes the byte b at the position of a corruption, and flushes the file.
func (n *node) put(d corruption, b byte) {
	f, err := n.disk.OpenFile(d.name, os.O_RDWR)
	if err != nil {
		return // the file was deleted
	}
	_, err = f.WriteAt([]byte{b}, d.pos)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		fail("node %d: %v", n.id, err)
	}
}

// restore restores the corrupted byte, as an operator would from a backup.
func (n *node) restore() {
	// Do nothing if the file was deleted, or if the block has been written again since the corruption.
	if d := n.corrupted; d != nil && n.at(*d) == d.is {
		n.put(*d, d.is^d.mask)
	}
	n.corrupted = nil
}

// starts returns true if a node has started. If records before the saved high watermark are corrupted,
// the start must fail and must not truncate the log.
func (n *node) starts(rep *raftio.Replica, err error) bool {
	switch {
	case err == nil && n.corrupted != nil && n.at(*n.corrupted) == n.corrupted.is && rep.Core().Start() <= n.firstIn(n.corrupted.name):
		fail("node %d starts on a log that rotted: %s at byte %d", n.id, n.corrupted.name, n.corrupted.pos)
	case err == nil:
		return true
	case n.corrupted != nil && errors.Is(err, raftio.ErrDamaged):
		invariant.CountState(true, "sim: a start finds that the log rotted")
		n.w.tell("n%d does not start: %v", n.id, err)
		n.restore()
		n.w.rebootLater(n)
		return false
	}
	fail("node %d does not start: %v", n.id, err)
	return false
}

// firstIn returns the base offset in the name of a segment file.
func (n *node) firstIn(name string) (first ids.Offset) {
	for _, c := range name[strings.LastIndexByte(name, '/')+1:][:20] {
		first = first*10 + ids.Offset(c-'0')
	}
	return first
}

// jump makes a node's wall clock wrong by up to an hour. Nothing in the quorum may depend on the wall
// clock.
func (w *world) jump() {
	n, to := w.anyone(), w.between(-3_600_000, 3_600_000)
	w.tell("n%d: the clock jumps to %+d", n.id, to)
	w.hit(ClockJump)
	if !w.cfg.SteadyClocks {
		n.jump = to
	}
}

// move gives a node another address at its next start. This happens at most once per run.
func (w *world) move() {
	n := w.anyone()
	if w.moved || !n.up() {
		return
	}
	w.moved, n.moves = true, 1
	w.tell("n%d moves", n.id)
	w.hit(Address)
	n.stop(nil)
	w.rebootLater(n)
}

// upgrade asks the leader for kraft.version 1.
func (w *world) upgrade() {
	for _, n := range w.nodes {
		if !n.up() || n.rep.Core().Role() != raft.Leader || w.now < n.paused {
			continue
		}
		n.run("upgrade", func(now int64) error {
			return n.rep.Do(func(c *raft.Core) {
				_, code, why := c.UpgradeKRaft(c.HardState().Epoch, 1, false)
				w.tell("n%d is asked for kraft.version 1: error %d %s", n.id, code, why)
				w.hit(Upgrade)
			}, now)
		})
	}
}

// keep saves the high watermark of a random node.
func (w *world) keep() {
	if n := w.anyone(); n.up() && w.now >= n.paused {
		n.run("keep", func(int64) error { return n.rep.Keep() })
	}
}
