package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

// refusedClients is a check with one note for each reason and listener. A finding would let anybody who can reach a
// port fail the operator's scripts.
func (r nodeChecks) refusedClients() {
	type kind struct{ reason, listener string }
	var nodes groups[kind]
	byKind := map[kind][]extensions.RefusedClients{}
	for _, n := range r.nodes {
		for _, refused := range n.Refused {
			k := kind{refused.Reason, refused.Listener}
			nodes.addNode(k, n)
			byKind[k] = append(byKind[k], refused)
		}
	}
	for _, k := range nodes.keys {
		r.noteRefused(nodes.location(k).name, byKind[k])
	}
}

func (r *Report) noteRefused(nodes string, byNode []extensions.RefusedClients) {
	var count int64
	var addresses groups[string]
	for _, refused := range byNode {
		count += refused.Count
		for _, address := range refused.Addresses {
			addresses.add(cmp.Or(address, "an unknown address"), "")
		}
	}
	first := byNode[0]
	example := oneLine(first.Error)
	if first.Client.User != "" || first.Client.ClientID != "" {
		example = clientName(usage.Row{UsageKey: first.Client}) + ": " + example
	}
	problem := fmt.Sprintf("%s (%s, %s on listener %s of %s); for example, %s",
		first.Problem, first.Reason, human.Count(int(count), "time", "times"), first.Listener, nodes, example)
	r.note("clients at "+nameList(addresses.keys), problem, first.Fix)
	r.HasWarning = r.HasWarning || first.IsHarmful
}

// oldPasswords is a check that names the instances for which a rotation still waits. The advice covers a cancellation
// too, because only the directory of gregor init records one.
func (r nodeChecks) oldPasswords() {
	byUser := map[string][]string{}
	for _, n := range r.nodes {
		for _, l := range n.OldLogins {
			byUser[l.User] = append(byUser[l.User], fmt.Sprintf("client id %s on %s", human.OrDash(l.ClientID), l.Address))
		}
	}
	for _, user := range slices.Sorted(maps.Keys(byUser)) {
		instances := slices.Compact(slices.Sorted(slices.Values(byUser[user])))
		r.warn("user "+user, "the old password is still used by "+nameList(instances),
			"Restart these instances with the new password if you want to finish the rotation. "+
				"If you are cancelling it, they need no restart, and 'gregor init DIR --status' shows the next step")
	}
}
