package raft

import "github.com/gregorbroker/gregor/protocol/ids"

// HardState is the content of quorum-state, which must survive a crash.
type HardState struct {
	Epoch  ids.LeaderEpoch
	Leader ids.NodeID // NoNode when unknown
	Voted  ReplicaKey // ID is NoNode if the node has not voted in Epoch
}

// LogOp is one change of the log. Exactly one field is set.
type LogOp struct {
	Append   *Entry
	Truncate *ids.Offset // remove all records from this offset on
}

// SnapshotChunk is a part of a snapshot that is being downloaded. The driver writes it to the partial
// file, at the offset Position. If Last is set, the driver then flushes and checks the file, replaces
// the log by the snapshot and calls SnapshotInstalled.
type SnapshotChunk struct {
	ID       ids.OffsetAndEpoch
	Position int64
	Data     []byte
	Last     bool
}

// Ready is the work for the driver. The driver does it in the order of the fields, and then calls
// Advance.
//
// A vote, an epoch, or the log end in a voter's fetch must be on disk before the node sends a message
// that contains it. These messages are in SendSynced. A leader may send records before it has flushed
// them, because its own copy counts for the high watermark only after Advance.
type Ready struct {
	Hard       *HardState // write quorum-state: write a file, flush it, rename it, flush the folder
	KRaft      int16      // level of kraft.version, which determines the format of quorum-state
	Log        []LogOp    // changes of the log, in this order; the driver encodes control entries
	Chunk      *SnapshotChunk
	Send       []Message // send after the writes, without waiting for the flush
	MustSync   bool      // flush the log
	SendSynced []Message // send after the flush
	// HighWatermark is the offset after the last committed record.
	HighWatermark ids.Offset
	// Leader is the current leader. If this node is the leader, the Listener is informed only when
	// HighWatermark is greater than EpochStart.
	Leader     ids.LeaderAndEpoch
	EpochStart ids.Offset
	// Notes are messages for the process's log.
	Notes []string
}

// Empty reports whether there is nothing to write or to send. Even then, HighWatermark and Leader may
// have changed.
func (r *Ready) Empty() bool {
	return r.Hard == nil && len(r.Log) == 0 && r.Chunk == nil && len(r.Send) == 0 && !r.MustSync && len(r.SendSynced) == 0
}

// output collects the work for the next Ready.
type output struct {
	hardDirty bool
	ops       []LogOp
	chunk     *SnapshotChunk
	now       []Message
	synced    []Message
	notes     []string
}

// HasReady reports whether there is work for the driver.
func (c *Core) HasReady() bool {
	o := &c.out
	return o.hardDirty || len(o.ops) > 0 || o.chunk != nil || len(o.now) > 0 || len(o.synced) > 0 || len(o.notes) > 0
}

// Ready returns the work for the driver. After Ready, the driver must call Advance before it calls
// Step again.
func (c *Core) Ready() Ready {
	o := c.out
	c.out = output{}
	for _, list := range [][]Message{o.now, o.synced} {
		for i := range list {
			if m := &list[i]; m.History == nil { // a reply
				m.History = c.historyFor(m.Body)
			}
		}
	}
	r := Ready{Log: o.ops, Chunk: o.chunk, Send: o.now, SendSynced: o.synced, Notes: o.notes, KRaft: c.log.kraftVersion()}
	if o.hardDirty {
		h := c.hard
		r.Hard = &h
		// The reply to a fetch carries the epoch, so it must wait until the epoch is on disk.
		r.Send, r.SendSynced = nil, append(r.Send, r.SendSynced...)
	}
	r.MustSync = c.cfg.CanBeVoter && len(o.ops) > 0
	r.HighWatermark, r.Leader = c.hw, c.LeaderAndEpoch()
	if l, ok := c.role.(*leader); ok {
		r.EpochStart = l.epochStart
	}
	return r
}

// Advance informs the core that the driver has done the work of the last Ready.
func (c *Core) Advance(now int64) {
	c.stable = c.log.End
	if l, ok := c.role.(*leader); ok {
		l.afterFlush(c, now)
	}
	c.poll(now)
}
