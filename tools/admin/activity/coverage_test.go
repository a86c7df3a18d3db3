package activity

import (
	"strings"
	"testing"
	"time"

	ext "github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

func TestCoverageEndsWhereAUseCanBeMissing(t *testing.T) {
	const dayMs = int64(day / time.Millisecond)
	id, onOneAndTwo := ids.TopicID{1}, topic.Topic{Partitions: []topic.Partition{{Replicas: []int32{1, 2}}}}
	second := func(days int64, from ids.Offset) answer {
		return answer{broker: 2, LastUses: ext.LastUses{ObservedMs: days * dayMs, ObservedFrom: from}}
	}
	present := ext.TopicHost{Broker: 2, From: 100, LeftMs: ext.Never}
	removed := ext.TopicHost{Broker: 3, From: 100, LeftMs: 7 * dayMs}
	for name, c := range map[string]struct {
		hosts  []ext.TopicHost
		second answer
		days   time.Duration
		reason string
		fails  bool
	}{
		"complete":                       {[]ext.TopicHost{present}, second(90, 5), 50, reasonYoung, false},
		"crash":                          {[]ext.TopicHost{present}, second(3, 200), 3, "broker 2 has no record", false},
		"new broker before its replica":  {[]ext.TopicHost{present}, second(3, 90), 50, reasonYoung, false},
		"replica that nobody has seen":   {nil, second(3, 90), 3, "broker 2 has no record", false},
		"decommissioned broker":          {[]ext.TopicHost{present, removed}, second(90, 5), 7, "broker 3 is down or was removed", false},
		"broker that is down":            {[]ext.TopicHost{present}, answer{broker: 9}, 0, "broker 2 is down", true},
		"Apache Kafka":                   {[]ext.TopicHost{present}, answer{broker: 2, err: errNotRecorded}, 0, "Apache Kafka", true},
		"former replica that is back on": {[]ext.TopicHost{{Broker: 2, From: 100, LeftMs: 40 * dayMs}}, second(3, 200), 3, "broker 2", false},
	} {
		hosts := append(c.hosts, ext.TopicHost{Broker: 1, From: 100, LeftMs: ext.Never})
		first := answer{broker: 1, byID: map[ids.TopicID]*ext.TopicUses{id: {KnownMs: 50 * dayMs, Hosts: hosts}}}
		got := answers{first, c.second}.coverageOf(id, onOneAndTwo)
		if got.observed != c.days*day || !strings.Contains(got.reason, c.reason) || (got.failure != nil) != c.fails {
			t.Errorf("%s: %v, %q, %v", name, got.observed, got.reason, got.failure)
		}
	}
}
