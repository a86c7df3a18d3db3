package tier

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func TestWhichSegmentsAPurgeDeletes(t *testing.T) {
	finished := catalog.Entry{Segment: segmentOf(1, 0, 10, 0), State: catalog.CopyFinished}
	marked := catalog.Entry{Segment: segmentOf(2, 10, 20, 0), State: catalog.DeleteStarted}
	all, earlier := []catalog.Entry{finished, marked}, []catalog.Entry{finished}
	for name, c := range map[string]struct {
		facts purgeFacts
		want  []catalog.Entry
	}{
		"this broker has applied the deletion": {purgeFacts{sawDeletion: true, hasRecord: true}, all},
		"it has replayed the deletion":         {purgeFacts{gone: true, hasRecord: true}, all},
		"the topic is only missing":            {purgeFacts{gone: true}, []catalog.Entry{marked}},
		"segments are newer than the deletion": {purgeFacts{sawDeletion: true}, nil},
		"the topic has returned":               {purgeFacts{hasRecord: true}, nil},
		"the storage is turned off":            {purgeFacts{leads: true, disabled: true}, all},
		"the same on a follower":               {purgeFacts{disabled: true}, nil},
		"it is turned on again":                {purgeFacts{leads: true}, earlier},
	} {
		if got := c.facts.doomed(slices.Clone(all), earlier); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestDeletionCoversOnlyEarlierSegments(t *testing.T) {
	var deleted deletedTopics
	if deleted.has(orders.TopicID) {
		t.Error("a topic without a record counts as deleted")
	}
	deleted.set(orders.TopicID, 5)
	early, late := segmentOf(1, 0, 10, 4), segmentOf(2, 10, 20, 5)
	if !deleted.has(orders.TopicID, early) || deleted.has(orders.TopicID, early, late) {
		t.Error("the deletion must cover epoch 4, and not epoch 5")
	}
	for i := range 2 * maxDeletions {
		if i == maxDeletions && !deleted.has(orders.TopicID) {
			t.Error("the deletion is forgotten too early")
		}
		deleted.set(ids.TopicID{1, byte(i), byte(i >> 8), byte(i >> 16)}, 1)
	}
	if deleted.has(orders.TopicID) {
		t.Error("the deletion is never forgotten")
	}
}
