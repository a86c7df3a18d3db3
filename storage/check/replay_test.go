package check

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

func TestAnEntryMustCoverOnlyTheBatchesThatAreKept(t *testing.T) {
	const start = 34
	firstKept := map[int64]ids.Offset{1: 41, 2: 43}
	for _, c := range []struct {
		first, stable, gotFirst, gotStable ids.Offset
		isRight                            bool
	}{
		{11, 20, 11, 20, true},
		{11, 20, 41, 43, true},
		{11, 20, 42, 20, false},
		{11, 20, 11, 46, false},
		{41, 43, 11, 43, false}, // it would cover an earlier transaction
		{41, 43, 41, 44, false},
	} {
		want := segment.AbortedTxn{ProducerID: 1, First: c.first, Last: 45, LastStable: c.stable}
		got := segment.AbortedTxn{ProducerID: 1, First: c.gotFirst, Last: 45, LastStable: c.gotStable}
		if got.Matches(withoutDeleted(want, got, start, firstKept)) != c.isRight {
			t.Errorf("%+v", c)
		}
	}
}
