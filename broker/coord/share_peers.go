package coord

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// pauseTimeout is short, because a broker that does not answer must not keep the pauses on the others from being renewed.
const pauseTimeout = 400 * time.Millisecond

// sharePeers implements sharegroup.Peers.
type sharePeers struct{ *Claims }

func (p sharePeers) Self() (ids.NodeID, int) { return p.Node, max(0, p.Image().Cluster.Brokers()-1) }

// others returns the brokers that understand extensions.PauseTag.
func (p sharePeers) others() (list []ids.NodeID) {
	p.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if b.ID != p.Node && !b.Fenced && extensions.Supports(b.Registration(), extensions.QueuePauses) {
			list = append(list, b.ID)
		}
		return true
	})
	return list
}

func (p sharePeers) Pause(r extensions.Pause) bool {
	var occupied atomic.Bool
	var asking sync.WaitGroup
	for _, id := range p.others() {
		asking.Go(func() {
			if extensions.OccupiedTag.In(p.send(id, r.Group, r)) {
				occupied.Store(true)
			}
		})
	}
	asking.Wait()
	return !occupied.Load()
}

func (p sharePeers) Report(list []extensions.Progress) {
	report := extensions.Pause{From: p.Node, End: true, Progress: list}
	for _, id := range p.others() {
		go p.send(id, list[0].Group, report)
	}
}

func (p sharePeers) TellCoordinator(w *extensions.Workers) (gone []string) {
	img := p.Image()
	at, local := img.Topics.Partition(coordinatorPartition(img, w.Group)), p.local.Load()
	switch {
	case at == nil || at.Leader == ids.NoNode || local == nil:
	case at.Leader == p.Node:
		reply := make(chan []string, 1)
		local.groups.ShareWorkers(w, func(gone []string) { reply <- gone })
		select {
		case gone = <-reply:
		case <-time.After(pauseTimeout):
		}
	default:
		reply := p.send(at.Leader, w.Group, extensions.Pause{From: p.Node, End: true, Workers: w})
		gone, _ = extensions.GoneTag.Get(reply) // an older gregor has no such answer
	}
	return gone
}

// send returns the tags of a broker's response, or none.
func (p sharePeers) send(to ids.NodeID, group string, pause extensions.Pause) *kmsg.Tags {
	ctx, cancel := context.WithTimeout(context.Background(), pauseTimeout)
	defer cancel()
	req := encodeReadSummary(group, nil)
	extensions.PauseTag.Set(&req.UnknownTags, pause)
	resp, _ := p.toCoordinators.do(ctx, to, req)
	if resp, ok := resp.(*kmsg.ReadShareGroupStateSummaryResponse); ok {
		return &resp.UnknownTags
	}
	return new(kmsg.Tags)
}
