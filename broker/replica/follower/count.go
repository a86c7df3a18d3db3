package follower

import (
	"hash/fnv"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// connectionsPerFetcher is the room in a limit of connections that each fetcher requires. With its catch-up fetcher it then takes
// an eighth of the limit. The leader probably has the same limits, and Apache Kafka counts fetchers for all of them.
const connectionsPerFetcher = 16

// fetchersPerLeader returns the number of fetchers for each leader and disk. Unless num.replica.fetchers is set, the
// other brokers and the disks share the machine's fetchers. So a large cluster has one connection for each.
func fetchersPerLeader(v *configs.Values, ofMachine, brokers, disks int) uint32 {
	if v.IsSet(prop.NumReplicaFetchers) {
		return uint32(max(v.Int(prop.NumReplicaFetchers), 1))
	}
	shares := (brokers - 1) * disks
	if shares <= 0 {
		return 1
	}
	allowed := min(int(v.Int(prop.MaxConnectionsPerIP))/disks, int(v.Int(prop.MaxConnections))/shares) / connectionsPerFetcher
	return uint32(max(min((ofMachine+shares-1)/shares, allowed), 1))
}

// Resize distributes the partitions again if the configuration or the registered brokers ask for another number of
// fetchers. A broker that is only fenced still counts, so a failure moves no partitions between fetchers.
func (m *Manager) Resize() {
	n := fetchersPerLeader(m.Config(), m.ofMachine, m.Image().Cluster.Brokers(), m.Disks)
	if m.perLeader.Swap(n) != n {
		m.Log.Info("The number of fetchers per leader has changed", zap.Uint32("fetchers", n))
		m.EachPartition(m.Assigned)
	}
}

// fetcherIndex returns which of n fetchers copies a partition. It uses Fibonacci hashing, because a leader usually has
// every k-th partition of a topic, and a remainder would leave fetchers unused if k and n have a common divisor.
func fetcherIndex(topic string, partition int32, n uint32) uint32 {
	const goldenRatio = 0x9e3779b9 // its fractional part, times 2³²
	h := fnv.New32a()
	h.Write([]byte(topic))
	position := (h.Sum32() + uint32(partition)) * goldenRatio
	return uint32(uint64(position) * uint64(n) >> 32)
}
