package replica

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/throttle"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
)

// Errors of AlterLogDir in addition to those of package logdir.
var (
	// ErrNameTooLong: the directory name of the copy would exceed the limit of the file
	// system.
	ErrNameTooLong = errors.New("the topic name is too long")
)

const (
	// moveChunk is the maximum number of bytes copied in one step. The last step, which
	// blocks producers, also copies about this much.
	moveChunk = 1 << 20
	// movePause is the time until the next attempt, if a copy has failed because the disk was full or too
	// many files were open.
	movePause = time.Second
	// moveWait is the maximum time that the mover waits before it checks the rate limit again. A higher
	// limit therefore takes effect soon.
	moveWait = time.Second
)

// move is the state of a partition that moves to another log directory (KIP-113). It is
// guarded by Partition.mu.
//
//	copying ──the copy has caught up──▶ reported: the controller is asked to record the new directory
//	reported ──the metadata names the new directory──▶ the rest is copied under the lock, and the logs are swapped
//	any ──another target, deletion, a failed directory──▶ cancelled; the reporter reports the old directory again
type move struct {
	log      *partlog.Log // the copy; nil if an earlier process began the copy and this process has not opened it yet
	dir      *logdir.Dir
	reported bool
	// halted is set after a permanent error, such as a damaged batch. The move stops, and both
	// logs are kept.
	halted bool
}

// mover copies partitions to other log directories, one chunk of each partition in turn.
// Its goroutine starts with the first move and sleeps while no partition moves.
type mover struct {
	logs       *logdir.Set
	broker     *brokerConfig
	workers    *workers.Group
	log        *zap.Logger
	clock      func() int64
	saveStarts func([]ids.TopicPartition) error
	replays    func() bool // the metadata may be old
	caughtUp   <-chan struct{}
	wake       chan struct{}      // capacity 1
	progress   *workstate.Tracker // unfinished until a round of steps has met no lack of space

	mu      sync.Mutex // guards list and running; no other lock is acquired while mu is held
	list    map[*Partition]struct{}
	running bool

	stepping sync.Map          // of the *Partition whose step has not ended
	buffers  sync.Pool         // of *[]byte
	rate     throttle.Throttle // only the mover's goroutine uses it
}

func newMover(m *Manager) *mover {
	return &mover{logs: m.opts.Logs, broker: &m.broker, workers: m.workers, log: m.log, clock: m.opts.Clock,
		saveStarts: m.SaveLogStarts,
		replays:    m.replays, caughtUp: m.caughtUp, wake: make(chan struct{}, 1), list: map[*Partition]struct{}{},
		progress: &m.work.moves, buffers: sync.Pool{New: func() any { return new([]byte) }}}
}

// enqueue adds the partition p to the queue of the mover.
func (v *mover) enqueue(p *Partition) {
	v.mu.Lock()
	v.list[p] = struct{}{}
	if !v.running && !v.workers.Stopping() {
		v.running = true
		v.workers.Go(v.run)
	}
	v.mu.Unlock()
	select {
	case v.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
}

// takeQueue empties the queue and returns its partitions.
func (v *mover) takeQueue() (out []*Partition) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for p := range v.list {
		out = append(out, p)
		delete(v.list, p)
	}
	return out
}

// run is the loop of the mover's goroutine. It copies queued partitions until the manager stops.
func (v *mover) run() {
	for v.replays() { // old metadata may have an earlier topic of the same name, for which the log would become stray
		select {
		case <-v.workers.Stopped():
			return
		case <-v.caughtUp:
		case <-time.After(movePause / 10): // the registration comes earlier, and has no signal
		}
	}
	for {
		select {
		case <-v.workers.Stopped():
			return
		case <-v.wake:
		}
		for list := v.takeQueue(); len(list) > 0 && !v.workers.Stopping(); list = v.takeQueue() {
			if !v.stepAll(list) {
				return
			}
		}
	}
}

// stepAll makes one step for each partition. It returns false if the manager stops in the
// meantime.
func (v *mover) stepAll(list []*Partition) bool {
	starved, lacksSpace := len(list) > 0, false
	v.progress.Begin(0)
	for _, p := range list {
		n, again, err := v.stepUnlessStalled(p)
		if err != nil {
			v.progress.Fail()
		}
		switch {
		case err == nil && again:
			v.enqueue(p)
			starved = false
		case isShortage(err):
			lacksSpace = true
			v.enqueue(p)
		case err == nil:
			starved = false
			if p.m.disks.Separated() { // the partition may be on another disk by now
				p.m.steps.Run([]disks.Step{p.step(p.m.fetchers.Assigned)})
			}
		}
		v.rate.SetRate(float64(v.moveRate()))
		if !v.workers.Pause(min(v.rate.Add(n, time.Now()), moveWait)) {
			return false
		}
	}
	if !lacksSpace {
		v.progress.Finish()
	}
	return !starved || v.workers.Pause(movePause)
}

