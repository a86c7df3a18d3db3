package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// brokerListeners are the client ports of a broker. The keys `listeners` and
// listener.security.protocol.map can change while the broker runs. As in Kafka, the broker then opens
// and closes ports, but its registration, and thus the addresses in Metadata responses, stay the same
// until it is restarted.
type brokerListeners struct {
	n      *Node
	log    *zap.Logger
	server *conn.Server
	hosts  hostAddresses

	mu    sync.Mutex
	names map[string]bool // the listeners whose ports are open; nil until open is called
}

// newBrokerListeners returns listeners that follow the configuration of the node's broker. No port is open yet.
func newBrokerListeners(n *Node) *brokerListeners {
	b := &brokerListeners{n: n, log: n.log.Named(brokerLogger), hosts: hostAddresses{}}
	o := n.serverOptions(b.limits(n.cfg.Values), brokerLogger)
	o.ReplyBytes = n.cfg.ReplyBytes()
	b.server = conn.NewServer(o)
	b.setConnectionRates(n.cfg.Values)
	live := n.broker.Config()
	live.Subscribe(func(v *configs.Values) { b.server.SetLimits(b.limits(v)) },
		prop.Listeners, prop.ListenerSecurityProtocolMap, prop.MaxConnections, prop.MaxConnectionsPerIP, prop.MaxConnectionsPerIPOverrides)
	live.Subscribe(b.setConnectionRates, prop.Listeners, prop.ListenerSecurityProtocolMap, prop.MaxConnectionCreationRate)
	live.Subscribe(b.change) // every key, so that each change tries again to open a port that was in use
	return b
}

func (b *brokerListeners) limits(v *configs.Values) conn.Limits {
	listeners, _ := b.listenersIn(v)
	return connectionLimits(v, listeners, b.n.cfg.InterBroker, b.hosts)
}

// setConnectionRates applies the limits for new connections in the configuration.
func (b *brokerListeners) setConnectionRates(v *configs.Values) {
	var names []string
	listeners, _ := b.listenersIn(v)
	for _, e := range listeners {
		names = append(names, e.Name)
	}
	b.n.broker.Quotas().SetBroker(v, names, b.n.cfg.InterBroker)
}

// listenersIn returns the broker's listeners in the configuration v. If server.properties has changed
// since a dynamic change, the configuration may be invalid. The result is then an error, together with the
// listeners of server.properties.
func (b *brokerListeners) listenersIn(v *configs.Values) ([]configs.Endpoint, error) {
	all, err := b.n.cfg.BrokerListeners(v)
	for _, a := range b.n.cfg.Advertised {
		if err == nil && !hasListener(all, a.Name) {
			err = fmt.Errorf("the dynamic value of listeners is missing %s, which is advertised: add it, or delete the dynamic value", a.Name)
		}
	}
	if err != nil {
		return b.n.cfg.Listeners, err
	}
	return all, nil
}

// wantedListeners returns the listeners whose ports must be open.
func (b *brokerListeners) wantedListeners() []configs.Endpoint {
	all, err := b.listenersIn(b.n.broker.Config().Now())
	if err != nil {
		b.log.Error("Using the listeners from server.properties instead of the dynamic ones", zap.Error(err))
	}
	return all
}

func hasListener(list []configs.Endpoint, name string) bool {
	return slices.ContainsFunc(list, func(e configs.Endpoint) bool { return e.Name == name })
}

// reserveAdded reserves the ports of listeners that were added while an earlier process of this broker
// ran. Unless advertised.listeners is set, the broker now registers them too, so that clients can use
// them. The result is then the new list of endpoints, and otherwise nil.
func (b *brokerListeners) reserveAdded() []image.Endpoint {
	p, advertised := b.n.ports, b.n.cfg.Advertised
	for _, e := range b.wantedListeners() {
		if hasListener(b.n.cfg.Listeners, e.Name) {
			continue
		}
		reserved, err := reserveAll(b.n.o.Reserve, []configs.Endpoint{e}, nil)
		if err != nil {
			b.cannotOpen(e, err)
			continue
		}
		p.broker = append(p.broker, reserved[0])
		advertised = append(advertised[:len(advertised):len(advertised)], reserved[0].Endpoint)
	}
	if len(advertised) > len(b.n.cfg.Advertised) && !b.n.cfg.Values.IsSet(prop.AdvertisedListeners) {
		return endpoints(advertised)
	}
	return nil
}

