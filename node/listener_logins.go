package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// listenerLogins has the SASL settings of the node's listeners and of its connections to other nodes.
// After a configuration change, new logins use the new settings, and open connections are reviewed.
type listenerLogins struct {
	node    *config.Node
	log     *zap.Logger
	changed func() // called after the SASL properties have changed
	current atomic.Pointer[loginSettings]
	refused atomic.Bool // the last reload has failed
	// isFileOutdated means that a login in the node's file has a lower revision than the one in use.
	isFileOutdated atomic.Bool

	reloading        bubble.Mutex      // orders the changes of current, and guards the next three fields
	values           *configs.Values   // the latest configuration
	revised          map[string]string // the logins that have changed in the node's file since the start
	isFileUnreadable bool

	mu      sync.Mutex // guards builder while it creates settings
	builder *login.Builder
}

// loginSettings has the SASL settings that were created from one version of the configuration. The
// keys of its maps are the names of listeners.
type loginSettings struct {
	servers map[string]*sasl.Server
	clients map[string]*conn.ClientLogin
	props   map[string]string // the SASL properties of this version
}

// newListenerLogins creates the SASL settings of the node's own listeners, and of the listeners of other nodes to
// which it connects.
func newListenerLogins(cfg *config.Node, b *login.Builder, changed func()) (*listenerLogins, error) {
	l := &listenerLogins{node: cfg, log: b.Logger, builder: b, values: cfg.Values, revised: map[string]string{},
		changed: changed}
	first, err := l.create(cfg.Values, keysWait)
	if err != nil {
		return nil, err
	}
	l.use(first)
	return l, nil
}

// client returns a function for conn.Security.Login, or nil if the node does not log in to this listener of other nodes.
func (l *listenerLogins) client(listener string) func(context.Context, net.Conn, string) (net.Conn, error) {
	if l.current.Load().clients[listener] == nil {
		return nil
	}
	return func(ctx context.Context, nc net.Conn, host string) (net.Conn, error) {
		client := l.current.Load().clients[listener]
		if client.Mechanism == sasl.Plain { // the password may change before the connection must log in again
			client = &conn.ClientLogin{Mechanism: sasl.Plain, Start: func(ctx context.Context, host string) (sasl.Client, error) {
				return l.current.Load().clients[listener].Start(ctx, host)
			}}
		}
		return client.LogIn(ctx, nc, host)
	}
}

// server returns a function for conn.Security.Sasl, which returns the present settings of a listener. It
// returns nil if the listener has none.
func (l *listenerLogins) server(listener string) func() *sasl.Server {
	if l.current.Load().servers[listener] == nil {
		return nil
	}
	return func() *sasl.Server { return l.current.Load().servers[listener] }
}

// keysWait is the time for which a node waits for the first keys of an identity provider. Then it continues
// without them, so that clients with other mechanisms or of other listeners are served.
const keysWait = 3 * time.Second

// create creates the settings of a configuration. The argument wait is login.Builder.KeysWait.
func (l *listenerLogins) create(v *configs.Values, wait time.Duration) (*loginSettings, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.builder.KeysWait = wait
	out := &loginSettings{servers: map[string]*sasl.Server{}, clients: map[string]*conn.ClientLogin{}, props: maps.Clone(v.Props())}
	maps.DeleteFunc(out.props, func(key, _ string) bool { return !strings.Contains(key, "sasl.") })
	listeners, err := l.node.BrokerListeners(v)
	if err != nil {
		listeners = l.node.Listeners // as for the ports, see listenersIn
	}
	for _, e := range slices.Concat(listeners, l.node.ControllerListeners) {
		if !usesSASL(e.Protocol) {
			continue
		}
		server, err := l.builder.Server(v, e.Name)
		if err != nil {
			return nil, err
		}
		out.servers[e.Name] = server
	}
	protocols, err := l.node.Values.ProtocolMap()
	if err != nil {
		return nil, err
	}
	for key, listener := range map[prop.String]string{prop.SASLMechanismControllerProtocol: l.node.ControllerNames[0], prop.SASLMechanismInterBrokerProtocol: l.node.InterBroker} {
		if !usesSASL(protocols[listener]) {
			continue
		}
		client, err := l.builder.Client(v, listener, key)
		if err != nil {
			return nil, err
		}
		out.clients[listener] = client
	}
	return out, nil
}

// check returns an error if the configuration v has SASL settings that reload() cannot use. It also
// refuses a change that leaves a listener without mechanisms, because no client could log in to undo it.
func (l *listenerLogins) check(v *configs.Values) error {
	next, err := l.create(v, 0)
	if err != nil {
		return err
	}
	for name, server := range next.servers {
		before := l.current.Load().servers[name]
		if len(server.Mechanisms) == 0 && (before == nil || len(before.Mechanisms) > 0) {
			return fmt.Errorf("sasl.enabled.mechanisms: listener %s would have no known mechanism: use one such as SCRAM-SHA-512", name)
		}
	}
	return nil
}

// reload applies the SASL settings of a changed configuration.
func (l *listenerLogins) reload(v *configs.Values) {
	l.reloading.Lock()
	defer l.reloading.Unlock()
	l.values = v
	l.rebuild()
}

// rebuild replaces the current settings. The caller holds reloading.
func (l *listenerLogins) rebuild() {
	next, err := l.create(l.withRevisions(l.values), keysWait)
	l.refused.Store(err != nil)
	if err != nil {
		l.log.Error("Cannot use the new SASL settings; the current ones remain in use", zap.Error(err))
		return
	}
	now := l.current.Load()
	for name, client := range now.clients {
		if client.Mechanism == sasl.GSSAPI && maps.Equal(now.props, next.props) { // keep the tickets, because the KDC may be down
			next.clients[name] = client
		}
	}
	for name, server := range now.servers {
		if next.servers[name] == nil { // this listener was removed, but its connections may still need the settings
			next.servers[name] = server
		}
	}
	l.use(next)
	if !maps.Equal(now.props, next.props) {
		l.changed()
	}
}

// use makes new logins use the given settings.
func (l *listenerLogins) use(s *loginSettings) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.builder.Use(slices.Collect(maps.Values(s.clients)))
	l.current.Store(s)
}

func (l *listenerLogins) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.builder.Close()
}

func usesSASL(protocol string) bool { return strings.HasPrefix(protocol, "SASL_") }
