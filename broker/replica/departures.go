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

// departures finds the replicas that leave this broker, and what the metadata says about each. Package retired decides
// the fate of their folders from that (fate.go), and logdir.Register renames them.
//
// A running broker gives a log up when it applies the change (departureOf, removeLog). A starting broker replays old
// metadata, in which a name may belong to an earlier topic or replica. So it only collects evidence (collectEvidence),
// and gives up all folders that are not its own when it has caught up (Manager.MarkStrays).
type departures struct {
	m *Manager
	// lastCopies has the replicaKey of each replica for which retired.Departure.LastCopy holds.
	lastCopies sync.Map
	// leaderless has the replicas for which outdatedReplicas waits for a leader. Only Apply uses it.
	leaderless map[ids.TopicIDPartition]bool
}

// departure is what a Partition keeps of its retired.Departure until it gives up its log.
type departure struct {
	cause    retired.Cause
	lastCopy bool
	replayed bool // the metadata is from before this process, so MarkStrays decides
}

// replays reports whether the metadata that Apply gets may be older than the logs.
func (m *Manager) replays() bool { return !m.registered.Load() && !m.straysSought.Load() }

// MarkStrays retires the folders of partitions that the metadata does not assign to this broker. It must be called
// once, when a starting broker has caught up with the metadata. It compares topic names only: a folder of an older
// topic with the same name is retired when the log is opened.
func (m *Manager) MarkStrays() {
	defer close(m.caughtUp)
	m.straysSought.Store(true)
	img := m.Image()
	m.departures.deleteOutdatedLogs(img)
	m.noteVanished()
	isOwn := func(tp ids.TopicPartition) bool { return img.Topics.Partition(tp).Has(m.opts.Node) }
	strays := slices.DeleteFunc(append(m.opts.Logs.Unopened(), m.opts.Logs.Futures()...), isOwn)
	defer m.incidents.write(strayLog)
	if err := m.opts.Logs.RemoveNow(strays...); err != nil {
		m.log.Error("Cannot rename the directory of a stray partition", zap.Error(err))
	}
	m.Deleted.findShadowed(img)
	m.openSimilarNames(img)
}

// collectEvidence passes on the removals that a starting broker replays. Without them, the folders of topics that were
// deleted in its absence would stay as strays.
func (x *departures) collectEvidence(d *image.Delta) {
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

func (x *departures) departureOf(d *image.Delta, l image.LocalPartition) departure {
	switch {
	case x.m.replays():
		return departure{cause: retired.NoRecord, replayed: true}
	case d.IsSnapshot():
		return departure{cause: retired.NoRecord}
	case l.New == nil:
		return departure{cause: retired.TopicDeleted}
	}
	return departure{cause: retired.Moved, lastCopy: x.isLastCopy(l.Topic.ID, l.Index)}
}

// removeLog takes the log of a partition that has left out of the log directories.
func (x *departures) removeLog(p *Partition) {
	how := p.departure
	if how.replayed && p.log.Load() == nil {
		return
	}
	d := retired.Departure{Cause: how.cause, Topic: p.topic.id, Before: retired.AnyEpoch, LastCopy: how.lastCopy}
	x.m.opts.Logs.RemovePartition(p.TP(), d.Evidence()...)
}

func (x *departures) isLastCopy(topic ids.TopicID, index int32) bool {
	_, found := x.lastCopies.Load(replicaKey(topic, index))
	return found
}

// addLastCopies must be called before the departures of the delta are decided.
func (x *departures) addLastCopies(d *image.Delta, img *image.Image) {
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
func (x *departures) dropLastCopies(changed ...[]image.LocalPartition) {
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
func (x *departures) logRemovals(list []logdir.Removed) {
	var partitions []int32
	for i, r := range list {
		if r.Fate == retired.Compare || r.Fate == retired.Keep {
			x.m.incidents.add(strayLog, r.Partition, 0, zap.String("folder", r.Path))
			continue
		}
		partitions = append(partitions, r.Partition.Partition)
		endsGroup := i+1 == len(list) || list[i+1].Partition.Topic != r.Partition.Topic || list[i+1].Why != r.Why
		if endsGroup {
			x.m.log.Info("Replicas are deleted", zap.String("topic", r.Partition.Topic), zap.Int32s("partitions", partitions),
				zap.Stringer("reason", r.Why), zap.Bool("keptForUndelete", r.Fate == retired.Wait))
			partitions = nil
		}
	}
}
