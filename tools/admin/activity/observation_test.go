package activity

import (
	"testing"
	"time"

	ext "github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

func TestObservationEndsWhereAUseCanBeMissing(t *testing.T) {
	id, onOneAndTwo := ids.TopicID{1}, topic.Topic{Partitions: []topic.Partition{{Replicas: []int32{2, 1}}}}
	knows := func(broker ids.NodeID, days time.Duration, isWhole bool, brokers ...ids.NodeID) answer {
		uses := &ext.TopicUses{ObservedMs: (days * day).Milliseconds(), IsWhole: isWhole, Brokers: brokers}
		return answer{broker: broker, byID: map[ids.TopicID]*ext.TopicUses{id: uses}}
	}
	for name, c := range map[string]struct {
		second        answer
		days          time.Duration
		hasGap, fails bool
	}{
		"complete":                        {knows(2, 60, true, 1, 2), 50, false, false},
		"crash":                           {knows(2, 3, false, 1, 2), 3, true, false},
		"replica that it has not seen":    {answer{broker: 2}, 0, false, false},
		"removal that it has not seen":    {knows(2, 60, true, 1, 2, 3), 0, true, false},
		"release that reports no brokers": {knows(2, 0, false), 0, true, false},
		"broker that is down":             {answer{broker: 9}, 0, false, true},
		"Apache Kafka":                    {answer{broker: 2, err: errNotRecorded}, 0, false, true},
	} {
		got := answers{knows(1, 50, true, 1, 2), c.second}.observationOf(id, onOneAndTwo)
		if got.length != c.days*day || got.hasGap != c.hasGap || (got.failure != nil) != c.fails {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := (answers{}).observationOf(id, topic.Topic{}); got.length != 0 {
		t.Errorf("a topic without known replicas: %+v", got)
	}
}
