package node

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/config/variables"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// maxWatchedHosts limits the clients' hosts that a listener watches. A wrong address shows with the first clients.
const maxWatchedHosts = 32

// absentClients finds an advertised address that clients cannot reach. Such a client asks its bootstrap server for the leaders
// of a topic or for a coordinator, and then sends nothing else, because all other requests go to the advertised address.
// It logs at most one line. Unless a host is awaited, another request costs one atomic load.
type absentClients struct {
	next       conn.Handler
	advertised configs.Endpoint
	wait       time.Duration
	log        *zap.Logger

	awaited atomic.Pointer[[]netip.Addr] // nil if empty; replaced under mu
	done    atomic.Bool                  // no more hosts are watched
	mu      sync.Mutex
	seen    []netip.Addr
	timers  []*time.Timer
}

// watchClients returns the handler for a listener of the broker.
func (n *Node) watchClients(listener string) conn.Handler {
	i := slices.IndexFunc(n.cfg.Advertised, func(e configs.Endpoint) bool { return e.Name == listener })
	if n.o.AbsentClientWait == 0 || i < 0 {
		return n.broker.Handler()
	}
	return &absentClients{next: n.broker.Handler(), advertised: n.cfg.Advertised[i], wait: n.o.AbsentClientWait, log: n.log}
}

func (a *absentClients) Handle(c *conn.Call) {
	switch key := kmsg.Key(c.Header.Key); key {
	case kmsg.Metadata, kmsg.FindCoordinator:
		if !a.done.Load() && !a.cameToAdvertised(c.Conn) && (key == kmsg.FindCoordinator || namesTopics(c)) {
			a.await(hostOf(c.Conn.RemoteAddr()))
		}
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.InitProducerID, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry:
		// Clients send these to the bootstrap server too.
	default:
		if awaited := a.awaited.Load(); awaited != nil {
			if host := hostOf(c.Conn.RemoteAddr()); slices.Contains(*awaited, host) {
				a.forget(host)
			}
		}
	}
	a.next.Handle(c)
}

// namesTopics is false for the requests of health checks, which list the brokers or all topics and then end.
func namesTopics(c *conn.Call) bool {
	req, err := c.Request()
	metadata, ok := req.(*kmsg.MetadataRequest)
	return err == nil && ok && len(metadata.Topics) > 0
}

// cameToAdvertised reports whether a connection evidently uses the advertised address, or comes from this machine to the advertised port.
func (a *absentClients) cameToAdvertised(c *conn.Conn) bool {
	local, ok := c.LocalAddr().(*net.TCPAddr)
	return !ok || local.Port == a.advertised.Port && (local.IP.IsLoopback() || local.IP.Equal(net.ParseIP(a.advertised.Host)))
}

func hostOf(address net.Addr) netip.Addr {
	tcp, _ := address.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap()
}

// await begins to wait for a host, once.
func (a *absentClients) await(host netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.done.Load() || slices.Contains(a.seen, host) {
		return
	}
	a.seen = append(a.seen, host)
	a.done.Store(len(a.seen) == maxWatchedHosts)
	awaited := []netip.Addr{host}
	if old := a.awaited.Load(); old != nil {
		awaited = append(awaited, *old...)
	}
	a.awaited.Store(&awaited)
	a.timers = append(a.timers, time.AfterFunc(a.wait, func() { a.report(host) }))
}

func (a *absentClients) forget(host netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if old := a.awaited.Load(); old != nil {
		rest := slices.DeleteFunc(slices.Clone(*old), func(h netip.Addr) bool { return h == host })
		if a.awaited.Store(&rest); len(rest) == 0 {
			a.awaited.Store(nil)
		}
	}
}

func (a *absentClients) report(host netip.Addr) {
	if awaited := a.awaited.Load(); awaited == nil || !slices.Contains(*awaited, host) || !a.end() {
		return
	}
	e := a.advertised
	a.log.Warn(fmt.Sprintf("A client at %s was told to connect to %s, but has not connected. "+
		"If it cannot connect, set %s to %s://HOST:PORT "+
		"with the host and the published port that the client uses", host, e.DialAddress(),
		variables.Name(prop.AdvertisedListeners.Name()), e.Name))
}

// end ends the watching, and reports whether a host was still awaited.
func (a *absentClients) end() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.done.Store(true)
	for _, t := range a.timers {
		t.Stop()
	}
	return a.awaited.Swap(nil) != nil
}
