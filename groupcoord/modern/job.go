package modern

// A small group computes its target assignment within a decision, so that a member's first heartbeat returns partitions. A
// large group would stall the other groups of its shard. Its timer takes a snapshot instead, and returns a Job.
//
// Members may join and leave while the job runs. Each of them begins a new group epoch, and the result counts only for the
// epoch of the snapshot, so another assignment follows. A group has at most one job, and computes nothing else meanwhile.
// The targets in the snapshot therefore change only when a member leaves, or a static member returns with a new id.

// inlineSize is the default of Table.InlineSize. An assignment of this size takes a few milliseconds at most.
const inlineSize = 2000

// Job computes the target assignment of a large group. The caller runs Compute on another goroutine, and then passes the
// result of Finish to the group's shard like any other decision.
type Job struct {
	Group   string
	Compute func()
	Finish  func(DecisionContext) Decision
}

// AssignsInline reports whether a decision may compute the target assignment itself. The function `partitions` counts the
// group's partitions or tasks. It may stop at the given limit.
func (g *Group[M]) AssignsInline(partitions func(limit int) int) bool {
	room := g.table.InlineSize - len(g.List)
	return !g.hasJob && room > 0 && partitions(room) < room
}

// HasJob reports whether the group waits for the result of a Job.
func (g *groupState) HasJob() bool { return g.hasJob }

// StartJob returns the job for the present group epoch. The function `compute` must read only a snapshot. The function
// `write` is not called if the group was deleted meanwhile, or has reached that assignment epoch in another way.
func (g *groupState) StartJob(compute func(), write func(DecisionContext) Decision) *Job {
	epoch := g.Epoch
	g.hasJob = true
	return &Job{Group: g.ID, Compute: compute, Finish: func(ctx DecisionContext) Decision {
		g.hasJob = false
		if !g.stored || g.AssignmentEpoch >= epoch {
			g.Wake(ctx.Now) // as the replay of an assignment does, for the epochs that have begun meanwhile
			return Decision{}
		}
		return write(ctx)
	}}
}

// Successor returns the present id of a member of a snapshot, or false if the member has left.
func (g *Group[M]) Successor(id string, instance *string) (string, bool) {
	m, ok := g.byID[id]
	if !ok && instance != nil {
		m, ok = g.statics[*instance]
	}
	if !ok {
		return "", false
	}
	return m.member().ID, true
}
