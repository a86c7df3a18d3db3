package groupcoord

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// updateStep is about the number of groups and topics that are updated between two rounds of requests.
const updateStep = 2000

// newPartitions stores the new partitions of a shard's groups when groups or topics change. Package starts has the rule.
type newPartitions struct {
	starts.Table
	sh *shard

	stale   map[string]bool // the groups that need an update
	queue   []string        // the stale groups, in order
	retryAt int64           // ms; nothing is written before then after a failed append

	// checking becomes Table.Checked when no group is stale. storedCheck is the version in the log, or 0.
	checking, storedCheck ids.Offset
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
	case *records.ShareGroupMemberMetadataKey:
		if value != nil {
			n.sh.share.MemberWritten(k.GroupID, k.MemberID, ids.Offset(n.sh.image().Version()))
		}
	case *records.ShareGroupMetadataKey:
		n.markStale(k.GroupID)
	case *records.ShareGroupStatePartitionMetadataKey:
		n.markStale(k.GroupID)
	}
}

func (n *newPartitions) replayCheck(v *records.GrowthCheckedValue) {
	if v != nil {
		n.Checked, n.storedCheck = v.MetadataOffset, v.MetadataOffset
	}
}

func (n *newPartitions) markStale(groups ...string) {
	if n.stale == nil {
		n.stale = map[string]bool{}
	}
	for _, id := range groups {
		if !n.stale[id] {
			n.stale[id] = true
			n.queue = append(n.queue, id)
		}
	}
}

// loaded finds the groups that the last coordinator may not have updated.
func (n *newPartitions) loaded() {
	image := n.sh.image()
	n.checking = n.Checked
	if version := ids.Offset(image.Version()); n.storedCheck == 0 || n.storedCheck > version {
		n.Checked, n.checking = version, version
	} else {
		n.checkGrowth(image.Names, image)
	}
	n.markStale(n.Groups()...)
	for _, id := range n.sh.groupIDs() {
		if kind, g := n.sh.find(id); !g.IsEmpty() || kind == n.sh.share {
			n.markStale(id)
		}
	}
}

// topicsChanged finds the groups to which these topics may have brought new partitions.
func (n *newPartitions) topicsChanged(names []string, created bool) {
	image := n.sh.image()
	n.checkGrowth(slices.Values(names), image)
	if !created {
		return
	}
	mayBeRenamed := slices.ContainsFunc(names, func(name string) bool {
		t, _ := image.Topic(name)
		return t.CreatedAt == ids.NoOffset
	})
	for _, id := range n.Groups() {
		if _, g := n.sh.find(id); mayBeRenamed && n.Has(id) || g != nil && slices.ContainsFunc(names, g.Subscribed) {
			n.markStale(id)
		}
	}
}

// checkGrowth finds the groups that may have added partitions, if one of these topics has grown. It then visits all topics
// with offsets, because the image may contain changes that were not reported yet.
func (n *newPartitions) checkGrowth(names iter.Seq[string], image modern.Image) {
	hasGrown := func(name string) bool {
		t, exists := image.Topic(name)
		return exists && image.PartitionsAt(name, n.Checked) < t.Partitions
	}
	for name := range names {
		if hasGrown(name) {
			n.checking = ids.Offset(image.Version())
			n.markStale(n.Groups()...)
			n.markStale(n.sh.offsets.GroupsIn(hasGrown)...)
			return
		}
	}
}

// hasReaders reports whether an added partition could be new to any group. Otherwise the shard need not store its checks.
func (n *newPartitions) hasReaders() bool { return !n.IsEmpty() || !n.sh.offsets.Empty() }

func (n *newPartitions) deadline() (int64, bool) {
	return n.retryAt, len(n.queue) > 0 || n.checking != n.Checked || n.checking != n.storedCheck && n.hasReaders()
}

// expire updates some stale groups. If there is none, it records that the added partitions are checked.
func (n *newPartitions) expire() runtime.Outcome {
	var out []runtime.Record
	var updated []string
	switch {
	case len(n.queue) > 0:
	case n.hasReaders():
		out = append(out, modern.Put(&records.GrowthCheckedKey{}, &records.GrowthCheckedValue{MetadataOffset: n.checking}))
	default:
		n.Checked = n.checking
	}
	for work := 0; work+len(out) < updateStep && len(n.queue) > 0; work++ {
		id := n.queue[0]
		n.queue = n.queue[1:]
		delete(n.stale, id)
		changes, topics := n.update(id)
		out, updated = append(out, changes...), append(updated, id)
		work += topics
	}
	if len(out) == 0 {
		return runtime.Outcome{}
	}
	return runtime.Outcome{Records: out, Split: true, Done: func(now int64, err error) {
		if err != nil {
			n.retryAt = now + modern.RetryAfter
			n.markStale(updated...)
		}
	}}
}

