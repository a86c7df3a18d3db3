package modern

// notifyAllLimit is a number of members. In a group of up to this size, all members are notified of a
// new assignment at once. In a larger group, only the members whose assignment has changed are. The others
// reach the new epoch when their held heartbeats end, which spreads their records over a heartbeat interval.
const notifyAllLimit = 1000

// IsVeryLarge reports whether the members whose partitions stay are in no hurry to reach a new epoch.
func (g *Group[M]) IsVeryLarge() bool { return len(g.List) > notifyAllLimit }

// Notify records that the member's next heartbeat will have a new answer.
func (m *Member) Notify() {
	if !m.notified {
		m.notified = true
		m.in.table.notifications = append(m.in.table.notifications, m)
	}
}

// NotifyAll records that the next heartbeat of each member may have a new answer.
func (g *Group[M]) NotifyAll() {
	if g.IsVeryLarge() {
		return
	}
	for _, m := range g.List {
		m.member().Notify()
	}
}

// HasNotifications reports whether TakeNotifications has any notification to deliver.
func (t *tableState) HasNotifications() bool { return len(t.notifications) > 0 }

// TakeNotifications calls f for every member whose next heartbeat will have a new answer, and then
// deletes the notifications. It also calls f for members that have left the group.
func (t *tableState) TakeNotifications(f func(group, member string)) {
	for _, m := range t.notifications {
		m.notified = false
		f(m.in.ID, m.ID)
	}
	clear(t.notifications)
	t.notifications = t.notifications[:0]
}
