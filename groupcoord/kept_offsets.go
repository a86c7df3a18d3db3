package groupcoord

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// keepRetryMs is the delay after records about kept offsets could not be appended.
const keepRetryMs = 1000

// offsetKeeper keeps a shard's offsets in deleted topics, and brings them back (offsets/kept.go). Changes of the metadata
// only say when to look. The current image decides, so a shard that has missed some needs only a comparison after its load.
type offsetKeeper struct {
	store      *offsets.Store
	topics     Topics
	hasOffsets func(group string) bool

	due         deadline      // of expire
	missed      bool          // an append has failed, so offsets of deleted topics may not be kept yet
	afterMarker []ids.TopicID // the topics to settle when a transaction has ended
	all         bool          // all topics are to be settled
}

// keepMissed keeps the offsets of topics whose deletion the shard has not applied, and has all kept offsets settled.
func (k *offsetKeeper) keepMissed() (out []runtime.Record) {
	k.missed, k.all, k.due = false, true, deadline{set: true}
	if k.store.Empty() {
		return nil
	}
	for _, t := range k.topics.Deleted() {
		out = append(out, k.store.Keep(t.Name, t.ID, false)...) // by now, another topic may have the name
	}
	return out
}

// settle compares the kept offsets of some topics with the metadata.
func (k *offsetKeeper) settle(topics []ids.TopicID, now int64) runtime.Outcome {
	var out []runtime.Record
	for _, id := range topics {
		t := offsets.KeptTopic{ID: id}
		t.Name, t.Waits = k.topics.Find(id)
		records, again := k.store.SettleKept(t, k.hasOffsets, now)
		out = append(out, records...)
		if again && !slices.Contains(k.afterMarker, id) {
			k.afterMarker = append(k.afterMarker, id)
		}
	}
	return k.retrying(runtime.Outcome{Records: out})
}

// retrying makes the keeper compare everything again if the records of an outcome are not appended.
func (k *offsetKeeper) retrying(o runtime.Outcome) runtime.Outcome {
	if len(o.Records) == 0 {
		return o
	}
	done := o.Done
	o.Split, o.Done = true, func(now int64, err error) {
		if err != nil {
			k.missed, k.due = true, deadline{at: now + keepRetryMs, set: true}
		}
		if done != nil {
			done(now, err)
		}
	}
	return o
}

func (k *offsetKeeper) transactionEnded() {
	if len(k.afterMarker) > 0 && !k.missed {
		k.due = deadline{set: true}
	}
}

func (k *offsetKeeper) expire(now int64) runtime.Outcome {
	if k.missed {
		return k.retrying(runtime.Outcome{Records: k.keepMissed()})
	}
	topics := k.afterMarker
	if k.all {
		topics = k.store.KeptTopics()
	}
	k.due, k.afterMarker, k.all = deadline{}, nil, false
	return k.settle(topics, now)
}

// restores reports whether a group still has kept offsets in a topic that has returned. A consumer that found no offset
// now would start by auto.offset.reset.
func (k *offsetKeeper) restores(group string) bool {
	for id := range k.store.KeptTopicsOf(group) {
		if _, exists := k.topics.NameOf(id); exists {
			return true
		}
	}
	return false
}
