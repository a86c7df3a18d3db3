package coord

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestPartitionsThatDoNotAnswerHoldNoOtherLettersBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, answer, began := newLetterTurns(), make(chan struct{}), make(chan struct{}, 400)
		for i := range int32(cap(began)) {
			go func() {
				defer turns.take(ids.TopicPartition{Topic: "dlq.sick", Partition: i % (turnsInAll / turnsPerPartition)})()
				began <- struct{}{}
				<-answer
			}()
		}
		synctest.Wait()
		start := time.Now()
		turns.take(ids.TopicPartition{Topic: "dlq.healthy"})()
		if synctest.Wait(); time.Since(start) != slowTurn || len(began) != turnsInAll {
			t.Errorf("the healthy partition has waited for %v, and the others have %d batches", time.Since(start), len(began))
		}
		close(answer)
		if synctest.Wait(); len(began) != cap(began) || turns.partitions.Len() != 0 || len(turns.all) != 0 {
			t.Errorf("%d batches were sent; %d partitions and %d turns remain", len(began), turns.partitions.Len(), len(turns.all))
		}
	})
}
