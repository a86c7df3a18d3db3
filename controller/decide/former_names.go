package decide

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
)

// A consumer keeps its offset and leader epoch when its topic is deleted and created again. If the new partition had
// that epoch too, the consumer would accept its offset, and skip the records before it. So new partitions begin above
// all leader epochs that their name has had. The consumer then finds a truncation to offset 0 (KIP-320).

// maxFormerNames bounds the metadata in clusters that use each name only once. The names that were deleted first are forgotten.
const maxFormerNames = 20_000

// removeTopic adds the records that delete a topic. The name is stored first, because the decision may be split.
func (e *Env) removeTopic(d *Decision, t *image.Topic) {
	d.add(e.formerName(t).Record(), 0)
	d.add(&records.RemoveTopicRecord{TopicID: t.ID}, 0)
}

// formerName returns what is stored about the name of a topic that loses it now.
func (e *Env) formerName(t *image.Topic) image.FormerName {
	former := e.Image.FormerName(t.Name)
	former.DeletedAt = e.Wall
	for _, p := range t.Partitions {
		former.NextEpoch = max(former.NextEpoch, p.LeaderEpoch+1)
	}
	return former
}

// forgetOldestNames removes the names beyond maxFormerNames.
func (e *Env) forgetOldestNames(d *Decision) {
	if e.Image.CountFormerNames() <= maxFormerNames {
		return
	}
	names := e.Image.FormerNames()
	slices.SortStableFunc(names, func(a, b image.FormerName) int { return cmp.Compare(b.DeletedAt, a.DeletedAt) })
	for _, former := range names[maxFormerNames*9/10:] { // the margin keeps the next deletions from sorting again
		r := former.Record()
		d.add(&records.ConfigRecord{ResourceType: r.ResourceType, ResourceName: r.ResourceName, Name: r.Name}, 0)
	}
}