// open opens the reserved client ports, unless the dynamic configuration has removed them.
func (b *brokerListeners) open() error {
	p := b.n.ports
	b.mu.Lock()
	defer b.mu.Unlock()
	b.names = map[string]bool{}
	wanted := b.wantedListeners()
	for i := range p.broker {
		port := &p.broker[i]
		switch {
		case !slices.ContainsFunc(wanted, func(e configs.Endpoint) bool { return e.Name == port.Name && e.Protocol == port.Protocol }):
			port.release()
		case hasListener(b.n.cfg.Listeners, port.Name):
			if err := b.serve(port, b.n.security[port.Name]); err != nil {
				return err
			}
		default:
			b.openAdded(port)
		}
	}
	b.openMissing(wanted)
	return nil
}

// change closes and opens ports after a change of the dynamic configuration.
func (b *brokerListeners) change(*configs.Values) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.names == nil {
		return // open() will use the new configuration
	}
	wanted := b.wantedListeners()
	for name := range b.names {
		if !hasListener(wanted, name) {
			b.server.CloseListener(name)
			b.n.certificates.forget(name)
			delete(b.names, name)
			b.log.Info("Closed a listener that was removed from the configuration", zap.String("listener", name))
		}
	}
	b.openMissing(wanted)
}

// openMissing opens the listeners of the list that are not open yet. If a port cannot be opened, the next
// change of the configuration causes another attempt. The caller holds mu.
func (b *brokerListeners) openMissing(wanted []configs.Endpoint) {
	for _, e := range wanted {
		if b.names[e.Name] {
			continue
		}
		reserved, err := reserveAll(b.n.o.Reserve, []configs.Endpoint{e}, nil)
		if err != nil {
			b.cannotOpen(e, err)
			continue
		}
		b.openAdded(&reserved[0])
	}
}

func (b *brokerListeners) cannotOpen(e configs.Endpoint, err error) {
	b.log.Error("Cannot open a listener of the dynamic configuration", zap.String("listener", e.Name), zap.Error(err))
}

// openAdded opens the reserved port of a listener that is not in server.properties. After an error, the
// port is released.
func (b *brokerListeners) openAdded(p *port) {
	defer p.release()
	v := b.n.broker.Config().Now()
	err := errors.Join(v.CheckListener(p.Name), config.RefuseOpenListeners(v, []configs.Endpoint{p.Endpoint}))
	var security *conn.Security
	if err == nil {
		security, err = b.n.secureAdded(p.Endpoint)
	}
	if err == nil {
		if err = b.serve(p, security); err != nil {
			b.n.certificates.forget(p.Name)
		}
	}
	if err != nil {
		b.cannotOpen(p.Endpoint, err)
		return
	}
	p.logAddress(b.n.cfg, b.log)
}

// serve opens a port. Its settings come from the current configuration, including dynamic changes.
func (b *brokerListeners) serve(p *port, s *conn.Security) error {
	l, err := p.open(b.n.cfg.Values.Int(prop.SocketListenBacklogSize))
	if err != nil {
		return err
	}
	o := listenerOptions(b.n.broker.Config().Now(), s)
	o.Quotas = b.n.broker.Quotas()
	b.server.Start(l, p.Name, b.n.watchClients(p.Name), o)
	b.names[p.Name] = true
	return nil
}

// check returns an error if the configuration v adds a listener whose keys or certificates cannot be
// used, or opens a listener to clients without authentication although this is forbidden.
func (b *brokerListeners) check(v *configs.Values) error {
	all, err := b.n.cfg.BrokerListeners(v)
	if err == nil {
		err = config.RefuseOpenListeners(v, all)
	}
	if err != nil {
		return err
	}
	present, _ := b.listenersIn(b.n.broker.Config().Now())
	for _, e := range all {
		if hasListener(present, e.Name) {
			continue
		}
		if err := checkAddedListener(v, e); err != nil {
			return err
		}
	}
	return nil
}

func checkAddedListener(v *configs.Values, e configs.Endpoint) error {
	if err := v.CheckListener(e.Name); err != nil || !usesTLS(e.Protocol) {
		return err
	}
	_, err := tlsconfig.Load(v, tlsconfig.Options{Name: e.Name, SASL: usesSASL(e.Protocol)})
	return err
}
