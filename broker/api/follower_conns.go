package api

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// followerConns reports the fetches of followers and the ends of their connections. A leader that is cut off from the controller
// learns only from these that it may have been replaced.
type followerConns struct {
	replicas *replica.Manager
	watched  sync.Map // of *conn.Conn
}

func (f *followerConns) seen(id ids.NodeID, c *conn.Conn) {
	f.replicas.FollowerSeen(id)
	if _, found := f.watched.LoadOrStore(c, nil); !found {
		c.OnEnd(func() {
			f.watched.Delete(c)
			f.replicas.FollowerLeft(id)
		})
	}
}

// isRegistered reports whether a follower's fetch names a registered broker, and its epoch if the cluster's followers send
// one. Without an authorizer, nothing else distinguishes a broker from a client.
func (f *followerConns) isRegistered(req *kmsg.FetchRequest) bool {
	img := f.replicas.Image()
	b := img.Cluster.Broker(ids.NodeID(replicaID(req)))
	if b == nil {
		return false
	}
	if req.Version >= 15 {
		return req.ReplicaState.Epoch == b.Epoch
	}
	return replica.FetchVersion(img.Features.MetadataVersion()) < 15
}