// moveRate returns replica.alter.log.dirs.io.max.bytes.per.second.
func (v *mover) moveRate() int64 {
	return max(v.broker.Load().Long(prop.ReplicaAlterLogDirsIOMaxBytesPerSecond), 1)
}

// stepUnlessStalled is like step. While a disk hangs, a slow step continues in the background, so that it stops no other move.
func (v *mover) stepUnlessStalled(p *Partition) (int, bool, error) {
	if _, running := v.stepping.LoadOrStore(p, nil); running {
		return 0, false, nil
	}
	var (
		n     int
		again bool
		err   error
	)
	throttled := v.rate.Add(0, time.Now()) > moveWait
	done, gaveUp := make(chan struct{}), make(chan struct{})
	v.workers.Go(func() {
		if n, again, err = v.step(p, throttled); err != nil && !isShortage(err) {
			v.log.Error("Cannot copy a partition to another log directory", zap.Stringer("partition", p.TP()), zap.Error(err))
		}
		v.stepping.Delete(p)
		select {
		case done <- struct{}{}:
		case <-gaveUp:
			v.enqueue(p)
		}
	})
	if logdir.Await(done, p.m.disks.AnyStalled) {
		return n, again, err
	}
	close(gaveUp)
	return 0, false, nil
}

// step continues the move of one partition. It returns the number of bytes copied, and reports whether
// the next step can follow at once.
func (v *mover) step(p *Partition, throttled bool) (n int, again bool, err error) {
	p.mu.Lock()
	mv, source := p.move, p.log.Load()
	if mv == nil || mv.halted || p.retired.Load() || p.offline.Load() {
		p.mu.Unlock()
		return 0, false, nil
	}
	if source == nil {
		source, err = p.openLogLocked()
	}
	if err == nil && mv.log == nil {
		mv.log, mv.dir, err = v.logs.OpenFuture(p.TP(), p.TopicID(), mv.dir, p.topic.settings().Log)
	}
	p.mu.Unlock()
	if err != nil {
		return 0, false, v.failed(p, mv, err)
	}
	if throttled {
		return 0, true, nil
	}
	n, reached, err := v.copy(source, mv.log, int(min(moveChunk, v.moveRate())))
	if err != nil {
		return n, false, v.failed(p, mv, err)
	}
	mv.log.AppendedOld(n)
	if !reached {
		return n, true, nil
	}
	if again, err = v.finish(p, mv); err != nil {
		err = v.failed(p, mv, err)
	}
	return n, again, err
}

// isShortage reports whether err means a lack of disk space or file descriptors.
func isShortage(err error) bool {
	return errors.Is(err, partlog.ErrDiskFull) || errors.Is(err, syscall.ENOSPC) || vfs.Unavailable(err)
}

