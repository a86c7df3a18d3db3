package conn

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// OpenConnections describes what the connections of a server are doing at one moment.
type OpenConnections struct {
	Handling   int                // requests whose handler has not returned
	Waiting    map[apikey.Key]int // requests that wait for replicas, other nodes or new records
	Unsent     int                // replies that are ready, and whose write has not begun
	BySoftware map[ListenerSoftware]int
}

// ListenerSoftware is a listener with the name and version of a client (KIP-511). As in Kafka, both are "unknown" if
// the client has not sent them.
type ListenerSoftware struct{ Listener, Name, Version string }

// AddOpenConnections adds the server's connections to the sums, whose maps must exist. It visits each connection, so
// that requests need no further counters.
func (s *Server) AddOpenConnections(sums *OpenConnections) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range all {
		name, version := c.Software()
		sums.BySoftware[ListenerSoftware{c.ln.name, cmp.Or(name, "unknown"), cmp.Or(version, "unknown")}]++
		c.mu.Lock()
		for _, call := range c.queue {
			switch {
			case call.done:
				sums.Unsent++
			case call.worked.Load() == 0:
				sums.Handling++
			default:
				sums.Waiting[call.Header.Key]++
			}
		}
		c.mu.Unlock()
	}
}
