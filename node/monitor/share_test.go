package monitor

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var shareTopic = ids.TopicID{1}

func shareTopicName(id ids.TopicID) (string, bool) { return "t", id == shareTopic }

func TestLagOfShareGroups(t *testing.T) {
	each := func(f func(deliverystate.Summary)) {
		state := func(topic ids.TopicID, partition int32, s deliverystate.State) {
			f(deliverystate.Summary{Backlog: deliverystate.Backlog{Key: deliverystate.Key{Group: "g", TopicID: topic, Partition: partition}, Ranges: s.Unfinished()}, State: s})
		}
		state(shareTopic, 0, deliverystate.State{StartOffset: 4, DeliveryCompleteCount: 2})
		state(shareTopic, 1, deliverystate.State{StartOffset: -1, DeliveryCompleteCount: -1})
		state(ids.TopicID{2}, 0, deliverystate.State{}) // the topic was deleted
	}
	got := page(t, ShareLag(1<<30, each, shareTopicName, func(list []deliverystate.Backlog) []groupcoord.LogEnd {
		return slices.Repeat([]groupcoord.LogEnd{{Offset: 10}}, len(list))
	}, func([]extensions.Position) map[extensions.Position]int64 {
		return map[extensions.Position]int64{{TopicPartition: ids.TopicPartition{Topic: "t"}, Offset: 4}: 2000}
	}))
	if want := `gregor_sharegroup_oldest_unacknowledged_seconds{partition="0",sharegroup="g",topic="t"} 2`; !strings.Contains(got, want+"\n") {
		t.Errorf("missing: %s", want)
	}
	if want := `gregor_sharegroup_lag{partition="0",sharegroup="g",topic="t"} 4`; !strings.Contains(got, want+"\n") || strings.Count(got, "gregor_sharegroup_lag{") != 1 {
		t.Errorf("want only %s", want)
	}
}

func TestShareGroupsThatMembersRead(t *testing.T) {
	each := func(f func(extensions.ShareStats)) {
		f(extensions.ShareStats{Group: "g", TopicID: shareTopic, Partition: 2, Start: 7, Acquired: 3, Claimed: 5, Delayed: 6, Blocked: 8, OldestLockMs: 1500, Redeliveries: 4})
		f(extensions.ShareStats{Group: "g", TopicID: shareTopic, Partition: 3, FailingJobs: 9, OnlyCounters: true})
	}
	got := page(t, ShareGroups(each, shareTopicName))
	if want := `gregor_sharegroup_failing_jobs{sharegroup="g"} 9`; !strings.Contains(got, want+"\n") {
		t.Errorf("missing: %s", want)
	}
	for name, value := range map[string]string{"acquired": "3", "claimed": "5", "delayed": "6", "blocked": "8", "oldest_lock_seconds": "1.5", "redeliveries_total": "4"} {
		if want := `gregor_sharegroup_` + name + `{partition="2",sharegroup="g",topic="t"} ` + value; !strings.Contains(got, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}
