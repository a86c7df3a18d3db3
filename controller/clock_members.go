package controller

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/controller/clustertime"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// clockMembers tells the node's clock which nodes the cluster has.
type clockMembers struct {
	clock  *clustertime.Clock
	voters func() []ids.NodeID

	mu     sync.Mutex // guards the fields below, and orders the calls of the clock
	offset ids.Offset // of the latest image that was used
	// The clock has the members of these values. Most images change neither.
	lastCluster *image.Cluster
	lastVoters  []ids.NodeID
}

// publish is an image.Publisher. It ignores the delta, because the voters change without one.
func (m *clockMembers) publish(_ *image.Delta, img *image.Image) { m.update(img) }

// update takes the members from an image. A new active controller calls it before its first decision, while older images may still
// wait for their publication.
func (m *clockMembers) update(img *image.Image) {
	voters := m.voters()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(voters) == 0 || img.Provenance.Last.Offset < m.offset {
		return
	}
	m.offset = img.Provenance.Last.Offset
	if img.Cluster == m.lastCluster && slices.Equal(voters, m.lastVoters) {
		return
	}
	m.lastCluster, m.lastVoters = img.Cluster, voters
	members := clustertime.Members{}
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		members[b.ID] = !b.Fenced
		return true
	})
	for _, id := range voters {
		members[id] = true
	}
	m.clock.SetMembers(members)
}
