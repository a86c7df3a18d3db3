package liveness

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxWitnesses is the number of other brokers that are probed after a broker's ports have refused.
const maxWitnesses = 8

// witness is another broker, whose ports show whether this node can open connections at all.
type witness struct {
	ports        []string
	disconnected bool // it has lost its heartbeat connections too
}

// judge reports a broker whose ports refuse connections.
func (m *Monitor) judge(r registration) {
	if m.othersRefuseToo(r.id) {
		m.o.Refuses(r.id, r.epoch)
		return
	}
	m.mu.Lock()
	b := m.brokers[r.id]
	ended := !m.closed && (b == nil || b.epoch == r.epoch && b.connections == 0)
	if ended {
		delete(m.brokers, r.id)
	}
	m.mu.Unlock()
	if ended {
		m.o.ProcessEnded(r.id, r.epoch)
	}
}

// othersRefuseToo reports whether another broker refuses connections, and no broker is reached as usual.
// The cause may then be a proxy or a firewall of this node.
func (m *Monitor) othersRefuseToo(id ids.NodeID) bool {
	witnesses := m.witnesses(id)
	states := make(chan portState, len(witnesses))
	for _, w := range witnesses {
		m.probes.Go(func() {
			switch found := m.probe(w.ports); {
			case slices.Contains(found, accepts) && !w.disconnected:
				states <- accepts
			case slices.Contains(found, refuses):
				states <- refuses
			default:
				states <- silent
			}
		})
	}
	refused := false
	for range witnesses {
		state := <-states
		if state == accepts {
			return false
		}
		refused = refused || state == refuses
	}
	return refused
}

// witnesses returns other unfenced brokers with ports that must be open, the connected ones first.
func (m *Monitor) witnesses(except ids.NodeID) []witness {
	var connected, disconnected []witness
	m.o.Image().Cluster.EachBroker(func(other *image.Broker) bool {
		if other.ID == except || other.ID == m.o.Self || other.Fenced {
			return true
		}
		w := witness{ports: m.o.VoterAddresses(other.ID)}
		m.mu.Lock()
		if b := m.brokers[other.ID]; b != nil && b.epoch == other.Epoch {
			w.disconnected = b.connections == 0
			if len(b.open) > 0 {
				w.ports = b.open
			}
		}
		m.mu.Unlock()
		switch {
		case len(w.ports) == 0:
		case w.disconnected:
			disconnected = append(disconnected, w)
		default:
			connected = append(connected, w)
		}
		return len(connected) < maxWitnesses
	})
	all := append(connected, disconnected...)
	return all[:min(len(all), maxWitnesses)]
}
