package replica

import (
	"fmt"

	"github.com/gregorbroker/gregor/broker/replica/delay"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// role contains the leader and the leader epoch of a partition, as this broker knows them. It is
// immutable.
type role struct {
	leader ids.NodeID
	epoch  ids.LeaderEpoch
	leads  bool // this broker is the leader
	// ledUntil is the time at which this process last stopped leading the partition, in ms, measured with
	// the clock Options.Monotonic. It is 0 if this process never led the partition.
	ledUntil int64
	ledSince int64 // since this time, on the same clock, no other broker has led the partition; only set on a leader
}

// core holds the replication state of one replica, and makes the decisions about it. The state
// consists of the role of this broker, the ISR and the log positions. On the leader it also contains
// the progress of each follower. The methods do no I/O, take no lock and read no clock. Partition
// calls one method for each event.
type core struct {
	self           ids.NodeID
	role           role
	partitionEpoch int32
	replicas, isr  []ids.NodeID // shared with the image, read-only
	elr            []ids.NodeID // the eligible leader replicas (KIP-966), shared with the image too
	// directories are the log directories of the replicas, shared with the image too.
	directories []ids.DirectoryID
	// logOpened is true after the log was opened. Before that, the log end and the high watermark are 0.
	logOpened bool
	// logEnd is the end of the local log. The high watermark is never higher than logEnd.
	logEnd, highWatermark ids.Offset
	// syncDue is true while the leader's log waits for its disk. Only the records before `durable` may then be committed.
	// flushDue is true as well if flush.messages is the cause, which also holds back acks=1.
	syncDue, flushDue bool
	durable           ids.Offset
	// checkpointed is the high watermark of the previous process, as far as the log still has its records. After a
	// crash, only a leader uses it, because the leader's log decides what is committed.
	checkpointed ids.Offset
	// deletedBefore is the offset before which DeleteRecords has deleted all records. It is at most the log start
	// offset, which retention also raises.
	deletedBefore ids.Offset
	// epochStart is the log end at which this broker became leader in the current leader epoch. If the log
	// of a replica ends before this offset, the replica may lack committed records of earlier leaders.
	epochStart ids.Offset
	// followers are the other replicas. It is set on the leader only.
	followers []follower
	// recovering is true after an unclean election, until the controller has recorded that
	// this leader has recovered (KIP-704).
	recovering bool
	// uncleanEpoch is image.Partition.UncleanEpoch.
	uncleanEpoch ids.LeaderEpoch
	// proposed is the ISR that the leader has requested from the controller, nil if no
	// request is pending.
	proposed []ids.NodeID
	// proposedEpochs are the broker epochs of the processes that the leader had judged when it made the proposal
	// (KIP-903). A retry must repeat them, because a restarted follower may have lost the records.
	proposedEpochs []int64
}

// conditions are the inputs of a decision that are not part of the core's state.
type conditions struct {
	now     int64 // ms
	minISR  int   // min.insync.replicas of the topic
	maxLag  int64 // replica.lag.time.max.ms
	brokers *image.Cluster
	fetches *fetchTimes
	// stalled is set while the leader's own disk stalls. Followers may then lag through no fault of theirs. They stay in
	// the ISR, because one of them must take over if the disk fails.
	stalled bool
	// cutOff are the followers to drop that cannot connect to this broker.
	cutOff []ids.NodeID
	// allowances has the followers to drop that still copy records: they are slow, or stall.
	allowances map[ids.NodeID]*delay.Allowance
	delays     *Delays
}

// transition describes how a change of the metadata has changed the role.
type transition struct {
	began, ended bool // this broker's leadership has begun or ended
	newEpoch     bool
	// skippedEpoch is set if this broker has not seen the previous leader epoch. Another broker may have been
	// the leader in it.
	skippedEpoch bool
}

// assign applies the registration p of the partition. p is nil when the partition is no
// longer on this broker. Metadata is applied in order, so a lower leader epoch is a bug.
func (c *core) assign(p *image.Partition, x *conditions) transition {
	next := role{leader: ids.NoNode, epoch: c.role.epoch}
	if p != nil {
		invariant.Check(p.LeaderEpoch >= c.role.epoch, "leader epoch falls from %d to %d", c.role.epoch, p.LeaderEpoch)
		next = role{leader: p.Leader, epoch: p.LeaderEpoch, leads: p.Leader == c.self}
		if p.PartitionEpoch != c.partitionEpoch {
			c.proposed = nil // the proposal was accepted, or another change has made it outdated
		}
		c.partitionEpoch, c.replicas, c.isr, c.elr, c.recovering = p.PartitionEpoch, p.Replicas, p.ISR, p.ELR, p.Recovering
		c.directories, c.uncleanEpoch = p.Directories, p.UncleanEpoch
	}
	t := transition{
		began:    next.leads && !c.role.leads,
		ended:    !next.leads && c.role.leads,
		newEpoch: next.epoch != c.role.epoch,

		skippedEpoch: next.epoch > c.role.epoch+1,
	}
	if next.ledUntil = c.role.ledUntil; t.ended {
		next.ledUntil = x.now
	}
	if next.ledSince = c.role.ledSince; t.began || t.skippedEpoch {
		next.ledSince = x.now
	}
	c.role = next
	if t.began || t.newEpoch {
		c.epochStart, c.proposed = c.logEnd, nil
	}
	if t.began {
		c.highWatermark = max(c.highWatermark, c.checkpointed)
	}
	c.trackFollowers(t, x)
	return t
}

// onOpen is called after the log was opened, and sets the positions. The parameter `checkpointed` is
// the high watermark from the checkpoint file. This offset may be outside the log.
//
// After a power cut, a follower's log may have records again that were truncated and not flushed since. So a
// follower regards only the records before the recovery point as committed, until its first fetch.
func (c *core) onOpen(start, end, recovered, checkpointed ids.Offset, x *conditions) {
	c.logOpened, c.deletedBefore, c.logEnd, c.epochStart = true, start, end, end
	c.checkpointed = min(max(checkpointed, start), end)
	c.highWatermark = c.checkpointed
	if !c.role.leads {
		c.highWatermark = max(min(c.checkpointed, recovered), start)
	}
	c.advanceHighWatermark(x)
}

// onAppend is called after an append on the leader. It stores the new log end and reports whether the
// high watermark has advanced.
func (c *core) onAppend(end ids.Offset, bytes int, x *conditions) bool {
	if end < c.logEnd { // without this condition, invariant.Check would allocate its arguments on every call
		invariant.Check(false, "log end falls from %d to %d", c.logEnd, end)
	}
	for i := range c.followers {
		if f := &c.followers[i]; f.end == c.logEnd { // the follower was caught up until this append
			f.caughtUpAt = max(f.caughtUpAt, x.fetches.last(f.id))
		}
		c.followers[i].awaitAppend(end, int64(bytes), x)
	}
	c.logEnd = end
	return c.advanceHighWatermark(x)
}

// onTruncate is called after the log was truncated, and sets the new log end. The high watermark
// decreases only if committed records were removed, after an unclean election.
func (c *core) onTruncate(end ids.Offset) {
	c.logEnd, c.highWatermark, c.checkpointed = end, min(c.highWatermark, end), min(c.checkpointed, end)
}

// checkEpoch compares the leader epoch in a request with the current one (KIP-320). NoEpoch
// always matches.
func (r role) checkEpoch(current ids.LeaderEpoch) error {
	switch {
	case current == ids.NoEpoch || current == r.epoch:
		return nil
	case current < r.epoch:
		return fmt.Errorf("%w: %d is older than the current epoch %d", ErrFencedEpoch, current, r.epoch)
	}
	return fmt.Errorf("%w: %d is newer than this broker's epoch %d", ErrUnknownEpoch, current, r.epoch)
}

// checkLeader returns an error if this broker does not lead the partition, or if the leader epoch in a
// request is not the current one. NoEpoch always matches.
func (r role) checkLeader(current ids.LeaderEpoch) error {
	if err := r.checkEpoch(current); err != nil {
		return err
	}
	if !r.leads {
		return ErrNotLeader
	}
	return nil
}

// checkAppend returns an error if the append must be refused. If min.insync.replicas is larger than
// the number of replicas, all replicas must be in sync, as in Kafka.
func (c *core) checkAppend(o AppendOptions, minISR int) error {
	if !c.role.leads {
		return ErrNotLeader
	}
	if o.Epoch != ids.NoEpoch && o.Epoch != c.role.epoch {
		return fmt.Errorf("%w: append of epoch %d in epoch %d", ErrNotLeader, o.Epoch, c.role.epoch)
	}
	if need := min(minISR, len(c.replicas)); o.Acks == -1 && len(c.isr) < need {
		return fmt.Errorf("%w: %d in sync, %d needed", ErrNotEnoughReplicas, len(c.isr), need)
	}
	return nil
}