// update returns the records that a group lacks, and the number of its topics.
func (n *newPartitions) update(id string) (_ []runtime.Record, topics int) {
	_, g := n.sh.find(id)
	if g == nil {
		return n.DeleteGroup(id), 0
	}
	v := n.view(id, g, n.sh.image())
	names := n.topicsOf(id, g)
	return append(v.UpdateOldest(false), v.Update(names)...), len(names)
}

// topicsOf returns the topics that a group subscribes to, or in which it has offsets.
func (n *newPartitions) topicsOf(id string, g group) []string {
	if share := n.sh.share.Get(id); share != nil {
		return slices.Concat(g.SubscribedTopics(), share.StartedTopics(n.sh.image()))
	}
	return slices.Concat(g.SubscribedTopics(), n.sh.offsets.TopicsOf(id))
}

// review is a group's part of the sweep. It returns the records for changes that nothing reports: members have left, and
// topics have not been read for the retention time.
func (n *newPartitions) review(id string, g group, now int64) []runtime.Record {
	v := n.view(id, g, n.sh.image())
	out := v.UpdateOldest(true)
	if !n.Has(id) {
		return out
	}
	n.markStale(id) // commits have made records unnecessary
	if g.Retention().Permanent || g.IsEmpty() && n.sh.offsets.Has(id) {
		return out
	}
	for _, topic := range n.Topics(id) {
		if since, isUnread := n.sh.sweep.unreadSince(id, g, topic); isUnread && now-since >= n.sh.cfg.OffsetsRetention {
			out = append(out, v.Forget(topic, func(int32) bool { return true })...)
		}
	}
	return out
}

// view returns the view of an existing group.
func (n *newPartitions) view(id string, g group, image modern.Image) *starts.View {
	out := starts.Group{ID: id, Offsets: committedOffsets{n.sh.offsets, id}, Subscribed: g.Subscribed}
	if share := n.sh.share.Get(id); share != nil {
		out.Offsets, out.IsQueue = shareStartOffsets{share}, share.IsQueue()
	}
	if !g.IsEmpty() {
		out.Members = g.Subscribers()
	}
	out.AssignedIn = func(modern.Topic, int32) int32 { return 0 } // streams and share groups always store offsets
	if c, ok := g.(consumers); ok {
		out.AssignedIn = c.Assignments()
	}
	return n.View(out, image)
}

// consumers is a group whose members need not commit offsets.
type consumers interface {
	// Assignments returns starts.Group.AssignedIn.
	Assignments() func(modern.Topic, int32) int32
	// Reads returns a function that reports whether a member owns a partition, and need not give it up.
	Reads(memberID string) func(modern.Topic, int32) bool
}

// newToShareGroup implements sharemembers.Config.NewIn.
func (n *newPartitions) newToShareGroup(id string, t modern.Topic, image modern.Image) []int32 {
	_, g := n.sh.find(id)
	if g == nil || n.sh.s.policy(id).StartsLikeKafka {
		return nil
	}
	return n.view(id, g, image).NewIn(t)
}

// offsetsDeleted returns the records for an OffsetDelete that the group has accepted.
func (n *newPartitions) offsetsDeleted(req *kmsg.OffsetDeleteRequest, g group) (out []runtime.Record) {
	var names []string
	isDeleted := map[string]map[int32]bool{} // a request may name a topic twice
	for _, t := range req.Topics {
		if isDeleted[t.Topic] == nil {
			names, isDeleted[t.Topic] = append(names, t.Topic), map[int32]bool{}
		}
		for _, p := range t.Partitions {
			isDeleted[t.Topic][p.Partition] = true
		}
	}
	v := n.view(req.Group, g, n.sh.image())
	for _, name := range names {
		if !g.Subscribed(name) {
			out = append(out, v.Forget(name, func(p int32) bool { return isDeleted[name][p] })...)
		}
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

// committedOffsets implements starts.Offsets for a group that commits offsets.
type committedOffsets struct {
	store *offsets.Store
	group string
}

func (o committedOffsets) Any() bool                   { return o.store.Has(o.group) }
func (o committedOffsets) InTopic(t modern.Topic) bool { return o.store.HasIn(o.group, t.Name, t.ID) }
func (o committedOffsets) InPartition(t modern.Topic, partition int32) bool {
	return o.store.HasCommitted(o.group, t.Name, t.ID, partition)
}

// shareStartOffsets implements starts.Offsets for a share group, which stores a start offset for each partition that it reads.
type shareStartOffsets struct{ group *sharemembers.Group }

func (o shareStartOffsets) Any() bool                   { return true }
func (o shareStartOffsets) InTopic(t modern.Topic) bool { return o.group.HasStatesIn(t.ID) }
func (o shareStartOffsets) InPartition(t modern.Topic, partition int32) bool {
	return o.group.IsInitialized(t.ID, partition)
}
