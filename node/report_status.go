package node

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func (h *reporter) statuses(ctx context.Context, wanted extensions.StatusRequest) []extensions.NodeStatus {
	switch {
	case wanted.CallBack != nil:
		return h.callBack(ctx, *wanted.CallBack)
	case len(wanted.Relay) > 0:
		return h.relayStatuses(ctx, wanted.Relay)
	}
	n := h.n
	own := extensions.NodeStatus{Node: n.cfg.ID}
	if err := n.InSync(ctx); err != nil {
		own.NotInSync = err.Error()
	}
	if n.broker != nil {
		own.Unreached = n.broker.Unreached()
	}
	if n.audit != nil {
		own.Audit = n.audit.Status()
	}
	return []extensions.NodeStatus{own}
}

func (h *reporter) relayStatuses(ctx context.Context, controllers []ids.NodeID) []extensions.NodeStatus {
	n := h.n
	addresses := h.links().controllerAddresses(controllers)
	known := slices.Sorted(maps.Keys(addresses))
	out := make([]extensions.NodeStatus, len(known))
	parallel.For(len(known), len(known), func(i int) {
		id := known[i]
		to := h.links().newConnection(n.cfg.ControllerNames[0], addresses[id], linkTestTime)
		answer, _, err := extensions.GetStatus.Send(ctx, to, extensions.StatusRequest{})
		out[i] = answer.OwnStatus(id)
		if err != nil {
			reason := fmt.Sprintf("broker %d cannot ask it at %s: %v", n.cfg.ID, addresses[id], linkError(err))
			out[i] = extensions.NodeStatus{Node: id, Unanswered: reason}
		}
	})
	return out
}

// callBack tests a new connection to a controller. It returns nothing if no address of that controller is known.
func (h *reporter) callBack(ctx context.Context, id ids.NodeID) []extensions.NodeStatus {
	n := h.n
	link := extensions.Link{To: id, Listener: n.cfg.ControllerNames[0], Address: h.links().controllerAddresses([]ids.NodeID{id})[id]}
	if link.Address == "" {
		return nil
	}
	h.links().testLink(ctx, &link)
	status := extensions.NodeStatus{Node: id}
	if link.Error != "" {
		status.Unanswered = fmt.Sprintf("controller %d cannot connect to %s: %s", n.cfg.ID, link.Address, link.Error)
	}
	return []extensions.NodeStatus{status}
}
