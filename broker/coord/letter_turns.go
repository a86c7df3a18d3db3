package coord

import (
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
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
	all        chan struct{}
	partitions *fair.PerKey[ids.TopicPartition, chan struct{}]
}

func newLetterTurns() *letterTurns {
	newLimit := func() chan struct{} { return make(chan struct{}, turnsPerPartition) }
	return &letterTurns{all: make(chan struct{}, turnsInAll), partitions: fair.NewPerKey[ids.TopicPartition](newLimit)}
}

// take waits until a batch for a dead-letter partition may be read and sent. The caller must call release.
func (t *letterTurns) take(to ids.TopicPartition) (release func()) {
	ofPartition := t.partitions.Join(to)
	ofPartition <- struct{}{}
	t.all <- struct{}{}
	slow := time.AfterFunc(slowTurn, func() { <-t.all })
	return func() {
		if slow.Stop() {
			<-t.all
		}
		<-ofPartition
		t.partitions.Leave(to)
	}
}
