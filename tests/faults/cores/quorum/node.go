package quorum

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const folder = "/data/__cluster_metadata-0"

// node is one process and its disk.
type node struct {
	w    *world
	id   ids.NodeID
	dir  ids.DirectoryID // directory id of the disk; an empty disk gets a new id
	disk *vfs.Mem
	fs   *tripFS
	// disks injects disk errors. The field `sick` is true if an error is planned or has occurred in this
	// process.
	disks     *vfs.Faulty
	sick      bool
	ill       Fault // the kind of the planned error
	corrupted *corruption
	rep       *raftio.Replica // nil while the process is down
	// life is the number of starts. Events for an earlier process are dropped.
	life    int
	born    int64   // time at which this process started
	drift   float64 // speed of the process's clock; 1 is the correct speed
	paused  int64   // the process is paused until this time
	waiting []func()
	timer   uint64 // number of the latest timer event; earlier timer events are ignored
	off     bool   // the host is off: connections get no answer, not even a refusal
	dead    bool   // stays down until the run ends
	jump    int64  // error of the node's wall clock, in ms
	moves   uint16 // number of address changes

	asked map[uint64]caller // requests that the replica has not answered
	state []string          // applied records
	next  ids.Offset        // offset after the last applied record
}

// caller identifies the sender of a request.
type caller struct {
	from *node // nil if an administrator sent the request
	life int
	call uint64
	as   ids.NodeID // the id under which the sender addressed this node
	link *link
	gen  int // number of the connection
}

func (n *node) key() raft.ReplicaKey { return raft.ReplicaKey{ID: n.id, Directory: n.dir} }

func (n *node) endpoint() []raft.Endpoint {
	return []raft.Endpoint{{Name: "CONTROLLER", Host: "n", Port: uint16(n.id) + n.moves*movedBy}}
}

// movedBy is the distance between the old and the new port of a node that moves.
const movedBy = 100

// local is the time on the node's own clock.
func (n *node) local() int64 { return int64(float64(n.w.now-n.born) * n.drift) }

// drifts counts a clock fault if the clock of the process has the wrong speed.
func (n *node) drifts() {
	switch {
	case n.drift == 1:
	case n.w.plan.drift > 0.01:
		n.w.hit(LargeDrift)
	default:
		n.w.hit(SmallDrift)
	}
}

func (n *node) up() bool { return n.rep != nil }

// boot starts the process on its disk.
func (n *node) boot() {
	if n.up() || n.dead {
		return
	}
	n.life++
	n.born, n.off, n.waiting = n.w.now, false, nil
	n.asked = map[uint64]caller{}
	n.state, n.next = nil, 0
	n.disks, n.sick = vfs.NewFaulty(n.disk), false
	n.fs = &tripFS{FS: n.disks}
	o := raftio.Options{
		FS: n.fs, Dir: folder, ClusterID: "sim", DirectoryID: n.dir, NodeID: n.id, CanBeVoter: true,
		StaticVoters: n.w.plan.static(n.w), Bootstrap: n.w.bootstrap(), Endpoints: n.endpoint(), ListenerName: "CONTROLLER", Listener: n,
		AutoJoin: n.w.plan.autoJoin, Config: n.w.plan.config, Clock: func() time.Time { return time.UnixMilli(4e9 + n.w.now + n.jump) },
	}
	if n.w.cfg.Log != nil {
		o.Logger = zap.New(noteCore{n: n})
	}
	rnd := rand.New(rand.NewPCG(n.w.cfg.Seed, uint64(n.id)<<32|uint64(n.life)))
	if n.w.cfg.Disk != nil {
		o.FS = n.w.cfg.Disk(n.fs)
	}
	rep, err := raftio.OpenReplica(o, rnd, n.send, 0)
	if !n.starts(rep, err) {
		return
	}
	n.rep = rep
	n.w.tell("n%d boots: end %v", n.id, rep.Core().End())
	n.drifts()
	n.w.checker.booted(n)
	n.run("start", func(now int64) error { return rep.Tick(now) })
}

// run calls f with the replica's time. If the process is paused, f runs after the pause.
func (n *node) run(what string, f func(now int64) error) {
	if !n.up() {
		return
	}
	if n.w.now < n.paused {
		n.waiting = append(n.waiting, func() { n.run(what, f) })
		return
	}
	err := f(n.local())
	switch {
	case n.fs.tripped: // the power has failed; err may still be nil, because the replica may ignore a failed write
		n.w.tell("n%d loses power while it writes", n.id)
		n.w.hit(MidWriteCut)
		n.stop(n.fs.clone)
		return
	case err != nil:
		if !n.endsByDiskFault(err) {
			fail("node %d: %s: %v", n.id, what, err)
		}
		return
	}
	n.w.checker.moved(n)
	n.schedule()
}

