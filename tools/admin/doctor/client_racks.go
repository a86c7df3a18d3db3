package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

// readsWithoutRack applies to an application that reads 1 MB per second in each period, which is 2.6 TB in a month.
var readsWithoutRack = habit{event: extensions.BytesWithoutRack, minRate: 1e6}

// consumerRacks names the large consumers without client.rack. That is only a note, because racks need not be zones
// between which traffic has a price.
func (e *examination) consumerRacks(context.Context) {
	var racks []string
	for _, m := range e.members {
		if m.rack != "" && !slices.Contains(racks, m.rack) {
			racks = append(racks, m.rack)
		}
	}
	if len(racks) < 2 {
		return
	}
	slices.Sort(racks)
	fix := "Set client.rack to the consumer's zone, spelled like broker.rack (" + firstOf(racks) + ")"
	if slices.ContainsFunc(e.nodes, e.readsOnlyFromLeaders) {
		fix += ". The brokers also need " + prop.ReplicaSelectorClass.Name() + "=" + configs.RackAwareSelector
	}
	large, _ := findOffenders(readsWithoutRack, familyKeys, e.clients)
	for _, o := range e.firstOffenders(large, "read much without client.rack") {
		e.note(o.where(), fmt.Sprintf("it reads %s/s without client.rack, so it fetches from the leaders in all racks",
			human.Bytes(int64(o.rate()))), fix)
	}
}

// readsOnlyFromLeaders reports whether a node is a broker that does not refer consumers to followers.
func (e *examination) readsOnlyFromLeaders(n nodeReport) bool {
	isBroker := slices.ContainsFunc(e.members, func(m member) bool { return m.id == int32(n.Node) })
	return isBroker && n.Settings != nil && n.Settings[prop.ReplicaSelectorClass.Name()] != configs.RackAwareSelector
}
