package disks

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// Step is work on one partition that takes the locks of the partition or of its log. These locks are held during
// writes, so a step waits indefinitely if the disk hangs.
type Step struct {
	// Key has the topic's id, so that a new topic does not wait for a deleted one of the same name.
	Key ids.TopicIDPartition
	Do  func()

	round *round // nil if nobody waits for the step
}

// round has the steps of one call of Run that have not ended.
type round struct {
	left atomic.Int64
	done chan struct{}
}

// StepRunner runs steps in order for each partition, and does not wait for those on a stalled disk.
type StepRunner struct {
	disks *Set
	late  atomic.Int32 // number of late queues

	mu    sync.Mutex // guards the map and its queues; no other lock is acquired while mu is held
	byKey map[ids.TopicIDPartition]*stepQueue
}

type stepQueue struct {
	steps   []Step
	running bool // a goroutine runs the steps
	late    bool // Run has returned without them
}

// NewStepRunner returns a runner for partitions on these disks.
func NewStepRunner(ds *Set) *StepRunner { return &StepRunner{disks: ds} }

// AnyLate reports whether Run has returned without steps that still have not ended.
func (all *StepRunner) AnyLate() bool { return all.late.Load() != 0 }

// Run runs steps, those of one partition in order and after its earlier ones. It returns when all have ended, or when
// the rest waits for a stalled disk. The rest then runs when the disk answers.
func (all *StepRunner) Run(steps []Step) {
	if !all.disks.opts.Supervised {
		for _, s := range steps {
			s.Do()
		}
		return
	}
	r := all.add(steps)
	if r == nil {
		return
	}
	go func() {
		for _, s := range steps {
			all.runQueue(s.Key)
		}
	}()
	if all.awaitRound(r) {
		return
	}
	for _, s := range steps { // it is not known which of the others would wait too
		go all.runQueue(s.Key)
	}
	if !all.awaitRound(r) {
		all.markLate(steps)
	}
}

// awaitRound returns true when all steps have ended, and false when they make no progress while a disk is stalled.
func (all *StepRunner) awaitRound(r *round) bool {
	left := r.left.Load()
	for look := time.NewTimer(logdir.StallInterval); ; look.Reset(logdir.StallInterval) {
		select {
		case <-r.done:
			look.Stop()
			return true
		case <-look.C:
		}
		was := left
		if left = r.left.Load(); all.disks.AnyStalled() && left == was {
			return false
		}
	}
}

// add queues steps and returns their round. It returns nil if there is nothing to wait for.
func (all *StepRunner) add(steps []Step) (r *round) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range steps {
		if all.byKey == nil {
			all.byKey = make(map[ids.TopicIDPartition]*stepQueue, len(steps))
		}
		q := all.byKey[s.Key]
		if q == nil {
			q = &stepQueue{}
			all.byKey[s.Key] = q
		}
		if !q.late {
			if r == nil {
				r = &round{done: make(chan struct{})}
			}
			s.round = r
			r.left.Add(1)
		}
		q.steps = append(q.steps, s)
	}
	return r
}

// runQueue runs the steps of a partition, unless another goroutine does so.
func (all *StepRunner) runQueue(key ids.TopicIDPartition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byKey[key]
	if q == nil || q.running {
		return
	}
	for q.running = true; len(q.steps) > 0; q.steps = q.steps[1:] {
		s := q.steps[0]
		all.mu.Unlock()
		s.Do()
		all.mu.Lock()
		if s.round != nil && s.round.left.Add(-1) == 0 {
			close(s.round.done)
		}
	}
	if q.late {
		all.late.Add(-1)
	}
	delete(all.byKey, key)
	if len(all.byKey) == 0 {
		all.byKey = nil // a map never shrinks
	}
}

func (all *StepRunner) markLate(steps []Step) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range steps {
		if q := all.byKey[s.Key]; q != nil && !q.late {
			q.late = true
			all.late.Add(1)
		}
	}
}
