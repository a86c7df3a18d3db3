package decide

import (
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// raiseLeaderEpochs moves the leader epochs of partitions past those in a broker's logs. A log has later epochs if the metadata has
// gone back to a copy. Its leader would then append records with lower epochs, and no follower could compare its log with that one.
func (e *Env) raiseLeaderEpochs(d *Decision, id ids.NodeID, ends []extensions.LogEnd) {
	var raised map[partitionKey]bool
	for _, end := range ends {
		key, t := partitionKey{end.Topic, end.Partition}, e.Image.Topics.ByID(end.Topic)
		if raised[key] || t == nil {
			continue
		}
		// No checksum covers the epoch of a batch, and a damaged one must not use up the epochs.
		p := t.Partition(key.index)
		if p == nil || !p.Has(id) || end.End.Epoch <= p.LeaderEpoch || end.End.Epoch > math.MaxInt32/2 {
			continue
		}
		r := p.Record(t.ID, key.index, e.mv(), e.elr())
		r.LeaderEpoch, r.PartitionEpoch = end.End.Epoch+1, r.PartitionEpoch+1
		if d.add(r, e.mv().PartitionVersion()); raised == nil {
			raised = map[partitionKey]bool{}
			d.Warning = fmt.Sprintf("Leader epochs are raised, because broker %d has logs that are newer than the metadata, such as %s-%d. "+
				"If the metadata is from a backup, see \"What is unsafe\" in the guide to backups", id, t.Name, key.index)
		}
		raised[key] = true
	}
}
