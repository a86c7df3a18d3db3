package raftio

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// outbox sends the core's messages. These are requests to other nodes, in which the field To is set,
// and replies to received requests. The methods of an outbox must not block.
type outbox interface {
	send(raft.Message)
}

// driver does the work that the core returns in Ready. It has no goroutine and no clock, so that the
// simulation can run it step by step.
type driver struct {
	core  *raft.Core
	store *store
	out   outbox
	note  func(string)
	// awaitFiles is called after an operation that opens files has failed. If it returns true, it has waited, and the
	// driver tries again. Nil: the driver never tries again.
	awaitFiles  func(error) bool
	contradicts func(own, offered Batches) (string, error) // Options.Contradicts

	last string // the note that was logged last
	told int64  // time at which the last note was logged, in ms since 1970
}

// noteInterval is the time in ms before the same note is logged again. Some notes occur 50 times per
// second.
const noteInterval = 10_000

// log() writes a note of the core to the process's log. It skips the note if the previous note was
// equal and was written less than noteInterval ago.
func (d *driver) log(note string, wall int64) {
	if note == d.last && wall >= d.told && wall-d.told < noteInterval {
		return
	}
	d.last, d.told = note, wall
	d.note(note)
}

// decode prepares a message for the core: it splits fetched bytes into entries.
func (d *driver) decode(m raft.Message) raft.Message {
	r, ok := m.Body.(raft.FetchReply)
	if !ok || len(r.Data) == 0 {
		return m
	}
	entries, err := parseEntries(r.Data)
	if err != nil {
		// The batches before the damaged one are used. The damaged batch and all later batches are fetched
		// again.
		d.note(fmt.Sprintf("fetched records of node %d: %v", m.From, err))
	}
	if r.Entries = entries; len(entries) > 0 {
		r.Match = d.store.compare(&entries[0])
	}
	m.Body = r
	return m
}

// persist does the work of one Ready in the order that raft.Ready describes. The parameter `wall` is
// the time in ms since 1970. After an error the node must stop.
func (d *driver) persist(rd *raft.Ready, voters raft.VoterSet, wall int64) error {
	for _, n := range rd.Notes {
		d.log(n, wall)
	}
	if rd.Hard != nil {
		save := func() error { return saveElection(d.store.fs, d.store.dir, *rd.Hard, rd.KRaft, voters) }
		if err := d.retry(save); err != nil {
			return err
		}
	}
	if err := d.store.apply(rd.Log, wall); err != nil {
		return err
	}
	if rd.Chunk != nil {
		if err := d.store.writeChunk(rd.Chunk); err != nil {
			return err
		}
	}
	if err := d.sendAll(rd.Send); err != nil {
		return err
	}
	if rd.MustSync {
		if err := d.retry(d.store.log.Flush); err != nil { // the first flush of an epoch writes the history of epochs
			return err
		}
	}
	return d.sendAll(rd.SendSynced)
}

// retry calls f until it succeeds or awaitFiles returns false.
func (d *driver) retry(f func() error) error {
	err := f()
	for err != nil && d.awaitFiles != nil && d.awaitFiles(err) {
		err = f()
	}
	return err
}

// installed is called after the last chunk of a snapshot was written. It completes the download, unless the snapshot has another history
// than the committed records. The caller must pass the core to the result.
func (d *driver) installed(c *raft.SnapshotChunk, committed raft.History) (func(core *raft.Core, now int64), error) {
	st, err := d.store.install(c.ID, func(r *SnapshotReader) error { return d.checkHistory(r, committed) })
	if other, ok := errors.AsType[otherHistoryError](err); ok {
		return func(core *raft.Core, now int64) { core.SnapshotRefused(string(other), now) }, nil
	}
	if err == nil && st == nil {
		d.note(fmt.Sprintf("snapshot %v arrived damaged", c.ID))
	}
	return func(core *raft.Core, now int64) { core.SnapshotInstalled(st, now) }, err
}

func (d *driver) sendAll(ms []raft.Message) error {
	for _, m := range ms {
		full, err := d.fill(m)
		if err != nil {
			return err
		}
		d.out.send(full)
	}
	return nil
}

// fill adds data from the log or from a snapshot to a reply. The core does not have this data.
func (d *driver) fill(m raft.Message) (raft.Message, error) {
	switch r := m.Body.(type) {
	case raft.FetchReply:
		if !r.Read {
			return m, nil
		}
		data, err := d.store.read(r.ReadFrom, int(clampBytes(r.MaxBytes)), d.store.log.EndOffset())
		if errors.Is(err, partlog.ErrOffsetOutOfRange) {
			err = nil // retention has removed the records; the follower's next fetch is answered with the snapshot
		}
		if err != nil {
			return m, fmt.Errorf("read for a follower at %d: %w", r.ReadFrom, err)
		}
		r.Data = data
		m.Body = r
	case raft.SnapshotReply:
		if r.Err != raft.None {
			return m, nil
		}
		r, err := d.store.readSnapshot(r)
		if err != nil {
			return m, fmt.Errorf("read the snapshot %s for another node: %w", SnapshotName(r.ID), err)
		}
		m.Body = r
	}
	return m, nil
}

// turn does all work that the core has. The arguments are the time of the core's clock and the time in
// ms since 1970. Only the simulation uses this method. Node.turn does the same work, but releases its
// lock while it waits for the disk.
func (d *driver) turn(now, wall int64) error {
	for i := 0; d.core.HasReady(); i++ {
		invariant.Check(i < 1000, "the core does not come to rest")
		d.core.Stamp(wall)
		rd := d.core.Ready()
		voters, _ := d.core.Voters()
		if err := d.persist(&rd, voters, wall); err != nil {
			return err
		}
		d.core.Advance(now)
		if rd.Chunk != nil && rd.Chunk.Last {
			finish, err := d.installed(rd.Chunk, d.core.Committed())
			if err != nil {
				return err
			}
			finish(d.core, now)
		}
	}
	return nil
}

// view is a copy of the part of the core's state that other goroutines need.
type view struct {
	role       raft.Role
	leader     ids.LeaderAndEpoch
	endpoints  []raft.Endpoint
	epochStart ids.Offset
	leadsUntil int64
	contact    raft.Contact
	start      ids.Offset
	end        ids.OffsetAndEpoch
	hw         ids.Offset
	snapshot   ids.OffsetAndEpoch // the latest snapshot
	hasSnap    bool
	voters     raft.VoterSet
	kraft      int16
	committed  raft.History
	stranded   string // see raft.Core.Stranded
}

func viewOf(c *raft.Core) view {
	v := view{role: c.Role(), leader: c.LeaderAndEpoch(), endpoints: c.LeaderEndpoints(), epochStart: c.EpochStart(), leadsUntil: c.LeadsUntil(), contact: c.LastContact(),
		start: c.Start(), end: c.End(), hw: c.HighWatermark(), committed: c.Committed(), stranded: c.Stranded()}
	if c.LeaderInDoubt() { // the broker must not register or send heartbeats at the controller of another history
		v.leader.Leader, v.endpoints = ids.NoNode, nil
	}
	if snaps := c.Snapshots(); len(snaps) > 0 {
		v.snapshot, v.hasSnap = snaps[len(snaps)-1], true
	}
	v.voters, v.kraft = c.Voters()
	return v
}
