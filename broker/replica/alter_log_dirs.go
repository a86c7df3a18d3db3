package replica

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// AlterLogDir starts to move a partition to the log directory at path (KIP-113). It cancels an
// unfinished move to another directory. If the partition is already in the directory at path,
// AlterLogDir does nothing else.
//
// If this broker has no replica of the partition, it remembers the directory and uses it if a replica
// is created later. The error is then ErrNotLeader or ErrUnknownPartition.
// kafka-reassign-partitions.sh needs this: it chooses the directory before it adds the replica.
func (m *Manager) AlterLogDir(tp ids.TopicPartition, path string) error {
	if !retired.FutureNameFits(tp) {
		return fmt.Errorf("%w: %s", ErrNameTooLong, tp.Topic)
	}
	dir, err := m.opts.Logs.DirByPath(path)
	if err != nil {
		return err
	}
	p, err := m.Get(tp)
	// A cancellation adds no replica to the directory. Without it, a copy could fill its new disk.
	if dir.Cordoned() && (err != nil || !p.isLeaving(dir)) {
		return fmt.Errorf("%w: %s", logdir.ErrCordoned, path)
	}
	if err != nil {
		m.opts.Logs.SetPreferredDir(tp, dir)
		return err
	}
	return p.moveTo(dir)
}

func (p *Partition) isLeaving(dir *logdir.Dir) bool {
	if !p.lockUnlessStalled() {
		return false
	}
	defer p.mu.Unlock()
	return p.move != nil && p.dir == dir.ID()
}

// moveTo implements AlterLogDir for a partition of this broker.
func (p *Partition) moveTo(dir *logdir.Dir) error {
	if err := p.refusal(); errors.Is(err, ErrOffline) {
		return fmt.Errorf("%w: %v", err, p.TP())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.offline.Load() {
		return fmt.Errorf("%w: %v", ErrOffline, p.TP())
	}
	if _, err := p.openLogLocked(); err != nil { // before a copy is deleted, which may be all that is left
		return err
	}
	if p.move != nil && p.move.dir != dir {
		if err := p.cancelMoveLocked(true); err != nil {
			return err
		}
	}
	if p.move != nil && p.move.halted { // the cause may have been removed
		p.move.halted = false
		p.m.mover.enqueue(p)
	}
	if p.dir == dir.ID() || p.move != nil {
		return nil
	}
	if off := p.m.opts.Logs.OfflineDirs(); len(off) > 0 { // an offline directory may contain an unfinished copy
		return fmt.Errorf("%w: %v", ErrOffline, off)
	}
	log, dir, err := p.m.opts.Logs.OpenFuture(p.TP(), p.TopicID(), dir, p.topic.settings().Log)
	if err != nil {
		return err
	}
	p.move = &move{log: log, dir: dir}
	p.m.mover.enqueue(p)
	return nil
}

// cancelMoveLocked cancels a move. If the parameter `remove` is true, it also deletes the copy. If the
// new directory was already reported to the controller, the reporter reports the old directory again.
func (p *Partition) cancelMoveLocked(remove bool) error {
	if p.move == nil {
		return nil
	}
	p.move = nil
	p.m.reporter.enqueue(p)
	if !remove {
		return nil
	}
	return p.m.opts.Logs.DropFuture(p.TP())
}

// resumeMove resumes a move to dir that an earlier process began.
func (p *Partition) resumeMove(dir *logdir.Dir) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move == nil && !p.retired.Load() && !p.offline.Load() {
		p.move = &move{dir: dir}
	}
	p.m.mover.enqueue(p)
}

// isMoving reports whether the partition is moving to another log directory. Its log is not
// compacted in the meantime: the cleaner could delete a tombstone that the copy does not
// have yet, and the copy would keep the deleted record.
func (p *Partition) isMoving() bool {
	if !p.lockUnlessStalled() {
		return true
	}
	defer p.mu.Unlock()
	return p.move != nil
}
