package coord

import (
	"context"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// remindLeaders tells the leaders of share partitions that dead letters wait. A new leader loads a share partition
// for the first fetch, so it would not know of the letters of a group without members.
func (p *SharePersister) remindLeaders(keys []deliverystate.Key) {
	img, routes := p.image(), map[shareRoute][]*shareOperation{}
	for _, k := range keys {
		if t := img.Topics.ByID(k.TopicID); t != nil && int(k.Partition) < len(t.Partitions) && t.Partitions[k.Partition].Leader != ids.NoNode {
			r := shareRoute{node: t.Partitions[k.Partition].Leader, group: k.Group}
			routes[r] = append(routes[r], &shareOperation{key: k})
		}
	}
	for r, list := range routes {
		req := encodeReadSummary(r.group, list)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), p.timeout)
			defer cancel()
			to := p.letters.transport(r.node, readSummaryVersion)
			_, _, _ = extensions.ResumeLetters.Send(ctx, to, req) // the coordinator repeats the reminder
		}()
	}
}
