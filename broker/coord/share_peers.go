package coord

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pauseTimeout is short, because a broker that does not answer must not keep the pauses on the others from being renewed.
const pauseTimeout = 400 * time.Millisecond

// sharePeers implements sharegroup.Peers.
type sharePeers struct{ *Claims }

func (p sharePeers) Self() (ids.NodeID, int) { return p.Node, max(0, p.Image().Cluster.Brokers()-1) }

// others returns the brokers that understand extensions.TurnTag.
func (p sharePeers) others() (list []ids.NodeID) {
	p.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if b.ID != p.Node && !b.Fenced && extensions.Supports(b.Registration(), extensions.QueuePauses) {
			list = append(list, b.ID)
		}
		return true
	})
	return list
}

func (p sharePeers) Pause(r sharegroup.Pause) bool {
	text, _ := json.Marshal(r) // it cannot fail for this type
	var occupied atomic.Bool
	var asking sync.WaitGroup
	for _, id := range p.others() {
		asking.Go(func() {
			if _, busy := p.send(id, r.Group, text); busy {
				occupied.Store(true)
			}
		})
	}
	asking.Wait()
	return !occupied.Load()
}

func (p sharePeers) Report(list []sharegroup.Progress) {
	text, _ := json.Marshal(sharegroup.Pause{From: p.Node, End: true, Progress: list}) // it cannot fail for this type
	for _, id := range p.others() {
		go p.send(id, list[0].Group, text)
	}
}

func (p sharePeers) TellCoordinator(w *sharestate.Workers) (gone []string) {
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
		text, _ := json.Marshal(sharegroup.Pause{From: p.Node, End: true, Workers: w}) // it cannot fail for this type
		reply, _ := p.send(at.Leader, w.Group, text)
		if json.Unmarshal(reply, &gone) != nil { // an older gregor has no such answer
			return nil
		}
	}
	return gone
}

// send returns the tag of a broker's response.
func (p sharePeers) send(to ids.NodeID, group string, pause []byte) (reply []byte, found bool) {
	ctx, cancel := context.WithTimeout(context.Background(), pauseTimeout)
	defer cancel()
	req := encodeReadSummary(group, nil)
	req.UnknownTags.Set(extensions.TurnTag, pause)
	resp, _ := p.toCoordinators.do(ctx, to, req)
	if resp, ok := resp.(*kmsg.ReadShareGroupStateSummaryResponse); ok {
		return conn.TagValue(&resp.UnknownTags, extensions.TurnTag)
	}
	return nil, false
}