// failed() is called when copying a partition has returned an error. If the error is temporary, the
// mover tries again later. Any other error stops the move.
func (v *mover) failed(p *Partition, mv *move, err error) error {
	if isShortage(err) {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move != mv || errors.Is(err, partlog.ErrClosed) {
		return nil // the move was cancelled in the meantime
	}
	mv.halted = true
	return err
}

// copy appends the next chunk of the log `source` to the log `dst`, and returns the chunk's size. It
// also reports whether `dst` contains all records that `source` had when the step began.
func (v *mover) copy(source, dst *partlog.Log, most int) (n int, reached bool, err error) {
	truncations := source.TruncationCount()
	if err := v.alignPrefix(source, dst); err != nil {
		return 0, false, err
	}
	end := source.EndOffset()
	buf := v.buffers.Get().(*[]byte)
	defer v.buffers.Put(buf)
	b, err := readChunk(buf, source, dst.EndOffset(), end, most)
	removed := errors.Is(err, partlog.ErrOffsetOutOfRange) || errors.Is(err, partlog.ErrChanged)
	switch {
	case source.TruncationCount() != truncations || removed:
		return 0, false, nil // records were removed from `source` in the meantime; the next step aligns the logs again
	case err != nil || len(b) == 0:
		return 0, dst.EndOffset() >= end, err
	}
	info, err := dst.AppendAsFollower(b, math.MaxInt32)
	if err == nil {
		dst.SetArrival(info.FirstOffset, source.ArrivalAt(info.LastOffset))
	}
	return len(b), dst.EndOffset() >= end, err
}

// readChunk returns the batches of a log between two offsets, at most `most` bytes or one batch. The result
// uses the buffer.
func readChunk(buf *[]byte, log *partlog.Log, from, to ids.Offset, most int) ([]byte, error) {
	s, err := log.Read(from, most, to, true)
	defer s.Release()
	if err != nil || s.Len == 0 {
		return nil, err
	}
	if err := log.Verify(s); err != nil { // the copy would refuse the batch too, but not start its repair
		return nil, err
	}
	if cap(*buf) < s.Len {
		*buf = make([]byte, s.Len)
	}
	b := (*buf)[:s.Len]
	if len(b) > 4*moveChunk {
		*buf = nil // do not keep the buffer of one huge batch
	}
	if _, err := s.ReadAt(b, 0); err != nil {
		return nil, fmt.Errorf("copy %v: %w", log.TP(), err)
	}
	return b, nil
}

// alignPrefix removes the records from the log `dst` that the log `source` no longer has, for example
// because `source` was truncated. After this, `dst` is a prefix of `source` again, with the same log
// start offset. Retention has removed the segments before this offset from `source`, so alignPrefix
// removes them from `dst`.
func (v *mover) alignPrefix(source, dst *partlog.Log) error {
	if err := truncateToSource(source, dst); err != nil {
		return err
	}
	start := source.StartOffset()
	if local := source.LocalStartOffset(); dst.StartOffset() > start || dst.LocalStartOffset() > local || dst.EndOffset() < local {
		if start == local {
			return dst.TruncateFullyAndStartAt(start)
		}
		older, err := source.RemotePart()
		if err != nil {
			return err
		}
		return dst.RestartAfter(older)
	}
	if dst.StartOffset() == start {
		return nil
	}
	// Save the start offset of `source` first. Otherwise `source` could begin before `dst` after a crash, and
	// the whole copy would be removed.
	if err := v.saveStarts([]ids.TopicPartition{source.TP()}); err != nil {
		return err
	}
	if _, err := dst.AdvanceStartOffset(start); err != nil {
		return err
	}
	_, err := dst.ApplyRetention(v.clock(), start)
	return err
}

// truncateToSource removes the records at the end of the log `dst` that the log `source` does not have.
// It compares the leader epochs in the same way as a follower and its leader do (KIP-279): after each
// truncation it compares an earlier epoch, until both logs have the last epoch of `dst`.
func truncateToSource(source, dst *partlog.Log) error {
	for {
		last, _ := dst.LatestEpoch()
		at := source.EndOffsetForEpoch(last)
		if at.Epoch == ids.NoEpoch { // `source` has only earlier epochs, or one of the logs has no epochs
			at = source.EndOffsetAndEpoch()
		}
		if err := dst.TruncateTo(divergence(dst, at)); err != nil {
			return err
		}
		if last == ids.NoEpoch || at.Epoch == ids.NoEpoch || at.Epoch == last {
			return nil
		}
	}
}

// finish completes a move whose copy has caught up. It first asks the controller to record the new
// directory. Once the metadata names the new directory, finish copies the remaining records and swaps
// the logs. If too many records remain for one step, finish returns true. Then the mover continues to
// copy, and calls finish again later.
func (v *mover) finish(p *Partition, mv *move) (again bool, err error) {
	named := p.metadataNamesDir(mv.dir.ID())
	if named {
		if err := mv.log.Flush(); err != nil { // so that the flush under the lock is short
			return false, v.failed(p, mv, err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	source := p.log.Load()
	if p.move != mv || source == nil || p.retired.Load() || p.offline.Load() {
		return false, nil
	}
	mv.reported = true
	if !named {
		p.m.reporter.enqueue(p)
		return false, nil // Apply enqueues the partition when the metadata names the directory
	}
	// Producers are blocked by p.mu. The first iteration copies the records that were appended since the
	// last step. The second iteration copies a last batch that did not fit into the first chunk.
	reached := false
	for range 2 {
		if _, reached, err = v.copy(source, mv.log, moveChunk); err != nil {
			return false, err
		}
	}
	if !reached || mv.log.EndOffset() != source.EndOffset() {
		return true, nil
	}
	return false, p.promoteLocked(mv)
}

// metadataNamesDir reports whether dir is the directory of the partition p in the metadata. It returns
// true if the metadata does not contain directories.
func (p *Partition) metadataNamesDir(dir ids.DirectoryID) bool {
	if p.m.opts.Controller == nil || !p.m.Image().Features.MetadataVersion().SupportsDirectories() {
		return true
	}
	t := p.m.Image().Topics.ByID(p.TopicID())
	if t == nil || t.Partition(p.index) == nil {
		return false
	}
	noted, here := t.Partition(p.index).DirectoryOf(p.m.opts.Node)
	return here && noted == dir
}

// promoteLocked replaces the partition's log by the copy. Requests that already read the old log can
// finish.
func (p *Partition) promoteLocked(mv *move) error {
	log, dir, err := p.m.opts.Logs.Promote(p.TP())
	if err != nil {
		return err
	}
	p.move = nil
	p.setDirectoryLocked(dir.ID())
	if p.core.role.leads {
		if err := beginEpoch(log, p.core.role.epoch); err != nil {
			return err
		}
	}
	p.publishLocked(log, true)
	p.log.Store(log)
	p.refreshConfig(log)
	log.OnDamage(p.requestRepair)
	p.m.log.Info("Moved a partition to another log directory", zap.Stringer("partition", p.TP()), zap.String("dir", dir.Path))
	p.m.reporter.opened(p, p.dir)
	return nil
}
