package coord

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pauseTimeout is short, because a broker that does not answer must not keep the pauses on the others from being renewed.
const pauseTimeout = 400 * time.Millisecond

// sharePeers implements sharegroup.Peers.
type sharePeers struct {
	Broker
	links *peers
}

func (p sharePeers) Self() (ids.NodeID, bool) { return p.Node, p.Image().Cluster.Brokers() > 1 }

func (p sharePeers) Pause(r sharegroup.Pause) bool {
	text, _ := json.Marshal(r) // it cannot fail for this type
	ctx, cancel := context.WithTimeout(context.Background(), pauseTimeout)
	defer cancel()
	var occupied atomic.Bool
	var asking sync.WaitGroup
	p.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if b.ID == p.Node || b.Fenced || !b.Incarnation.KeepsQueueSettings() {
			return true
		}
		asking.Go(func() {
			req := encodeReadSummary(r.Group, nil)
			req.UnknownTags.Set(extensions.TurnTag, text)
			resp, _ := p.links.do(ctx, b.ID, req)
			if resp, ok := resp.(*kmsg.ReadShareGroupStateSummaryResponse); ok {
				if _, found := conn.TagValue(&resp.UnknownTags, extensions.TurnTag); found {
					occupied.Store(true)
				}
			}
		})
		return true
	})
	asking.Wait()
	return !occupied.Load()
}
