package image

import "fmt"

// Contradiction returns the evidence that an image is not a later state of an earlier one, or "". It is for snapshots that do not name
// their history. The result continues a sentence about the later image.
func Contradiction(earlier, later *Image) (evidence string) {
	related := earlier.Topics.Len() == 0
	earlier.Topics.Each(func(old *Topic) bool {
		t := later.Topics.ByID(old.ID)
		for i := 0; t != nil && i < len(old.Partitions); i++ {
			if p := t.Partition(int32(i)); p == nil || p.PartitionEpoch < old.Partitions[i].PartitionEpoch {
				evidence = fmt.Sprintf("has an earlier state of partition %s-%d", old.Name, i)
			}
		}
		related = related || t != nil
		return evidence == ""
	})
	earlier.Cluster.EachBroker(func(old *Broker) bool {
		b := later.Cluster.Broker(old.ID)
		same := b != nil && b.Incarnation == old.Incarnation
		if b != nil && (b.Epoch < old.Epoch || b.Epoch == old.Epoch && !same) {
			evidence = fmt.Sprintf("is missing the registration of broker %d at offset %d", old.ID, old.Epoch)
		}
		related = related || same
		return evidence == ""
	})
	earlier.Cluster.EachController(func(old *Controller) bool {
		c := later.Cluster.Controller(old.ID)
		related = related || c != nil && c.Incarnation == old.Incarnation
		return !related
	})
	switch {
	case evidence != "":
	case later.ProducerIDs.Next < earlier.ProducerIDs.Next:
		return "is missing producer ids that were given out"
	case !related: // a node's own registration stays while the node is away, unless an administrator removes it
		return "has none of the topics and none of the registrations that this node knows"
	}
	return evidence
}
