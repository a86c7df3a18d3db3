package group

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestOnlyABacklogElsewhereExcusesAPartition(t *testing.T) {
	for ageMs, want := range map[int64]int{2_000: 1, 120_000: 0} {
		g := extensions.LaggingGroup{Members: 1, Partitions: []extensions.LaggingPartition{
			{Partition: 0, AgeMs: 120_000, StillMs: 120_000}, {Partition: 1, AgeMs: ageMs, StillMs: 1_000}}}
		if got := standstillsOf(g, nil); len(got) != want {
			t.Errorf("beside records of %d ms, these stand still: %v", ageMs, got)
		}
	}
}
