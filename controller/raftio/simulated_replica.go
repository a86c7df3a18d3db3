package raftio

import (
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Replica is a Node without goroutines, clock and network. It has the same core, driver, files and
// applier as a Node, but works only while one of its methods runs. The simulation in tests/faults/cores/quorum
// uses it. Times are those of the core, in ms.
type Replica struct {
	d       driver
	applier applier
	o       Options
}

// Outbox sends a replica's messages. In a request, Message.To is the receiver. A reply has the same
// Message.Call as its request.
type Outbox func(raft.Message)

func (f Outbox) send(m raft.Message) { f(m) }

// OpenReplica recovers a replica from its folder.
func OpenReplica(o Options, rnd *rand.Rand, out Outbox, now int64) (*Replica, error) {
	o = o.withDefaults()
	cfg, err := o.coreConfig()
	if err != nil {
		return nil, err
	}
	cfg.Rand = rnd
	s, hard, state, err := openStore(&o)
	if err != nil {
		return nil, err
	}
	r := &Replica{o: o, d: driver{store: s, out: out, note: func(n string) { o.Logger.Info(n) }}}
	r.d.core = raft.New(cfg, hard, state, now)
	r.applier = applier{store: s, listener: o.Listener, self: o.NodeID, told: ids.LeaderAndEpoch{Leader: ids.NoNode}}
	return r, nil
}

// Core returns the core. The caller must only read it.
func (r *Replica) Core() *raft.Core { return r.d.core }

// Step handles a message. An error means that the disk failed and the replica must be closed.
func (r *Replica) Step(m raft.Message, now int64) error {
	r.d.core.Step(r.d.decode(m), now)
	return r.turn(now)
}

// Tick handles timeouts.
func (r *Replica) Tick(now int64) error {
	r.d.core.Tick(now)
	return r.turn(now)
}

// Append appends records as one batch and returns the offset of the last record.
func (r *Replica) Append(recs [][]byte, now int64) (ids.Offset, error) {
	epoch := r.d.core.LeaderAndEpoch().Epoch
	base := r.d.core.End().Offset
	data, err := encodeRecords(base, epoch, recs, now)
	if err != nil {
		return 0, err
	}
	if _, ok := r.d.core.Propose(epoch, len(recs), data); !ok {
		return 0, ErrNotLeader
	}
	return base + ids.Offset(len(recs)) - 1, r.Tick(now)
}

// Do runs f, which may change the core, and does the resulting work.
func (r *Replica) Do(f func(*raft.Core), now int64) error {
	f(r.d.core)
	return r.turn(now)
}

func (r *Replica) turn(now int64) error {
	if err := r.d.turn(now, r.o.Clock().UnixMilli()); err != nil {
		return err
	}
	for more := true; more; {
		v := viewOf(r.d.core)
		var err error
		if more, err = r.applier.advance(&v); err != nil {
			return err
		}
	}
	return nil
}

// Keep saves the high watermark, as Node does periodically.
func (r *Replica) Keep() error {
	if err := r.d.store.keepCommitted(r.d.core.Committed()); err != nil {
		return err
	}
	return r.d.store.keepMark(r.d.core.Durable())
}

// Applied is the offset up to which records were delivered to the Listener.
func (r *Replica) Applied() ids.Offset { return r.applier.next }

// WriteSnapshot writes a snapshot at the applied position. It removes the log before this position,
// and all older snapshots.
func (r *Replica) WriteSnapshot(recs iter.Seq[[]byte], now int64) error {
	c := r.d.core
	at := ids.OffsetAndEpoch{Offset: r.applier.next, Epoch: c.EpochAt(r.applier.next)}
	if snaps := c.Snapshots(); at.Offset <= c.Start() || at.Offset > c.HighWatermark() || len(snaps) > 0 && snaps[len(snaps)-1].Offset >= at.Offset {
		return ErrSnapshotNotAllowed
	}
	voters, kraft, _ := c.VotersAt(at.Offset - 1)
	err := WriteSnapshotFile(SnapshotOptions{
		FS: r.o.FS, Path: r.d.store.snapshotPath(at), AppendTime: now, Now: now, Epoch: at.Epoch, KRaftVersion: kraft, Voters: voters,
		History: c.Committed().Before(at.Offset),
	}, recs)
	if err != nil {
		return err
	}
	c.SnapshotWritten(at)
	snaps := c.Snapshots()
	c.PrefixDropped(at.Offset)
	return r.d.store.dropPrefix(at.Offset, now, c.HighWatermark(), snaps[:len(snaps)-1])
}

// BatchRef identifies a batch of the log.
type BatchRef struct {
	Base, Last ids.Offset
	Epoch      ids.LeaderEpoch
	CRC        uint32
}

// Batches lists the batches of the log, beginning with the batch that contains the given offset.
func (r *Replica) Batches(from ids.Offset) ([]BatchRef, error) {
	var out []BatchRef
	for end := r.d.store.log.EndOffset(); from < end; {
		data, err := r.d.store.read(from, 1<<20, end)
		if err != nil {
			return nil, err
		}
		for len(data) > 0 {
			v, rest, err := batch.Next(data)
			if err != nil {
				return nil, err
			}
			out = append(out, BatchRef{v.BaseOffset(), v.LastOffset(), v.LeaderEpoch(), v.CRC()})
			data, from = rest, v.NextOffset()
		}
		if len(out) == 0 {
			return nil, fmt.Errorf("%w: nothing to read at %d", errRecords, from)
		}
	}
	return out, nil
}

// Close closes the files. If clean is false, it simulates a process that was killed.
func (r *Replica) Close(clean bool) error { return r.d.store.close(clean) }
