package moves

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestRemainingMovesOfALongDrainIncludeThoseWithoutAThrottle(t *testing.T) {
	const partitions = 2 * throttleAhead
	s := &State{Partitions: map[Key]Partition{}, Moving: map[Key]Reassignment{{"t", 0}: {[]int32{1, 2}, []int32{1}, []int32{2}}}}
	for i := range int32(partitions) {
		s.Partitions[Key{"t", i}] = Partition{Replicas: []int32{2}}
	}
	throttling := func(n int) map[string]Settings {
		list := extensions.CommandsThrottleMark
		for i := range n {
			list += fmt.Sprintf(",%d:1", i)
		}
		return map[string]Settings{"t": {FollowerReplicas: list}}
	}
	for name, c := range map[string]struct {
		lists        map[string]Settings
		cordoned     []int32
		moves        int
		isLowerBound bool
	}{
		"partial drain":   {throttling(10), []int32{2}, 9, false},
		"long drain":      {throttling(throttleAhead + 1), []int32{2}, partitions - 1, true},
		"long balance":    {throttling(throttleAhead + 1), nil, throttleAhead, true},
		"unknown lists":   {nil, []int32{2}, partitions - 1, true},
		"an empty cordon": {throttling(1), []int32{3}, 0, false},
	} {
		got, _ := s.remaining(c.lists, c.cordoned)
		var drains []Drain
		if slices.Contains(c.cordoned, 2) {
			drains = []Drain{{2, partitions, true}}
		}
		if got.Moves != c.moves || got.IsLowerBound != c.isLowerBound || !slices.Equal(got.Drains, drains) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