// schedule sets the replica's timer.
func (n *node) schedule() {
	n.timer++
	gen, life := n.timer, n.life
	local := n.rep.Core().Deadline()
	if local > 1<<40 {
		return
	}
	at := n.born + int64(float64(local)/n.drift) + 1
	n.w.after(max(1, at-n.w.now), func() {
		if n.life == life && n.timer == gen && n.up() {
			n.run("tick", n.rep.Tick)
		}
	})
}

// stop ends the process. If the parameter `disk` is not nil, the node continues with this disk.
func (n *node) stop(disk *vfs.Mem) {
	if !n.up() {
		return
	}
	_ = n.rep.Close(false) // false simulates a process that was killed
	n.gone(disk)
}

// gone updates the node after its process has ended.
func (n *node) gone(disk *vfs.Mem) {
	n.w.checker.stopped(n)
	n.rep, n.paused, n.waiting = nil, 0, nil
	if disk != nil {
		n.disk = disk
	}
	n.w.breakLinks(n)
}

// pause stops the process for a while, like SIGSTOP.
func (n *node) pause(ms int64) {
	if !n.up() {
		return
	}
	n.paused = n.w.now + ms
	n.w.after(ms, func() {
		waiting := n.waiting
		n.waiting = nil
		for _, f := range waiting {
			f()
		}
		if n.up() {
			n.run("resume", n.rep.Tick)
		}
	})
}

// Committed implements raftio.Listener. The state machine keeps all records.
func (n *node) Committed(bs []raftio.CommittedBatch) {
	for _, b := range bs {
		for i, rec := range b.Records {
			n.w.checker.applied(n, b.BaseOffset+ids.Offset(i), string(rec))
			n.state = append(n.state, string(rec))
		}
		n.next = b.LastOffset + 1
	}
}

// LoadSnapshot replaces the state.
func (n *node) LoadSnapshot(s *raftio.SnapshotReader) {
	if n.up() && n.rep.Core().Role() == raft.Leader && n.life > 0 && n.rep.Applied() > 0 {
		fail("node %d loads a snapshot as the leader", n.id)
	}
	n.state, n.next = nil, s.ID().Offset
	for b, err := range s.Batches() {
		if err != nil {
			fail("node %d: snapshot %v: %v", n.id, s.ID(), err)
		}
		for _, rec := range b.Records {
			n.state = append(n.state, string(rec))
		}
	}
	n.w.checker.loaded(n)
}

// LeaderChanged implements raftio.Listener.
func (n *node) LeaderChanged(ids.LeaderAndEpoch) {}

// tripFS simulates a power failure during a write. The field `left` is the number of operations that
// still succeed. All later operations fail. The field `clone` is a copy of the disk at the time of the
// failure.
type tripFS struct {
	vfs.FS
	armed   bool
	left    int
	cut     func() *vfs.Mem
	tripped bool
	clone   *vfs.Mem
}

var errPower = errors.New("power is gone")

func (f *tripFS) op() error {
	if f.tripped {
		return errPower
	}
	if !f.armed {
		return nil
	}
	if f.left--; f.left < 0 {
		f.tripped, f.clone = true, f.cut()
		return errPower
	}
	return nil
}

func (f *tripFS) OpenFile(name string, flag int) (vfs.File, error) {
	if err := f.op(); err != nil {
		return nil, err
	}
	file, err := f.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return &tripFile{file, f}, nil
}

func (f *tripFS) Rename(a, b string) error {
	if err := f.op(); err != nil {
		return err
	}
	return f.FS.Rename(a, b)
}

func (f *tripFS) SyncDir(name string) error {
	if err := f.op(); err != nil {
		return err
	}
	return f.FS.SyncDir(name)
}

func (f *tripFS) Remove(name string) error {
	if err := f.op(); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

type tripFile struct {
	vfs.File
	fs *tripFS
}

func (f *tripFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.fs.op(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f *tripFile) Sync() error {
	if err := f.fs.op(); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f *tripFile) Truncate(size int64) error {
	if err := f.fs.op(); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

// noteCore adds the log lines of the raft core to the log of the simulation.
type noteCore struct{ n *node }

func (c noteCore) Enabled(zapcore.Level) bool        { return true }
func (c noteCore) With([]zapcore.Field) zapcore.Core { return c }
func (c noteCore) Sync() error                       { return nil }
func (c noteCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return ce.AddCore(e, c)
}
func (c noteCore) Write(e zapcore.Entry, _ []zapcore.Field) error {
	c.n.w.cfg.Log(fmt.Sprintf("%6d    n%d: %s", c.n.w.now, c.n.id, e.Message))
	return nil
}
