package partlog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
)

// manyEpochs is the history of logOfManyEpochs.
const manyEpochs = "[{1 0} {2 4} {3 9} {4 10} {5 11} {6 15}]"

// logOfManyEpochs returns a flushed log with the sealed segments 0, 4, 8 and 12, and an empty active one.
func logOfManyEpochs(t *testing.T) *Log {
	l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), tieredConfig()))
	for i, epoch := range []ids.LeaderEpoch{1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 4, 5, 5, 5, 5, 6} {
		_, err := l.AppendAsFollower(storedBatch(ids.Offset(i), epoch, 5), 9)
		if must(t, err); i%4 == 3 {
			must(t, l.Roll())
		}
	}
	must(t, l.Flush())
	return l
}

func removeCheckpoint(t *testing.T, l *Log) { must(t, l.dir.FS.Remove(l.Dir()+"/"+epochs.FileName)) }

func wantManyEpochs(t *testing.T, l *Log, when string) {
	t.Helper()
	if got := fmt.Sprint(l.EpochHistory()); got != manyEpochs {
		t.Errorf("%s: the history is %s", when, got)
	}
}

func TestEpochsOfAHoleSurviveTheLossOfTheCheckpoint(t *testing.T) {
	for _, lost := range [][]ids.Offset{{0}, {4}, {8}, {12}, {4, 8}, {0, 4, 8, 12}} {
		l := logOfManyEpochs(t)
		l = afterStop(t, l, func() {
			removeEach(t, l, segment.LogSuffix, lost...)
			removeCheckpoint(t, l)
		})
		wantManyEpochs(t, l, fmt.Sprint("without the segments ", lost))
		l = afterStop(t, l, func() { removeCheckpoint(t, l) })
		wantManyEpochs(t, l, fmt.Sprint("after a second loss, without ", lost))
		wantManyEpochs(t, afterKill(t, l), fmt.Sprint("after a crash, without ", lost))
	}
}

func TestRebuiltHistoryKeepsTheEpochsOfAHole(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 8) })
	l.rebuildEpochs(segment.ErrEpochHistory)
	wantManyEpochs(t, l, "after the rebuild")
}

func TestListedEpochThatContradictsTheBatchesIsIgnored(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 4) })
	before := slices.Clone(l.EpochHistory())
	got := withEpochsOfHoles(l.epochs, l.Defects(), []epochs.Entry{{Epoch: 99, Start: 5}})
	if !slices.Equal(got.Entries(), before) {
		t.Errorf("the history is %v", got.Entries())
	}
}
