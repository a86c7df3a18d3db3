package consumer

// notifyReleased notifies the member with this id that a partition it waits for is free.
func (g *Group) notifyReleased(id string) {
	m := g.Member(id)
	if m == nil {
		return
	}
	m.settled = false
	if m.Status == MemberUnreleased {
		m.Notify()
	}
}
