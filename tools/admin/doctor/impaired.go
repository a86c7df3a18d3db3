package doctor

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// impaired reports the brokers that stall, or lack connections to other brokers. Each broker has this list from the controller.
func (r *Report) impaired(ctx context.Context, brokers []*visit) {
	named := map[ids.NodeID]bool{}
	for _, v := range brokers {
		req := kmsg.NewPtrDescribeClusterRequest()
		extensions.ImpairmentsTag.Ask(&req.UnknownTags)
		resp, err := req.RequestWith(ctx, v)
		if !r.answered("impaired brokers", err) {
			continue
		}
		all, _ := extensions.ImpairmentsTag.Get(&resp.UnknownTags)
		for _, i := range all {
			if !named[i.Broker] {
				named[i.Broker] = true
				r.add(BrokerImpaired, fmt.Sprintf("broker %d", i.Broker), i.Problem(), i.Cure())
			}
		}
	}
}
