package groupcoord

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/baseline"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// baselineReviewMs is the interval at which the baselines of all groups are updated.
	baselineReviewMs = 600_000
	// baselineRetryMs is the delay after baselines could not be appended.
	baselineRetryMs = 1000
	// baselineStep is about the number of groups and topics that are updated between two rounds of requests.
	baselineStep = 2000
)

// newPartitions keeps the baselines of a shard's groups up to date. Package baseline has the rule.
type newPartitions struct {
	baseline.Table
	sh *shard

	stale      map[string]bool // the groups whose subscriptions may have changed since their last update
	queue      []string        // the stale groups, in order
	queueAt    int64           // ms; the queue waits until then after a failed append
	reviewLeft []string        // groups that the current review has not updated yet
	reviewAt   int64           // ms, when the next review begins
}

// replayed is called after each record that this coordinator has written. A change of a subscription comes with one of these.
func (n *newPartitions) replayed(key, value records.Record) {
	switch k := key.(type) {
	case *records.GroupMetadataKey:
		n.markStale(k.Group)
	case *records.ConsumerGroupMetadataKey:
		n.markStale(k.GroupID)
	case *records.ConsumerGroupRegularExpressionKey:
		n.markStale(k.GroupID)
	case *records.ConsumerGroupMemberMetadataKey:
		if value != nil {
			n.sh.consumer.MemberWritten(k.GroupID, k.MemberID, ids.Offset(n.sh.image().Version()))
			n.markStale(k.GroupID)
		}
	case *records.StreamsGroupMetadataKey:
		n.markStale(k.GroupID)
	case *records.ShareGroupMetadataKey:
		n.markStale(k.GroupID)
	case *records.ShareGroupStatePartitionMetadataKey:
		n.markStale(k.GroupID)
	}
}

func (n *newPartitions) markStale(group string) {
	if n.stale[group] {
		return
	}
	if n.stale == nil {
		n.stale = map[string]bool{}
	}
	n.stale[group] = true
	n.queue = append(n.queue, group)
}

// loaded finds the groups whose baselines the last coordinator has not stored.
func (n *newPartitions) loaded(now int64) {
	n.reviewAt = now + baselineReviewMs
	ctx := n.sh.context(now)
	n.TopicsSeen(ctx)
	for _, g := range n.sh.share.Queues() {
		if len(n.Missing(n.groupOf(g.ID), ctx)) > 0 {
			n.markStale(g.ID)
		}
	}
	for _, id := range n.sh.groupIDs() {
		if _, g := n.sh.find(id); g.IsEmpty() {
			continue
		}
		if !n.Has(id) || len(n.Missing(n.groupOf(id), ctx)) > 0 {
			n.markStale(id)
		}
	}
}

func (n *newPartitions) deadline() (int64, bool) {
	var d deadline
	d.add(n.queueAt, len(n.queue) > 0)
	d.add(0, len(n.reviewLeft) > 0)
	d.add(n.reviewAt, !n.IsEmpty())
	return d.at, d.set
}

func (n *newPartitions) shift(ms int64) {
	n.Shift(ms)
	n.queueAt += ms
	n.reviewAt += ms
}

// expire updates some stale groups, or continues the review.
func (n *newPartitions) expire(now int64) runtime.Outcome {
	list, reviews := &n.queue, len(n.queue) == 0 || now < n.queueAt
	if reviews {
		list = &n.reviewLeft
		if len(n.reviewLeft) == 0 {
			n.reviewLeft, n.reviewAt = n.Groups(), now+baselineReviewMs
		}
	}
	var out []runtime.Record
	var written []string
	ctx := n.sh.context(now)
	for work := 0; work < baselineStep && len(*list) > 0; work++ {
		id := (*list)[0]
		*list = (*list)[1:]
		if !reviews {
			delete(n.stale, id)
		}
		g, before := n.groupOf(id), len(out)
		out = append(out, n.Update(g, ctx)...)
		if reviews {
			out = append(out, n.UpdateOldestMember(g, ctx.Image)...)
		}
		if reviews && g.IsQueue {
			n.sh.share.Get(id).Wake(now) // nothing reports that a closed topic was opened
		}
		if len(out) > before {
			written = append(written, id)
		}
		work += len(g.Topics) + len(out) - before
	}
	if len(*list) == 0 {
		*list = nil
	}
	if len(out) == 0 {
		return runtime.Outcome{}
	}
	return runtime.Outcome{Records: out, Split: true, Done: func(now int64, err error) {
		if err != nil {
			n.retry(written, now)
		}
	}}
}

