package holds

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

func TestFind(t *testing.T) {
	jobs, other := ids.TopicID{1}, ids.TopicID{2}
	start := func(group string, topic ids.TopicID, partition int32, offset ids.Offset) extensions.QueueStart {
		return extensions.QueueStart{Group: group, TopicID: topic, Partition: partition, Offset: offset}
	}
	answers := extensions.QueueStarts{
		0: {start("a", jobs, 0, 9), start("b", jobs, 1, 7), start("a", jobs, 2, 4), start("former", other, 0, 0)},
		1: {start("b", jobs, 0, 5), start("a", jobs, 1, 7), start("b", jobs, 2, ids.NoOffset), start("a", jobs, 3, 4)},
		2: nil,
	}
	isQueue := func(group string) bool { return group != "former" }
	table := New(answers, 3, isQueue)
	for p, want := range []struct {
		from  ids.Offset
		group string
	}{{5, "b"}, {7, "a"}, {0, "b"}, {0, "b"}, {0, "a"}} {
		if from, why := table.Find(ids.TopicIDPartition{Topic: jobs, Partition: int32(p)}, nil); from != want.from || why.Group != want.group {
			t.Errorf("partition %d is held from %d by %v, want %v", p, from, why, want)
		}
	}
	unrelated := ids.TopicIDPartition{Topic: other}
	if from, _ := table.Find(unrelated, nil); from != None {
		t.Errorf("a topic without a queue is held from %d", from)
	}
	if from, why := New(answers, 4, isQueue).Find(unrelated, nil); from != 0 || why.Reason != extensions.HoldsUnknown {
		t.Errorf("without an answer of each partition, a topic is held from %d by %v", from, why)
	}
}

func TestJobsAtReusedOffsetsAreHeld(t *testing.T) {
	start := extensions.QueueStart{Group: "g", Offset: 100, Epochs: []ids.OffsetAndEpoch{{Epoch: 3}}}
	table := New(extensions.QueueStarts{0: {start}}, 1, func(string) bool { return true })
	for nextEpochAt, want := range map[ids.Offset]ids.Offset{40: 40, 150: 100} {
		history := func() []epochs.Entry { return []epochs.Entry{{Epoch: 3}, {Epoch: 4, Start: nextEpochAt}} }
		if from, _ := table.Find(ids.TopicIDPartition{}, history); from != want {
			t.Errorf("with a new epoch at %d, the log is held from %d, want %d", nextEpochAt, from, want)
		}
	}
}
