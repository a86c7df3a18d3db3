package starts

import (
	"cmp"
	"iter"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Group is the present state of a group.
type Group struct {
	ID         string
	IsQueue    bool
	Offsets    Offsets
	Subscribed func(topic string) bool
	Members    iter.Seq[Member] // nil if the group has no subscribers
	// AssignedIn returns the epoch or generation in which a partition was given to its owner, and 0 if it has none.
	AssignedIn func(t modern.Topic, partition int32) int32
}

// Member is one member of a group.
type Member struct {
	JoinedAt ids.Offset      // the version of the metadata image at that time; 0 if it is unknown
	Topics   func() []string // that it subscribes to
}

// Offsets are the committed offsets of a group, or the start offsets of a share group.
type Offsets interface {
	Any() bool
	InTopic(modern.Topic) bool
	InPartition(t modern.Topic, partition int32) bool
}

// View compares one group with one metadata image. It is valid until the group or the table changes. Its results include
// what is not stored yet, and its records are independent of each other.
type View struct {
	Group
	table *Table
	image modern.Image

	oldest      ids.Offset            // no member has joined before it
	subscribers map[string]ids.Offset // when the oldest subscriber of each topic has joined; nil until it is needed
}

// View returns the view of a group.
func (x *Table) View(g Group, image modern.Image) *View {
	v := &View{Group: g, table: x, image: image}
	var isStored bool
	if v.oldest, isStored = x.oldest[g.ID]; !isStored {
		v.oldest = ids.Offset(image.Version())
		v.oldest = v.findOldest()
	}
	return v
}

func (v *View) findOldest() ids.Offset {
	oldest := ids.Offset(v.image.Version())
	if v.Members != nil {
		for m := range v.Members {
			oldest = min(oldest, cmp.Or(m.JoinedAt, v.oldest))
		}
	}
	return oldest
}

// UpdateOldest returns the record of the group's oldest member, if that must change. Only an exact update visits all
// members, which is too slow for each join. An outdated record can only make more partitions new.
func (v *View) UpdateOldest(exact bool) []runtime.Record {
	key, oldest := &records.OldestMemberKey{GroupID: v.ID}, v.oldest
	if exact {
		oldest = v.findOldest()
	}
	_, isStored := v.table.oldest[v.ID]
	switch {
	case v.Members == nil && isStored:
		return []runtime.Record{modern.Tombstone(key)}
	case v.Members == nil || isStored && oldest == v.oldest:
		return nil
	}
	return []runtime.Record{modern.Put(key, &records.OldestMemberValue{JoinedAt: oldest})}
}

// isYoung reports whether a topic is younger than the oldest member, and is subscribed or has a record from an earlier subscription.
func (v *View) isYoung(t modern.Topic) bool {
	return v.Members != nil && t.CreatedAt > v.oldest && (v.table.groups[v.ID][t.Name] != nil || v.Subscribed(t.Name))
}

// firstNew applies the rule. It returns the index from which a topic's partitions are new.
func (v *View) firstNew(t modern.Topic) int32 {
	if v.isYoung(t) {
		if joinedAt, found := v.oldestSubscribers()[t.Name]; found && t.CreatedAt > joinedAt {
			return 0
		}
	}
	added := v.image.PartitionsAt(t.Name, v.table.Checked)
	if added < t.Partitions && (v.Offsets.InTopic(t) || v.Members != nil && v.Subscribed(t.Name)) {
		return added
	}
	return t.Partitions
}

func (v *View) oldestSubscribers() map[string]ids.Offset {
	if v.subscribers != nil {
		return v.subscribers
	}
	v.subscribers = map[string]ids.Offset{}
	for m := range v.Members {
		joinedAt := cmp.Or(m.JoinedAt, v.oldest)
		for _, name := range m.Topics() {
			if other, found := v.subscribers[name]; !found || joinedAt < other {
				v.subscribers[name] = joinedAt
			}
		}
	}
	return v.subscribers
}

// current returns the up-to-date entry of an existing topic. The caller may change it.
func (v *View) current(t modern.Topic) entry {
	e := entry{TopicID: t.ID}
	switch old := v.table.groups[v.ID][t.Name]; {
	case old != nil && old.TopicID == t.ID:
		e.Partitions, e.New, e.Fetched = old.Partitions, slices.Clone(old.New), slices.Clone(old.Fetched)
	case old != nil && v.IsQueue && t.CreatedAt != ids.NoOffset: // the topic was created again, so all partitions are new
	default:
		e.Partitions = v.firstNew(t)
	}
	for ; e.Partitions < t.Partitions; e.Partitions++ {
		e.New = append(e.New, e.Partitions)
	}
	if v.Offsets.Any() {
		e.Fetched = nil
	}
	isUsed := map[int32]bool{}
	for _, f := range e.Fetched {
		isUsed[f.Partition] = f.AssignedIn != 0 && f.AssignedIn != v.AssignedIn(t, f.Partition)
	}
	e.Fetched = slices.DeleteFunc(e.Fetched, func(f records.FetchedStart) bool { return isUsed[f.Partition] })
	e.New = slices.DeleteFunc(e.New, func(p int32) bool { return isUsed[p] || v.Offsets.InPartition(t, p) })
	return e
}

// store returns the record for an entry. An entry without new partitions is kept only while the rule could find some again.
func (v *View) store(t modern.Topic, e entry) []runtime.Record {
	isNeeded := len(e.New) > 0 || v.IsQueue && v.Offsets.InTopic(t)
	if v.isYoung(t) {
		for p := range t.Partitions {
			isNeeded = isNeeded || !v.Offsets.InPartition(t, p)
		}
	}
	if !isNeeded {
		return v.table.DeleteTopic(v.ID, t.Name)
	}
	return v.table.write(v.ID, t.Name, new(e))
}

// NewIn returns the new partitions of an existing topic, in order.
func (v *View) NewIn(t modern.Topic) []int32 { return v.current(t).New }

// Update returns the records that store what is new in the given topics, and in those that have a record.
func (v *View) Update(topics []string) (out []runtime.Record) {
	names := slices.Concat(topics, v.table.Topics(v.ID))
	slices.Sort(names)
	var moved []runtime.Record
	for _, name := range slices.Compact(names) {
		old := v.table.groups[v.ID][name]
		isPending := old != nil && len(old.New) > 0 && !v.IsQueue
		if isPending {
			if t, exists := v.image.TopicByID(old.TopicID); exists && t.Name != name { // the topic was renamed
				moved = append(moved, v.table.write(v.ID, t.Name, old)...)
				isPending = false
			}
		}
		isAwaited := old != nil && v.IsQueue && !old.TopicID.IsZero()
		if t, exists := v.image.Topic(name); exists {
			out = append(out, v.store(t, v.current(t))...)
		} else if !isPending && !isAwaited { // a deleted topic may return
			out = append(out, v.table.DeleteTopic(v.ID, name)...)
		}
	}
	return append(out, moved...) // last, so that they replace other records for their names
}

// Fetch returns the record that must be stored before an OffsetFetch gets the starts of these partitions. A fetched start
// remains valid until HasRecords limits it.
func (v *View) Fetch(t modern.Topic, partitions []int32) []runtime.Record {
	if !slices.ContainsFunc(partitions, func(p int32) bool { return !v.Offsets.InPartition(t, p) }) {
		return nil // the usual request must not cost the topic's other partitions
	}
	e := v.current(t)
	if len(e.New) == 0 || v.Offsets.Any() {
		return v.store(t, e)
	}
	for _, p := range partitions {
		if _, isNew := slices.BinarySearch(e.New, p); !isNew {
			continue
		}
		if v.AssignedIn(t, p) != 0 {
			e.Fetched = append(e.Fetched, records.FetchedStart{Partition: p})
		}
	}
	slices.SortStableFunc(e.Fetched, func(a, b records.FetchedStart) int { return cmp.Compare(a.Partition, b.Partition) })
	e.Fetched = slices.CompactFunc(e.Fetched, func(a, b records.FetchedStart) bool { return a.Partition == b.Partition })
	return v.store(t, e)
}

// HasRecords returns the record after which the fetched starts of the selected partitions end with their present assignments.
// They remain valid until then, because a client may ask again, and a monitor may ask first.
func (v *View) HasRecords(t modern.Topic, isSelected func(partition int32) bool) []runtime.Record {
	e := v.current(t)
	for i, f := range e.Fetched {
		if isSelected(f.Partition) {
			e.Fetched[i].AssignedIn = v.AssignedIn(t, f.Partition)
		}
	}
	return v.store(t, e)
}

// Forget returns the record after which some partitions of a topic start at auto.offset.reset.
func (v *View) Forget(topic string, isSelected func(partition int32) bool) []runtime.Record {
	t, exists := v.image.Topic(topic)
	if !exists {
		return v.table.DeleteTopic(v.ID, topic)
	}
	e := v.current(t)
	e.New = slices.DeleteFunc(e.New, isSelected)
	return v.store(t, e)
}
