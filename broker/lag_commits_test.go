package broker

import (
	"reflect"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestLagsOfARound(t *testing.T) {
	t0, t1 := ids.TopicPartition{Topic: "t"}, ids.TopicPartition{Topic: "t", Partition: 1}
	table := commitTable{map[string][]commits{
		"t":          {{"both", []ids.Offset{4, 25}}, {"one", []ids.Offset{7, -1}}},
		"leaderless": {{"both", []ids.Offset{0}}},
	}}
	if all, uncommitted := table.partitions(); len(all) != 3 || !slices.Equal(uncommitted, []ids.TopicPartition{t1}) {
		t.Errorf("asks for the ends of %v, and the starts of %v", all, uncommitted)
	}
	round := lagRound{groups: map[string][]topicLag{}}
	table.addLags(round, offsetsByPartition{t1: 5}, offsetsByPartition{t0: 10, t1: 20})
	if want := map[string][]topicLag{"both": {{"t", 6}}, "one": {{"t", 3 + 15}}}; !reflect.DeepEqual(round.groups, want) {
		t.Errorf("got %v, want %v", round.groups, want)
	}
}
