package coord

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// sharePeers implements sharegroup.Peers.
type sharePeers struct{ *Claims }

func (p sharePeers) Self() (ids.NodeID, int) { return p.Node, max(0, p.Image().Cluster.Brokers()-1) }

// others returns the other active brokers that run gregor.
func (p sharePeers) others() (list []ids.NodeID) {
	p.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if b.ID != p.Node && !b.Fenced && extensions.Supports(b.Registration(), extensions.Gregor) {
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
			isOccupied, _, _ := extensions.PauseMember.Send(context.Background(), p.to(id), r)
			if isOccupied {
				occupied.Store(true)
			}
		})
	}
	asking.Wait()
	return !occupied.Load()
}

func (p sharePeers) Report(list []extensions.Progress) (wait func()) {
	report := extensions.ProgressReport{From: p.Node, Progress: list}
	var sending sync.WaitGroup
	for _, id := range p.others() {
		sending.Go(func() { _, _, _ = extensions.ReportProgress.Send(context.Background(), p.to(id), report) })
	}
	return sending.Wait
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
		case <-time.After(extensions.ReportWorkers.Timeout):
		}
	default:
		report := extensions.WorkersReport{From: p.Node, Workers: w}
		gone, _, _ = extensions.ReportWorkers.Send(context.Background(), p.to(at.Leader), report)
	}
	return gone
}

func (p sharePeers) to(broker ids.NodeID) extensions.Transport {
	return p.toCoordinators.transport(broker, readSummaryVersion)
}
