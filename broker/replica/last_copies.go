package replica

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// lastCopies has the replicas of this broker that may have committed records which their leaders lack: they have not been in sync
// since an unclean election, or since a snapshot, which may hide one. A move does not delete such a replica. It becomes stray, and
// the strayRemover compares it.
type lastCopies struct {
	keys sync.Map // of stepKey
}

func (c *lastCopies) has(topic ids.TopicID, index int32) bool {
	_, found := c.keys.Load(stepKey{topic, index})
	return found
}

// add must be called before the removals of the delta are decided.
func (c *lastCopies) add(d *image.Delta, img *image.Image, self ids.NodeID) {
	for _, e := range d.UncleanElections() {
		if slices.Contains(e.Replicas, self) {
			c.keys.Store(stepKey{e.ID, e.Index}, nil)
		}
	}
	if !d.IsSnapshot() {
		return
	}
	img.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if p.Has(self) && !slices.Contains(p.ISR, self) {
				c.keys.Store(stepKey{t.ID, int32(i)}, nil)
			}
		}
		return true
	})
}

// drop forgets the replicas that are in sync again or have left. While the broker replays metadata, their logs do not leave yet.
func (c *lastCopies) drop(self ids.NodeID, replays bool, changed ...[]image.LocalPartition) {
	for _, list := range changed {
		for _, l := range list {
			if l.New == nil || slices.Contains(l.New.ISR, self) || !replays && !l.New.Has(self) {
				c.keys.Delete(stepKey{l.Topic.ID, l.Index})
			}
		}
	}
}
