package node

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// hostAddresses has the addresses of the hosts in max.connections.per.ip.overrides. If the name server does not
// answer when another setting changes, the known addresses stay in use.
type hostAddresses map[string][]netip.Addr

// lookUp returns the addresses of a host.
func (h hostAddresses) lookUp(ctx context.Context, host string) []netip.Addr {
	if len(h[host]) > 0 { // new metadata waits for this call, and the known addresses can stay in use
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
	}
	if found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host); err == nil {
		h[host] = found
	}
	return h[host]
}

// connectionLimits returns the limits for the connections of listeners. interBroker is the name of the listener for
// other brokers.
func connectionLimits(v *configs.Values, listeners []configs.Endpoint, interBroker string, hosts hostAddresses) conn.Limits {
	l := conn.Limits{
		Total: int(v.Int(prop.MaxConnections)), PerListener: map[string]int{},
		PerAddress: int(v.Int(prop.MaxConnectionsPerIP)), Addresses: map[netip.Addr]int{},
		Protected: interBroker,
	}
	for _, e := range listeners {
		l.PerListener[e.Name] = int(v.Listener(e.Name).Int(prop.MaxConnections))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for host, n := range v.ConnectionOverrides() {
		for _, a := range hosts.lookUp(ctx, host) { // config.Load refuses hosts without an address
			l.Addresses[a.Unmap()] = n
		}
	}
	return l
}

// serverOptions returns the limits that apply to all listeners of a role in total.
func (n *Node) serverOptions(l conn.Limits, logger string) conn.Options {
	v := n.cfg.Values
	return conn.Options{Logger: n.log.Named(logger), Broken: n.invariantBroken, Limits: &l, RequestBytes: n.cfg.RequestBytes, CountAllocated: !v.IsSet(prop.QueuedMaxRequestBytes),
		SlowAfter: ms(v.Int(prop.GregorSlowConnectionsAfterMs)),
		MaxSlow:   int(v.Int(prop.GregorSlowConnectionsMax)), MaxSlowBytes: v.Long(prop.GregorSlowConnectionsMaxBytes)}
}

// listenerOptions returns the settings of one listener.
func listenerOptions(v *configs.Values, s *conn.Security) conn.ListenerOptions {
	l := conn.ListenerOptions{
		Security: s,
		MaxFrame: v.Int(prop.SocketRequestMaxBytes),
		Idle:     v.Time(prop.ConnectionsMaxIdleMs, time.Millisecond),
	}
	if s != nil && s.Sasl != nil {
		l.MaxFrameUnauthenticated = v.Int(prop.SASLServerMaxReceiveSize)
		l.FailedLoginDelay = ms(v.Int(prop.ConnectionFailedAuthenticationDelayMs))
	}
	// By default, the operating system chooses the size of the socket buffers. A fixed size would disable
	// this. So a size is used only if it is set in the configuration; Kafka's default of 100 KiB is
	// ignored.
	if v.IsSet(prop.SocketSendBufferBytes) {
		l.SendBuffer = int(v.Int(prop.SocketSendBufferBytes))
	}
	if v.IsSet(prop.SocketReceiveBufferBytes) {
		l.ReceiveBuffer = int(v.Int(prop.SocketReceiveBufferBytes))
	}
	return l
}
