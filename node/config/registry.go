package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// RegistryListener is the name of the registry's port in keys such as listener.name.registry.ssl.keystore.location.
const RegistryListener = "REGISTRY"

// Registry describes the port of the schema registry.
type Registry struct {
	Address string // host:port; "" if the node serves no registry
	TLS     bool
	// Listener is the broker's listener whose clients the registry accepts.
	Listener configs.Endpoint
	// OwnStores is set if the port has TLS, but not the certificates of Listener.
	OwnStores bool
	// AnyPort lets the system choose a port if that of Address is in use.
	AnyPort bool
}

// URL returns the value of gregor.registry.listener with its scheme.
func (r Registry) URL() string {
	switch {
	case r.Address == "":
		return ""
	case r.TLS:
		return "https://" + r.Address
	}
	return "http://" + r.Address
}

// readRegistry sets n.Registry, and returns an error if the port would have less protection than the operator intends.
func (n *Node) readRegistry() (err error) {
	r, v, key := &n.Registry, n.Values, prop.GregorRegistryListener
	if v.String(key) == "" || len(n.Listeners) == 0 {
		return nil
	}
	r.Address, r.TLS = configs.SplitScheme(v.String(key))
	if r.Listener, err = n.registryListener(); err != nil {
		return err
	}
	hasKeys := slices.ContainsFunc(sortedKeys(v.Props()), func(name string) bool { return strings.HasPrefix(name, "listener.name.registry.ssl.") })
	certified := needsCertificate(v, r.Listener)
	r.OwnStores = r.TLS && !certified && (hasKeys || !strings.HasSuffix(r.Listener.Protocol, "SSL"))
	switch {
	case certified && !r.TLS:
		return fmt.Errorf("%s: the clients of listener %s need certificates: write https://%s, or set %s", key, r.Listener.Name, r.Address, prop.GregorRegistryBrokerListenerName)
	case v.Bool(prop.GregorRequireAuthentication) && !r.isLocal() && !authenticates(v, r.Listener):
		return fmt.Errorf("%s: %s", prop.GregorRequireAuthentication, n.RegistryWarnings()[0])
	case r.OwnStores:
		err = v.CheckListener(RegistryListener)
	}
	return errors.Join(err, n.refuseSharedPort(key, r.Address))
}

// registryListener prefers a listener that identifies its clients, and then one that is not meant for brokers.
func (n *Node) registryListener() (configs.Endpoint, error) {
	key := prop.GregorRegistryBrokerListenerName
	if name := n.Values.String(key); name != "" {
		if i := slices.IndexFunc(n.Listeners, func(e configs.Endpoint) bool { return strings.EqualFold(e.Name, name) }); i >= 0 {
			return n.Listeners[i], nil
		}
		return configs.Endpoint{}, fmt.Errorf("%s: the broker has no listener %s: write a name such as %s", key, name, n.Listeners[0].Name)
	}
	rank := func(e configs.Endpoint) (points int) {
		if authenticates(n.Values, e) {
			points += 2
		}
		if e.Name != n.InterBroker {
			points++
		}
		return points
	}
	return slices.MaxFunc(n.Listeners, func(a, b configs.Endpoint) int { return rank(a) - rank(b) }), nil
}

func needsCertificate(v *configs.Values, e configs.Endpoint) bool {
	applies := e.Protocol == "SSL" || e.Protocol == "SASL_SSL" && v.IsSet(prop.SSLClientAuth.OfListener(strings.ToLower(e.Name))) // KIP-684
	return applies && v.Listener(e.Name).String(prop.SSLClientAuth) == "required"
}

func (r Registry) isLocal() bool {
	host, _, _ := net.SplitHostPort(r.Address) // the key's validator has refused other forms
	return configs.IsLoopback(host)
}

// RegistryAccepts reports whether the port of the registry would accept a client of a listener under the same name.
func (n *Node) RegistryAccepts(listener string, isLocal bool) bool {
	r := n.Registry
	sameUsers := listener == r.Listener.Name || !authenticates(n.Values, r.Listener)
	return sameUsers && (isLocal || !r.isLocal())
}

// RegistryWarnings says in which way the registry is open to other machines.
func (n *Node) RegistryWarnings() []string {
	switch r := n.Registry; {
	case r.Address == "" || r.isLocal():
	case !authenticates(n.Values, r.Listener):
		return []string{fmt.Sprintf("other machines can use the schema registry without authentication, "+
			"because listener %s requires none: listen on localhost, or give the broker a listener with SASL",
			r.Listener.Name)}
	case !r.TLS:
		return []string{fmt.Sprintf("the clients of the schema registry send their passwords unencrypted: write %s=https://%s", prop.GregorRegistryListener, r.Address)}
	}
	return nil
}

// SetRegistryPort records the port that the registry has got, so that clients find it with DescribeConfigs.
func (n *Node) SetRegistryPort(port int) {
	host, _, _ := net.SplitHostPort(n.Registry.Address)
	address := net.JoinHostPort(host, strconv.Itoa(port))
	if address == n.Registry.Address {
		return
	}
	props, key := n.Values.Props(), prop.GregorRegistryListener.Name()
	props[key] = strings.Replace(props[key], n.Registry.Address, address, 1)
	v, _ := configs.Resolve(props) // Load has accepted the other values
	n.Registry.Address, n.Values = address, v.In(n.Values.Environment())
}
