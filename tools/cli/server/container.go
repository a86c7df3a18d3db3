package server

import (
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// addressHold is the time for which a container outlives its stopped broker.
const addressHold = 5 * time.Second

// holdAddress delays the exit of a container's first process, because the container's address disappears with it.
// Meanwhile a client with outdated metadata is refused, and finds the new leader at once. Afterwards that client would
// wait for its connection timeout. A signal of stop ends the delay.
func holdAddress(log *zap.Logger, cluster *image.Cluster, self ids.NodeID, stop []os.Signal) {
	if os.Getpid() == 1 && hasSuccessor(cluster, self) {
		log.Info("Waiting for clients to discover the other brokers", zap.Duration("time", addressHold))
		sleepUntilSignal(addressHold, stop)
	}
}

// hasSuccessor reports whether a node is a broker, and another broker can take over its clients.
func hasSuccessor(cluster *image.Cluster, self ids.NodeID) bool {
	if cluster.Broker(self) == nil {
		return false
	}
	for b := range cluster.EachBroker {
		if b.ID != self && b.Active() {
			return true
		}
	}
	return false
}
