package tier

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// Metadata that lacks a topic does not prove its deletion: the controllers may have gone back to a backup from before the
// topic was created. Only the record that deletes the topic does.

// maxDeletions is the number of later deletions for which one is remembered at least.
const maxDeletions = 50_000

// deletedTopics has the topics whose deletion this process has read, also in the metadata from before its start.
// The value is a leader epoch from which segments were written after the topic had returned, so that the deletion does not cover them.
type deletedTopics struct {
	recent, older map[ids.TopicID]ids.LeaderEpoch
}

func (t *deletedTopics) add(d *image.Delta, img *image.Image) {
	for _, r := range d.Removals() {
		if r.Broker == ids.NoNode {
			t.set(r.ID, r.Epoch)
		}
	}
	for _, purged := range d.Purged(img) {
		t.set(purged.ID, purged.LeaderEpoch)
	}
	if topics := d.Topics(); topics != nil {
		for _, c := range topics.Changed { // it may have returned
			delete(t.recent, c.New.ID)
			delete(t.older, c.New.ID)
		}
	}
}

func (t *deletedTopics) set(id ids.TopicID, before ids.LeaderEpoch) {
	if t.recent == nil || len(t.recent) == maxDeletions {
		t.recent, t.older = map[ids.TopicID]ids.LeaderEpoch{}, t.recent
	}
	t.recent[id] = before
}

// has reports whether a topic was deleted after the given segments were written.
func (t *deletedTopics) has(id ids.TopicID, segments ...*catalog.Segment) bool {
	before := max(t.recent[id], t.older[id])
	isLater := func(s *catalog.Segment) bool { return len(s.Epochs) > 0 && s.LastEpoch() >= before }
	return before > 0 && !slices.ContainsFunc(segments, isLater)
}

// onlyMarked returns the segments whose deletion has begun.
func onlyMarked(segments []catalog.Entry) []catalog.Entry {
	return slices.DeleteFunc(segments, func(e catalog.Entry) bool { return e.State != catalog.DeleteStarted })
}
