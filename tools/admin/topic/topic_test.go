package topic

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/moves"
)

func TestReassignmentThatIsNewerThanTheMetadata(t *testing.T) {
	metadata := &kmsg.MetadataResponseTopic{
		Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}},
	}
	move := moves.Reassignment{Replicas: []int32{3, 1}, Adding: []int32{3}, Removing: []int32{1}}
	got := convert("t", metadata, map[moves.Key]moves.Reassignment{{Topic: "t"}: move})
	if got.Replicas != 1 || got.UnderReplicated != 0 || !slices.Equal(got.Partitions[0].Replicas, move.Replicas) {
		t.Errorf("want the replication factor 1 and the replicas of the reassignment, got %+v", got)
	}
}
