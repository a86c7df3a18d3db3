package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// step is work on one partition that takes the locks of the partition or of its log. These locks are held during writes,
// so a step waits indefinitely if the disk hangs.
type step struct {
	key   stepKey
	do    func()
	round *round // nil if nobody waits for the step
}

// stepKey identifies a partition. It has the topic's id, so that a new topic does not wait for a deleted one of the same
// name; see leaving_logs.go.
type stepKey struct {
	topic ids.TopicID
	index int32
}

// round has the steps of one call of runSteps that have not ended.
type round struct {
	left atomic.Int64
	done chan struct{}
}

// stepQueues has the steps that have not ended.
type stepQueues struct {
	disks *Disks
	late  atomic.Int32 // number of late queues

	mu    sync.Mutex // guards the map and its queues; no other lock is acquired while mu is held
	byKey map[stepKey]*stepQueue
}

type stepQueue struct {
	steps   []step
	running bool // a goroutine runs the steps
	late    bool // runSteps has returned without them
}

// runSteps runs steps, those of one partition in order and after its earlier ones. It returns when all have ended, or when
// the rest waits for a stalled disk. The rest then runs when the disk answers.
func (all *stepQueues) runSteps(steps []step) {
	if !all.disks.supervised {
		for _, s := range steps {
			s.do()
		}
		return
	}
	r := all.add(steps)
	if r == nil {
		return
	}
	go func() {
		for _, s := range steps {
			all.run(s.key)
		}
	}()
	if all.awaitRound(r) {
		return
	}
	for _, s := range steps { // it is not known which of the others would wait too
		go all.run(s.key)
	}
	if !all.awaitRound(r) {
		all.markLate(steps)
	}
}

// eachStep runs f as a step for each partition that `want` selects.
func (m *Manager) eachStep(want func(*Partition) bool, f func(*Partition)) {
	var steps []step
	for p := range m.Each {
		if want == nil || want(p) {
			steps = append(steps, p.step(f))
		}
	}
	m.queues.runSteps(steps)
}

func (p *Partition) step(f func(*Partition)) step {
	return step{key: stepKey{p.TopicID(), p.index}, do: func() { f(p) }}
}

// awaitRound returns true when all steps have ended, and false when they make no progress while a disk is stalled.
func (all *stepQueues) awaitRound(r *round) bool {
	left := r.left.Load()
	for look := time.NewTimer(logdir.StallInterval); ; look.Reset(logdir.StallInterval) {
		select {
		case <-r.done:
			look.Stop()
			return true
		case <-look.C:
		}
		was := left
		if left = r.left.Load(); all.disks.anyStalled() && left == was {
			return false
		}
	}
}

// add queues steps and returns their round. It returns nil if there is nothing to wait for.
func (all *stepQueues) add(steps []step) (r *round) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range steps {
		if all.byKey == nil {
			all.byKey = make(map[stepKey]*stepQueue, len(steps))
		}
		q := all.byKey[s.key]
		if q == nil {
			q = &stepQueue{}
			all.byKey[s.key] = q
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

// run runs the steps of a partition, unless another goroutine does so.
func (all *stepQueues) run(key stepKey) {
	all.mu.Lock()
	defer all.mu.Unlock()
	q := all.byKey[key]
	if q == nil || q.running {
		return
	}
	for q.running = true; len(q.steps) > 0; q.steps = q.steps[1:] {
		s := q.steps[0]
		all.mu.Unlock()
		s.do()
		all.mu.Lock()
		if s.round != nil && s.round.left.Add(-1) == 0 {
			close(s.round.done)
		}
	}
	if q.late {
		all.late.Add(-1)
	}
	if delete(all.byKey, key); len(all.byKey) == 0 {
		all.byKey = nil // a map never shrinks
	}
}

func (all *stepQueues) markLate(steps []step) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range steps {
		if q := all.byKey[s.key]; q != nil && !q.late {
			q.late = true
			all.late.Add(1)
		}
	}
}

// outdated reports whether the metadata has taken the leadership away, and the step that applies this is late.
func (p *Partition) outdated() bool {
	if p.m.queues.late.Load() == 0 {
		return false
	}
	t := p.m.Image().Topics.ByID(p.TopicID())
	return t == nil || t.Partition(p.index) == nil || t.Partition(p.index).Leader != p.m.opts.Node
}
