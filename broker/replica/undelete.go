package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// errAwaitsMetadata keeps a log closed until newer metadata shows whether its topic still exists.
var errAwaitsMetadata = fmt.Errorf("%w: the log may belong to a deleted topic", ErrNotLeader)

// DeletedTopics connects the topics that an undelete can restore with their logs in logdir.Waiting.
type DeletedTopics struct{ m *Manager }

func (x DeletedTopics) status(key ids.TopicIDPartition) retired.Status {
	img := x.m.Image()
	s := retired.Status{Metadata: img.Provenance.Last, Starting: !x.m.hasCaughtUp()}
	if t := img.Deleted(key.Topic); t != nil {
		s.State, s.Before, s.DeletedAt = retired.CanReturn, t.LeaderEpoch, t.At
		return s
	}
	now := img.Topics.ByID(key.Topic)
	if now == nil || !x.needs(now.Partition(key.Partition)) {
		return s
	}
	s.Name = now.Name
	if t := img.Returned(key.Topic); t != nil {
		s.State, s.Before, s.DeletedAt = retired.Returned, t.LeaderEpoch, t.At
	}
	return s
}

// mayBeCompacted reports whether a topic that waits or has returned is compacted, or is unknown.
func (x DeletedTopics) mayBeCompacted(id ids.TopicID) bool {
	img := x.m.Image()
	if t := img.Deleted(id); t != nil {
		return x.m.defaults.Load().config(t.Settings()).Log.Compact
	}
	t := img.Topics.ByID(id)
	return t == nil || x.m.topicConfig(t.Name).Log.Compact
}

// needs is false for a replica that has left this broker since the topic's return, also if it is coming back.
func (x DeletedTopics) needs(reg *image.Partition) bool {
	return reg.Has(x.m.opts.Node) && !isBeingAdded(reg, x.m.opts.Node)
}

// findShadowed is for a starting broker. The folder of a deleted topic may have the name of a new partition, whose log is
// opened here, so that the folder begins to wait.
func (x DeletedTopics) findShadowed(img *image.Image) {
	names := map[string]bool{}
	for _, id := range img.DeletedIDs() {
		if t := img.Deleted(id); t != nil {
			names[t.Name] = true
		} else if t := img.Returned(id); t != nil && t.Name != img.Topics.ByID(id).Name {
			names[t.Name] = true
		}
	}
	var list []*Partition
	for p := range x.m.Each {
		hadOtherTopic := names[p.topic.name] || img.FirstLeaderEpoch(p.topic.name) > 0 // it may have been renamed twice
		if hadOtherTopic && x.m.opts.Logs.FoundDir(p.TP()) != nil {
			list = append(list, p)
		}
	}
	x.m.createLogs(list)
}

// review gives up the logs of purged topics, and opens those of topics that have returned.
func (x DeletedTopics) review() {
	if !x.m.hasCaughtUp() {
		return
	}
	var steps []disks.Step
	for _, key := range x.m.opts.Logs.Retired.Waiting.Review() {
		if p, err := x.m.GetByID(key.Topic, key.Partition); err == nil && !errors.Is(p.refusal(), ErrOffline) {
			steps = append(steps, p.step(func(p *Partition) {
				if _, err := p.opened(); err == nil { // the next review tries again
					x.m.fetchers.Assigned(p)
				}
			}))
		}
	}
	x.m.steps.Run(steps)
}

// Describe lists all deleted topics if the id is zero. Otherwise it examines the logs of that topic.
func (x DeletedTopics) Describe(id ids.TopicID) extensions.DeletedReport {
	img, list := x.m.Image(), []ids.TopicID{id}
	r := extensions.DeletedReport{Offset: img.Provenance.Last.Offset, WithoutUndelete: img.Cluster.WithoutUndelete()}
	if id.IsZero() {
		list = img.DeletedIDs()
	}
	for _, id := range list {
		if t := img.Deleted(id); t != nil {
			r.Topics = append(r.Topics, reportOf(t, ""))
		} else if t := img.Returned(id); t != nil {
			r.Topics = append(r.Topics, reportOf(t, img.Topics.ByID(id).Name))
		}
	}
	if t := img.Deleted(id); t != nil {
		for i := range t.Partitions {
			r.Partitions = append(r.Partitions, t.Partition(i))
		}
		var held error
		r.Renaming, held = x.m.opts.Logs.Retired.Queued(t.Name) // first, because a log waits before it leaves the queue
		if held != nil {
			r.Held = held.Error()
		}
		r.Copies, _ = disks.UnlessHangs(x.m.disks, func() []*logdir.Copy {
			return x.m.opts.Logs.Retired.Waiting.Examine(id, t.Partitions)
		})
	}
	return r
}

// Held returns an error while an open file prevents the rename of a deleted partition's folder.
func (x DeletedTopics) Held() error {
	_, held := x.m.opts.Logs.Retired.Queued("")
	return held
}

func reportOf(t *image.DeletedTopic, returnedAs string) extensions.DeletedTopic {
	return extensions.DeletedTopic{ID: t.ID, Name: t.Name, At: t.At, Until: t.Until, Partitions: t.Partitions,
		LeaderEpoch: t.LeaderEpoch, PartitionEpoch: t.PartitionEpoch, ReturnedAs: returnedAs}
}

// WriteMarker appends a marker to a waiting log, unless the transaction has ended. Each replica uses a leader epoch of its own.
// So it truncates the marker like any follower if the topic returns from another replica.
func (x DeletedTopics) WriteMarker(m extensions.DeletedMarker) error {
	t := x.m.Image().Deleted(m.ID)
	if t == nil || t.LeaderEpoch != m.LeaderEpoch {
		return errors.New("the deleted topic was purged or restored in the meantime")
	}
	rank := slices.Index(t.Partition(int(m.Partition)).Replicas, x.m.opts.Node)
	if rank < 0 {
		return ErrUnknownPartition
	}
	return x.m.opts.Logs.Retired.Waiting.Change(ids.TopicIDPartition{Topic: t.ID, Partition: m.Partition}, func(log *partlog.Log) error {
		all, err := log.ActiveProducers()
		i := slices.IndexFunc(all, func(s partlog.ProducerState) bool { return s.CurrentTxnStartOffset == m.First })
		if i < 0 || m.First < 0 {
			return err
		}
		s, kind := all[i], batch.ControlAbort
		if s.ProducerEpoch = max(s.ProducerEpoch, int32(m.ProducerEpoch)); m.Commit {
			kind = batch.ControlCommit
		}
		x.m.log.Info("Ending a transaction that was open when its topic was deleted", zap.Stringer("partition", log.TP()), zap.Int64("producer", s.ProducerID), zap.Bool("commit", m.Commit))
		_, err = appendMarker(log, s, kind, t.LeaderEpoch-1-ids.LeaderEpoch(rank), x.m.opts.Clock())
		return err
	})
}
