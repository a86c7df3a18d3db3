package replica

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// ErrPolicy: cleanup.policy does not contain "delete", so records cannot be deleted by
// offset.
var ErrPolicy = errors.New("cleanup.policy does not allow deleting records")

// DeleteRecords deletes the records before an offset: it advances the log start offset to this offset.
// NoOffset stands for the high watermark. DeleteRecords has no effect if the log already starts at the
// offset or later. It returns the log start offset.
//
// `source` is the value of extensions.MirrorTag, or nil. A mirror follows the log start of its source with any cleanup.policy.
func (p *Partition) DeleteRecords(before ids.Offset, source *string) (ids.Offset, error) {
	if err := p.refusal(); err != nil {
		return ids.NoOffset, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.May(authority.Destroy, ids.NoEpoch); err != nil {
		return ids.NoOffset, err
	}
	log, err := p.integrity.unlessInDoubt(p.openLogLocked())
	if err != nil {
		return ids.NoOffset, err
	}
	if c := log.Config(); source != nil {
		err = p.topic.source.checkTag(*source)
	} else if c.Compact && !c.Delete {
		err = fmt.Errorf("%w: %v", ErrPolicy, p.TP())
	}
	if err != nil {
		return ids.NoOffset, err
	}
	if before == ids.NoOffset {
		before = p.core.highWatermark
	}
	if before < 0 || before > p.core.highWatermark {
		return ids.NoOffset, fmt.Errorf("%w: delete before %d, high watermark %d", partlog.ErrOffsetOutOfRange, before, p.core.highWatermark)
	}
	if err := p.deleteBeforeLocked(log, before); err != nil {
		return ids.NoOffset, err
	}
	p.tierChanged()
	return log.StartOffset(), nil
}

// deleteBeforeLocked raises the log start offset of a leader.
func (p *Partition) deleteBeforeLocked(log *partlog.Log, before ids.Offset) error {
	if _, err := log.AdvanceStartOffset(before); err != nil {
		return p.handleLogErrorLocked(err)
	}
	p.core.deletedBefore = max(p.core.deletedBefore, before)
	p.publishLocked(log, true)
	p.Waiters.Wake(0, wait.HighWatermark, false) // the next response tells followers the new log start offset
	return nil
}

// SaveLogStarts saves the log start offsets of partitions, so that deleted records do not return after a crash. It
// must be called before a deletion is confirmed.
func (m *Manager) SaveLogStarts(partitions []ids.TopicPartition) error {
	return m.opts.Logs.SaveLogStarts(partitions)
}

// saveStartsOfLeaders saves the log start offsets of partitions that this broker leads. If this broker is the last
// leader before a crash of all replicas, it will lead again with the saved offset.
func (m *Manager) saveStartsOfLeaders(led []image.LocalPartition) {
	partitions := make([]ids.TopicPartition, len(led))
	for i, l := range led {
		partitions[i] = ids.TopicPartition{Topic: l.Topic.Name, Partition: l.Index}
	}
	if err := m.SaveLogStarts(partitions); err != nil {
		m.log.Error("Cannot save log start offsets; deleted records may return after a crash", zap.Error(err))
	}
}

// pendingDeletion is a DeleteRecords request. It waits until all replicas have deleted the records below the
// offset upTo.
type pendingDeletion struct {
	upTo ids.Offset
	done func(error)
}

// WhenDeleted waits until the logs of all replicas on live brokers start at the offset upTo or later.
// Then it calls done(nil). If this broker no longer leads the partition, it calls done() with an
// error. The call may happen before WhenDeleted returns.
//
// WhenDeleted also waits for eligible leader replicas (KIP-966) whose brokers are down. Apache Kafka does not
// wait for them, and the deleted records return if such a replica becomes the leader.
func (p *Partition) WhenDeleted(upTo ids.Offset, done func(error)) {
	x := p.conditions()
	p.mu.Lock()
	wait := p.core.role.leads && p.core.lowWatermark(upTo, &x) < upTo
	if wait {
		p.deletions = append(p.deletions, pendingDeletion{upTo, done})
	}
	p.mu.Unlock()
	if !wait {
		done(p.May(authority.Lead, ids.NoEpoch))
	}
}

// takeDeletionsLocked removes and returns the deletions that all replicas have completed. If `all` is
// true, it removes and returns all deletions.
func (p *Partition) takeDeletionsLocked(x *conditions, all bool) (done []pendingDeletion) {
	rest := p.deletions[:0]
	for _, d := range p.deletions {
		if all || p.core.lowWatermark(d.upTo, x) >= d.upTo {
			done = append(done, d)
		} else {
			rest = append(rest, d)
		}
	}
	p.deletions = rest
	return done
}