// missing returns the records of the baselines that a group has yet to store.
func (n *newPartitions) missing(group string, now int64) []runtime.Record {
	if !n.stale[group] {
		return nil
	}
	return n.Missing(n.groupOf(group), n.sh.context(now))
}

// retry must be called if the records of an update have failed.
func (n *newPartitions) retry(groups []string, now int64) {
	n.queueAt = now + baselineRetryMs
	for _, id := range groups {
		n.markStale(id)
	}
}

// patternGroup is a group whose members may subscribe with patterns.
type patternGroup interface {
	Subscribers() iter.Seq[baseline.Member]
}

func (n *newPartitions) groupOf(id string) baseline.Group {
	out := baseline.Group{ID: id, Offsets: committedOffsets{n.sh.offsets, id}}
	_, g := n.sh.find(id)
	if g == nil {
		return out
	}
	out.Exists, out.Topics = true, g.SubscribedTopics()
	if share := n.sh.share.Get(id); share != nil {
		out.Offsets, out.IsQueue = shareStartOffsets{share}, share.IsQueue()
		if out.IsQueue {
			out.Started = share.StartedTopics(n.sh.image())
		}
	}
	if p, ok := g.(patternGroup); ok && !g.IsEmpty() {
		out.Members = p.Subscribers()
	}
	return out
}

// offsetsDeleted returns the records for an OffsetDelete that the group has accepted.
func (n *newPartitions) offsetsDeleted(req *kmsg.OffsetDeleteRequest, g group) (out []runtime.Record) {
	var names []string
	partitions := map[string][]int32{} // a request may name a topic twice
	for _, t := range req.Topics {
		names = append(names, t.Topic)
		for _, p := range t.Partitions {
			partitions[t.Topic] = append(partitions[t.Topic], p.Partition)
		}
	}
	image := n.sh.image()
	for _, name := range slices.DeleteFunc(distinct(names), g.Subscribed) {
		t, _ := image.Topic(name)
		out = append(out, n.OffsetsDeleted(req.Group, t, partitions[name], committedOffsets{n.sh.offsets, req.Group})...)
	}
	return out
}

// statesDeleted returns the records for a DeleteShareGroupOffsets that has deleted the states of these topics.
func (n *newPartitions) statesDeleted(group string, topics []ids.TopicID) (out []runtime.Record) {
	for _, id := range topics {
		name, _ := n.sh.s.topics.NameOf(id)
		out = append(out, n.DeleteTopic(group, name)...)
	}
	return out
}

// committedOffsets implements baseline.Offsets for a group that commits offsets.
type committedOffsets struct {
	store *offsets.Store
	group string
}

func (o committedOffsets) Any() bool                   { return o.store.Has(o.group) }
func (o committedOffsets) InTopic(t modern.Topic) bool { return o.store.HasIn(o.group, t.Name) }
func (o committedOffsets) InPartition(t modern.Topic, partition int32) bool {
	return o.store.HasCommitted(o.group, t.Name, t.ID, partition)
}

// shareStartOffsets implements baseline.Offsets for a share group, which stores a start offset for each partition that it reads.
type shareStartOffsets struct{ group *sharemembers.Group }

func (o shareStartOffsets) Any() bool                   { return true }
func (o shareStartOffsets) InTopic(t modern.Topic) bool { return o.group.HasStatesIn(t.ID) }
func (o shareStartOffsets) InPartition(t modern.Topic, partition int32) bool {
	return o.group.IsInitialized(t.ID, partition)
}
