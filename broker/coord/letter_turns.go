package coord

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Limits for the batches of letters that are in memory. Each needs about 2 MiB while it is read and sent.
const (
	turnsInAll        = 8
	turnsPerPartition = 2
	// slowTurn is the time after which a turn counts only for its partition, so that a dead-letter partition that
	// does not answer holds no other one back.
	slowTurn = time.Second
)

// letterTurns limits the memory for letters. When a dead-letter topic becomes writable, all share partitions with
// waiting letters begin to copy their records at the same time.
type letterTurns struct {
	all chan struct{}

	mu         sync.Mutex
	partitions map[ids.TopicPartition]*partitionTurns
}

type partitionTurns struct {
	taken chan struct{}
	users int // that have a turn or wait for one; guarded by letterTurns.mu
}

func newLetterTurns() *letterTurns {
	return &letterTurns{all: make(chan struct{}, turnsInAll), partitions: map[ids.TopicPartition]*partitionTurns{}}
}

// take waits until a batch for a dead-letter partition may be read and sent. The caller must call release.
func (t *letterTurns) take(to ids.TopicPartition) (release func()) {
	t.mu.Lock()
	p := t.partitions[to]
	if p == nil {
		p = &partitionTurns{taken: make(chan struct{}, turnsPerPartition)}
		t.partitions[to] = p
	}
	p.users++
	t.mu.Unlock()

	p.taken <- struct{}{}
	t.all <- struct{}{}
	slow := time.AfterFunc(slowTurn, func() { <-t.all })
	return func() {
		if slow.Stop() {
			<-t.all
		}
		<-p.taken
		t.mu.Lock()
		defer t.mu.Unlock()
		if p.users--; p.users == 0 {
			delete(t.partitions, to)
		}
	}
}
