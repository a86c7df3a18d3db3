package replica

import (
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// removedReplicas finds the replicas that the metadata removes from this broker, and the cause of each removal. Package
// retired decides from that whether their folders are deleted (fate.go), and logdir.Register renames them.
//
// A running broker gives a log up when it applies the change (removalOf, removeLog). A starting broker replays old
// metadata, in which a name may belong to an earlier topic or replica. So it only collects evidence (collectEvidence),
// and gives up all folders that are not its own when it has caught up (Manager.MarkStrays).
type removedReplicas struct {
	m *Manager
	// lastCopies has the replicaKey of each replica for which retired.Departure.LastCopy holds.
	lastCopies sync.Map
	// leaderless has the replicas for which staleCompactedReplicas waits for a leader. Only Apply uses it.
	leaderless map[ids.TopicIDPartition]bool
}

// removal is what a Partition keeps of its retired.Departure until it gives up its log.
type removal struct {
	cause    retired.Cause
	lastCopy bool
	replayed bool // the metadata is from before this process, so MarkStrays decides
}

// collectEvidence passes on the removals that a starting broker replays. Without them, the folders of topics that were
// deleted in its absence would stay as strays.
func (x *removedReplicas) collectEvidence(d *image.Delta) {
	if !x.m.replays() {
		return
	}
	logs := x.m.opts.Logs
	for _, r := range d.Removals() {
		if r.Broker == x.m.opts.Node && !d.IsSnapshot() {
			tp := ids.TopicPartition{Topic: r.Name, Partition: r.Index}
			moved := retired.Departure{Cause: retired.MovedWhileDown, Topic: r.ID, Before: r.Epoch,
				LastCopy: x.isLastCopy(r.ID, r.Index), InSync: r.InSync, Watermark: logs.HighWatermark(tp)}
			logs.Retired.AddEvidence(tp, moved.Evidence()...)
		}
		deleted := retired.Departure{Cause: retired.TopicDeleted, Topic: r.ID, Before: r.Epoch}
		for i := range r.Partitions {
			logs.Retired.AddEvidence(ids.TopicPartition{Topic: r.Name, Partition: i}, deleted.Evidence()...)
		}
	}
}

func (x *removedReplicas) removalOf(d *image.Delta, l image.LocalPartition) removal {
	switch {
	case x.m.replays():
		return removal{cause: retired.NoRecord, replayed: true}
	case d.IsSnapshot():
		return removal{cause: retired.NoRecord}
	case l.New == nil:
		return removal{cause: retired.TopicDeleted}
	}
	return removal{cause: retired.Moved, lastCopy: x.isLastCopy(l.Topic.ID, l.Index)}
}

// removeLog takes the log of a partition that has left out of the log directories.
func (x *removedReplicas) removeLog(p *Partition) {
	how := p.removal
	if how.replayed && p.log.Load() == nil {
		return
	}
	d := retired.Departure{Cause: how.cause, Topic: p.topic.id, Before: retired.AnyEpoch, LastCopy: how.lastCopy}
	x.m.opts.Logs.RemovePartition(p.TP(), d.Evidence()...)
}

func (x *removedReplicas) isLastCopy(topic ids.TopicID, index int32) bool {
	_, found := x.lastCopies.Load(replicaKey(topic, index))
	return found
}

// addLastCopies must be called before the removals of the delta are decided.
func (x *removedReplicas) addLastCopies(d *image.Delta, img *image.Image) {
	self := x.m.opts.Node
	for _, e := range d.UncleanElections() {
		if slices.Contains(e.Replicas, self) {
			x.lastCopies.Store(replicaKey(e.ID, e.Index), nil)
		}
	}
	if !d.IsSnapshot() {
		return
	}
	img.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if p.Has(self) && !slices.Contains(p.ISR, self) {
				x.lastCopies.Store(replicaKey(t.ID, int32(i)), nil)
			}
		}
		return true
	})
}

// dropLastCopies forgets the replicas that are in sync again or have left. While the broker replays metadata, their logs
// do not leave yet.
func (x *removedReplicas) dropLastCopies(changed ...[]image.LocalPartition) {
	self, replays := x.m.opts.Node, x.m.replays()
	for _, list := range changed {
		for _, l := range list {
			left := l.New == nil || !replays && !l.New.Has(self)
			if left || slices.Contains(l.New.ISR, self) {
				x.lastCopies.Delete(replicaKey(l.Topic.ID, l.Index))
			}
		}
	}
}

// logRemovals writes one line for the deleted replicas of each topic, and reports the strays.
func (x *removedReplicas) logRemovals(list []logdir.Removed) {
	var partitions []int32
	for i, r := range list {
		if r.Fate == retired.Compare || r.Fate == retired.Keep {
			x.m.incidents.add(strayLog, r.Partition, 0, zap.String("directory", r.Path))
			continue
		}
		partitions = append(partitions, r.Partition.Partition)
		endsGroup := i+1 == len(list) || list[i+1].Partition.Topic != r.Partition.Topic || list[i+1].Why != r.Why
		if endsGroup {
			x.m.log.Info("Deleting replicas", zap.String("topic", r.Partition.Topic),
				zap.Int32s("partitions", partitions), zap.Stringer("reason", r.Why),
				zap.Bool("kept_for_undelete", r.Fate == retired.Wait))
			partitions = nil
		}
	}
}
