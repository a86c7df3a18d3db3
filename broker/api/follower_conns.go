package api

import (
	"sync"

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
