package replica

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// The log ends at 30, so epoch 7 has no records.
func TestRecentEpochsBeginWithTheRecordBeforeThem(t *testing.T) {
	history := []epochs.Entry{{Epoch: 1, Start: 0}, {Epoch: 3, Start: 10}, {Epoch: 6, Start: 20}, {Epoch: 7, Start: 30}}
	for highWatermark, want := range map[ids.Offset][]ids.OffsetAndEpoch{
		0:  {{Offset: 0, Epoch: 1}, {Offset: 10, Epoch: 3}, {Offset: 20, Epoch: 6}},
		20: {{Offset: 19, Epoch: 3}, {Offset: 20, Epoch: 6}},
		21: nil,
	} {
		if got := recentEpochs(history, highWatermark, 30); !slices.Equal(got, want) {
			t.Errorf("high watermark %d: %v, want %v", highWatermark, got, want)
		}
	}
}
