package doctor

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"
)

// impaired reports the brokers that stall, or lack connections to other brokers. Each of gregor's brokers has this list
// from the controller, so a few of them are enough.
func (r nodeChecks) impaired(ctx context.Context, brokers []*visit) {
	const witnesses = 3
	lacksList := map[int32]bool{}
	for _, n := range r.nodes {
		lacksList[int32(n.Node)] = !n.KnowsLeader
	}
	if best := slices.DeleteFunc(slices.Clone(brokers), func(v *visit) bool { return lacksList[v.broker] }); len(best) > 0 {
		brokers = best[:min(len(best), witnesses)]
	}
	lists := askEach(r.Report, brokers, func(r *Report, v *visit) (all []extensions.Impairment) {
		req := kmsg.NewPtrDescribeClusterRequest()
		extensions.ImpairmentsTag.Ask(&req.UnknownTags)
		if resp, err := req.RequestWith(ctx, v); r.answered("impaired brokers", err) {
			all, _ = extensions.ImpairmentsTag.Get(&resp.UnknownTags)
		}
		return all
	})
	named := map[ids.NodeID]bool{}
	for _, i := range slices.Concat(lists...) {
		if named[i.Broker] {
			continue
		}
		named[i.Broker] = true
		r.add(BrokerImpaired, fmt.Sprintf("broker %d", i.Broker), i.Problem(), i.Cure())
		if !i.Stalls {
			r.setSubject(int32(i.Broker))
		}
		for _, other := range slices.Concat(i.CannotReach, i.UnreachableFrom) {
			r.brokenLinks = append(r.brokenLinks, [2]int32{int32(i.Broker), int32(other)})
		}
	}
}
