package classic

import (
	"github.com/gregorbroker/gregor/protocol/configs/clienttimes"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// notification identifies a member whose next heartbeat will be answered with an error; an
// empty member means all members of the group.
type notification struct{ group, member string }

// HasNotifications reports whether TakeNotifications has any notification to deliver.
func (gs *Groups) HasNotifications() bool { return len(gs.notifications) > 0 }

// TakeNotifications calls f for every notification and then deletes the notifications. Each
// notification is for a member whose next heartbeat will be answered with an error. If the member id
// is empty, the notification is for all members of the group.
func (gs *Groups) TakeNotifications(f func(group, member string)) {
	for i := range gs.notifications {
		f(gs.notifications[i].group, gs.notifications[i].member)
	}
	clear(gs.notifications)
	gs.notifications = gs.notifications[:0]
}

func (gs *Groups) notify(g *Group, member string) {
	if n := len(gs.notifications); n == 0 || gs.notifications[n-1] != (notification{g.ID, ""}) {
		gs.notifications = append(gs.notifications, notification{g.ID, member})
	}
}

// MaxHold returns for how long, in ms, the heartbeat may be held; 0 means that it may not be held. If
// a client is closed while its heartbeat is held, it usually sends LeaveGroup, and the heartbeat is
// answered at once. The Java client sends no LeaveGroup for a static member, and would have to wait.
// Heartbeats of static members are therefore not held.
func (gs *Groups) MaxHold(req *kmsg.HeartbeatRequest) int64 {
	g := gs.byID[req.Group]
	if g == nil || req.InstanceID != nil || gs.CheckHeartbeat(req) != nil {
		return 0
	}
	return min(clienttimes.ClassicHold, int64(g.members.byID[req.MemberID].SessionTimeout)/3)
}

// CheckHeartbeat returns the current answer to a held heartbeat. Unlike Heartbeat it does not restart
// the session: the session timeout began when the heartbeat arrived.
func (gs *Groups) CheckHeartbeat(req *kmsg.HeartbeatRequest) *kerr.Error {
	g := gs.byID[req.Group]
	if g == nil {
		return kerr.UnknownMemberID
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	switch {
	case !g.isCurrent(req.Generation):
		return kerr.IllegalGeneration
	case g.state == Empty:
		return kerr.UnknownMemberID
	case g.state == PreparingRebalance:
		return kerr.RebalanceInProgress
	default:
		return nil
	}
}
