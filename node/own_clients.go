package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// A node may be unable to reach the addresses that the brokers advertise: a port is published under another number, or
// only outside clients know a name. So the clients inside a node reach their own broker in memory, and the others
// through the inter-broker listener.

// Connector returns the way from this node to the advertised addresses of a listener. Its connections have no rights:
// the caller must begin with TLS and a login, like any client of that listener.
func (n *Node) Connector(listener string) conn.ConnectFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		if n.advertises(listener, address) {
			return n.listeners.server.Connect(listener, n.ownAddress(listener))
		}
		peer := n.brokerAt(listener, address)
		if peer == nil || listener == n.cfg.InterBroker || advertisedBy(peer, n.cfg.InterBroker) == "" {
			return n.o.Dial(ctx, address)
		}
		nc, err := n.relay(ctx, peer, listener)
		if _, refused := errors.AsType[*conn.SecurityError](err); refused || errors.Is(err, conn.ErrNotSwitched) {
			return n.o.Dial(ctx, address) // Apache Kafka, or a broker that does not accept this one
		}
		return nc, err
	}
}

// relay opens a connection to a listener of another broker, inside one to its inter-broker listener.
func (n *Node) relay(ctx context.Context, peer *image.Broker, listener string) (net.Conn, error) {
	d := n.dialer(n.cfg.InterBroker, dialTimeout)
	return d.DialListener(ctx, advertisedBy(peer, n.cfg.InterBroker), extensions.ListenerRequest{Listener: listener, Node: peer.ID})
}

// dialBroker connects to an address of the inter-broker listener, and logs in as this node.
func (n *Node) dialBroker(ctx context.Context, address string) (net.Conn, error) {
	d := n.dialer(n.cfg.InterBroker, dialTimeout)
	d.Connect = n.Connector(n.cfg.InterBroker)
	return d.Dial(ctx, address)
}

// connectTrusted is broker.Options.ConnectSelf.
func (n *Node) connectTrusted(context.Context) (net.Conn, error) {
	return n.listeners.server.ConnectTrusted(n.cfg.InterBroker)
}

// advertises reports whether an address is that of this node's broker for a listener.
func (n *Node) advertises(listener, address string) bool {
	return n.broker != nil && slices.ContainsFunc(n.cfg.Advertised, func(e configs.Endpoint) bool {
		return e.Name == listener && e.DialAddress() == address
	})
}

// brokerAt returns the broker that advertises an address, or nil. A fenced one may have left the address to another.
func (n *Node) brokerAt(listener, address string) (found *image.Broker) {
	n.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if advertisedBy(b, listener) == address {
			found = b
		}
		return found == nil || found.Fenced
	})
	return found
}

// advertisedBy returns "" if the broker lacks the listener.
func advertisedBy(b *image.Broker, listener string) string {
	at, ok := b.Endpoint(listener)
	if !ok {
		return ""
	}
	return net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))
}

// ownAddress returns the address that ACLs, limits and the audit log see for a connection in memory. It is the one that a
// dial of the advertised address would have, if that leads to this machine.
func (n *Node) ownAddress(listener string) netip.Addr {
	if known, ok := n.ownAddresses.Load(listener); ok {
		return known.(netip.Addr)
	}
	var hosts []string
	for _, name := range []string{listener, n.cfg.InterBroker} {
		for _, e := range slices.Concat(n.cfg.Listeners, n.cfg.Advertised) {
			if e.Name == name {
				hosts = append(hosts, e.Host)
			}
		}
	}
	own := firstOwnAddress(hosts)
	n.ownAddresses.Store(listener, own)
	return own
}

// ownLookupTimeout limits the time for all names together.
const ownLookupTimeout = 500 * time.Millisecond

// firstOwnAddress returns the address of the first host that is this machine, or else that of localhost.
func firstOwnAddress(hosts []string) netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), ownLookupTimeout)
	defer cancel()
	for _, host := range hosts {
		if host == "localhost" {
			break
		}
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // only outside clients may know the name
		if i := slices.IndexFunc(found, IsOwnAddress); i >= 0 {
			return found[i].Unmap()
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// IsOwnAddress reports whether an address belongs to this machine.
func IsOwnAddress(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		fallback.Record("only loopback addresses count as those of this machine", err,
			"Allow AF_NETLINK in the unit's RestrictAddressFamilies, and restart")
	}
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip.AsSlice())
	})
}
