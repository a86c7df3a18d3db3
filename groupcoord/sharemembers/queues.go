package sharemembers

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A queue needs the states of its partitions also without members, because only a partition with a state has a lag and
// keeps its jobs. So the coordinator creates the states of added partitions, and of topics that are created again. The
// queue's records of new partitions have the names of its deleted topics.

// IsQueue reports whether the group is a queue.
func (g *Group) IsQueue() bool { return g.groups.cfg.IsQueue != nil && g.groups.cfg.IsQueue(g.ID) }

// Queues returns the groups that are queues, in order.
func (gs *Groups) Queues() (out []*Group) {
	for _, id := range slices.Sorted(maps.Keys(gs.queues)) {
		out = append(out, gs.queues[id])
	}
	return out
}

// indexQueue must be called when a group is loaded, and when its states or settings have changed.
func (gs *Groups) indexQueue(g *Group) {
	if g.IsQueue() {
		gs.queues[g.ID] = g
	} else {
		delete(gs.queues, g.ID)
	}
}

// QueueChanged must be called when a group's own settings have changed. It reports whether the group is a queue.
func (gs *Groups) QueueChanged(id string, now int64) bool {
	g := gs.Get(id)
	if g == nil {
		return false
	}
	gs.indexQueue(g)
	g.Wake(now)
	return g.IsQueue()
}

// StartedTopics returns the names of the existing topics in which the group has a start offset.
func (g *Group) StartedTopics(image modern.Image) (names []string) {
	for id := range g.states.initialized {
		if t, exists := image.TopicByID(id); exists {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// queueTopics returns the names of a queue's topics in order, also of deleted ones.
func (g *Group) queueTopics(image modern.Image) []string {
	names := append(g.StartedTopics(image), g.groups.cfg.Starts.Topics(g.ID)...)
	slices.Sort(names)
	return slices.Compact(names)
}

// wakeQueues examines the queues that have one of these topics.
func (gs *Groups) wakeQueues(names []string, ctx modern.DecisionContext) {
	names = slices.Sorted(slices.Values(names))
	isChanged := func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	}
	for _, g := range gs.Queues() {
		if slices.ContainsFunc(g.queueTopics(ctx.Image), isChanged) {
			g.Wake(ctx.Now)
		}
	}
}

// unstarted returns the partitions that a queue must start at their first record.
func (g *Group) unstarted(image modern.Image) []ids.TopicIDPartition {
	if !g.IsQueue() {
		return nil
	}
	cfg := &g.groups.cfg
	var out []ids.TopicIDPartition
	for _, name := range g.queueTopics(image) {
		t, exists := image.Topic(name)
		_, isDeleting := g.states.deleting[t.ID]
		isStarted := g.HasStatesIn(t.ID)
		if !exists || isDeleting || cfg.IsClosed(name) || !isStarted && t.CreatedAt == ids.NoOffset {
			continue
		}
		fresh := cfg.NewIn(g.ID, t, image)
		for _, tp := range g.states.missing([]modern.Topic{t}) {
			_, isNew := slices.BinarySearch(fresh, tp.Partition)
			// An old partition that is initializing belongs to a failed request, which has chosen another offset.
			if isNew || isStarted && !g.states.initializing.has(t.ID, tp.Partition) {
				out = append(out, tp)
			}
		}
	}
	return out
}
