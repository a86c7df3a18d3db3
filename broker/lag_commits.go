package broker

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/protocol/ids"
)

type offsetsByPartition = map[ids.TopicPartition]ids.Offset

// commitTable has the committed offsets of one round of the lagSampler. It is ordered by topic, so that each partition
// is looked up once, however many groups read it.
type commitTable struct {
	byTopic map[string][]commits
}

// commits are the offsets of a group in all partitions of a topic. A partition without an offset has -1.
type commits struct {
	group   string
	offsets []ids.Offset
}

// add relies on the offsets of a topic being next to each other. It leaves out deleted topics. All calls need the
// same image.
func (t *commitTable) add(g groupcoord.GroupInfo, img *image.Image) {
	if t.byTopic == nil {
		t.byTopic = map[string][]commits{}
	}
	var offsets []ids.Offset
	for i := range g.Offsets {
		o := &g.Offsets[i]
		if i == 0 || o.Topic != g.Offsets[i-1].Topic {
			offsets = nil
			if topic := img.Topics.ByName(o.Topic); topic != nil {
				offsets = slices.Repeat([]ids.Offset{-1}, len(topic.Partitions))
				t.byTopic[o.Topic] = append(t.byTopic[o.Topic], commits{g.Group, offsets})
			}
		}
		if o.Partition >= 0 && int(o.Partition) < len(offsets) {
			offsets[o.Partition] = o.Offset
		}
	}
}

// partitions returns all partitions of the topics, and those in which some group has no offset.
func (t *commitTable) partitions() (all, uncommitted []ids.TopicPartition) {
	for topic, list := range t.byTopic {
		for i := range list[0].offsets {
			tp := ids.TopicPartition{Topic: topic, Partition: int32(i)}
			all = append(all, tp)
			if slices.ContainsFunc(list, func(c commits) bool { return c.offsets[i] < 0 }) {
				uncommitted = append(uncommitted, tp)
			}
		}
	}
	return all, uncommitted
}

// addLags leaves out a group's topic if the lag of one partition is not known.
func (t *commitTable) addLags(round lagRound, starts, ends offsetsByPartition) {
	for topic, list := range t.byTopic {
		count := len(list[0].offsets)
		first, last := inTopic(starts, topic, count), inTopic(ends, topic, count)
		for _, c := range list {
			if records, isKnown := c.lag(first, last); isKnown {
				round.groups[c.group] = append(round.groups[c.group], topicLag{topic, records})
			}
		}
	}
}

// inTopic returns an offset or -1 for each partition.
func inTopic(all offsetsByPartition, topic string, partitions int) []ids.Offset {
	out := slices.Repeat([]ids.Offset{-1}, partitions)
	for i := range out {
		if offset, isKnown := all[ids.TopicPartition{Topic: topic, Partition: int32(i)}]; isKnown {
			out[i] = offset
		}
	}
	return out
}

// lag counts a partition without an offset from its start, as gregor group describe does.
func (c commits) lag(starts, ends []ids.Offset) (records int64, isKnown bool) {
	for i, offset := range c.offsets {
		if offset < 0 {
			offset = starts[i]
		}
		if offset < 0 || ends[i] < 0 {
			return 0, false
		}
		records += int64(max(ends[i]-offset, 0))
	}
	return records, true
}
