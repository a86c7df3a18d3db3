package variables

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
)

const (
	keyRoles           = "process.roles"
	keyNodeID          = "node.id"
	keyBrokerID        = "broker.id"
	keyListeners       = "listeners"
	keyAdvertised      = "advertised.listeners"
	keyProtocols       = "listener.security.protocol.map"
	keyControllerNames = "controller.listener.names"
	keyInterBroker     = "inter.broker.listener.name"
	keyVoters          = "controller.quorum.voters"
	keyBootstrap       = "controller.quorum.bootstrap.servers"
	keyLogDirs         = "log.dirs"
	keyDefaultFactor   = "default.replication.factor"
	keyZooKeeper       = "zookeeper.connect"
	keyAuthorizer      = "authorizer.class.name"
	keyRegistry        = "gregor.registry.listener"
	listenerPrefix     = "listener.name."
)

// listener is an element of listeners or advertised.listeners. config.Load reports the invalid ones.
type listener struct{ name, host, port string }

func (l listener) String() string { return l.name + "://" + l.address() }

func (l listener) address() string { return net.JoinHostPort(l.host, l.port) }

func (t *translation) listeners(key string) (out []listener) {
	for _, item := range t.list(key) {
		name, address, _ := strings.Cut(item, "://")
		host, port, _ := net.SplitHostPort(address)
		out = append(out, listener{strings.ToUpper(name), host, port})
	}
	return out
}

// find returns the listener with a name in listeners or advertised.listeners.
func (t *translation) find(key, name string) (listener, bool) {
	for _, l := range t.listeners(key) {
		if l.name == name {
			return l, true
		}
	}
	return listener{}, false
}

// add appends an element to a list.
func (t *translation) add(key, item string) {
	origin := FromDefault
	if t.has(key) && !strings.HasSuffix(t.Origins[key], FromDefault) {
		origin = t.Origins[key] + " and " + FromDefault
	} else if t.has(key) {
		origin = t.Origins[key]
	}
	t.set(key, strings.Join(append(t.list(key), item), ","), origin)
}

// protocols returns the security protocol of each listener, by its name in upper case.
func (t *translation) protocols() map[string]string {
	out := map[string]string{"PLAINTEXT": "PLAINTEXT", "SSL": "SSL", "SASL_PLAINTEXT": "SASL_PLAINTEXT", "SASL_SSL": "SASL_SSL"}
	if t.has(keyProtocols) {
		clear(out)
	}
	for _, item := range t.list(keyProtocols) {
		name, protocol, _ := strings.Cut(strings.ToUpper(item), ":")
		out[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	return out
}

func (t *translation) hasRole(role string) bool { return slices.Contains(t.list(keyRoles), role) }

func (t *translation) controllerName() string {
	return strings.ToUpper(append(t.list(keyControllerNames), "")[0])
}

func (t *translation) isControllerListener(name string) bool {
	return slices.ContainsFunc(t.list(keyControllerNames), func(c string) bool { return strings.EqualFold(c, name) })
}

// completeNode adds the defaults. With no other setting, they run one node.
func (t *translation) completeNode(initial []controller, mayFound bool) {
	t.fill(keyRoles, "broker,controller", FromDefault)
	t.fill(keyControllerNames, "CONTROLLER", FromDefault)
	if t.has(keyBrokerID) {
		t.fill(keyNodeID, t.Properties[keyBrokerID], t.Origins[keyBrokerID])
	}
	if !t.has("log.dir") && !t.has(keyLogDirs) {
		t.set(keyLogDirs, t.dataFolder(), FromDefault)
	}
	if !t.has("gregor.http.listener") { // other machines can reach this port, so it serves no profiles
		t.set("gregor.http.listener", ":9404", FromDefault)
		t.fill("gregor.http.pprof.enable", "false", FromDefault)
	}
	known := t.knownControllers(initial)
	if !t.has(keyNodeID) && (len(known) > 1 || t.hasRole("broker") && !t.hasRole("controller")) {
		t.fail("%s is not set: give each node of a cluster its own number", Name(keyNodeID))
	}
	t.fill(keyNodeID, "1", FromDefault)
	t.completeListeners(known)
	t.completeQuorum(known, mayFound)
	t.completeAdvertised()
	if t.Quorum.Alone && t.hasRole("broker") {
		t.completeInternalTopics()
	}
}

func (t *translation) completeListeners(known []controller) {
	if !t.has(keyListeners) {
		for _, l := range t.listeners(keyAdvertised) {
			if l.port != "" { // otherwise config.Load reports the advertised listener
				t.add(keyListeners, listener{l.name, "", l.port}.String())
			}
		}
		if t.hasRole("broker") && len(t.brokerListeners(keyListeners)) == 0 {
			t.add(keyListeners, "PLAINTEXT://:9092")
			if len(known) <= 1 && t.hasRole("controller") { // in a cluster, other brokers need the host's name
				t.add(keyAdvertised, "PLAINTEXT://localhost:9092")
			}
		}
	}
	name := t.controllerName()
	own, listens := t.find(keyListeners, name)
	private := !listens && len(known) == 0
	if t.hasRole("controller") && private {
		t.add(keyListeners, listener{name, "localhost", t.freePort()}.String())
	} else if t.hasRole("controller") && !listens {
		t.add(keyListeners, listener{name, "", t.ownPort(known)}.String())
	}
	t.completeProtocols(name, private || configs.IsLoopback(own.host))
}

func (t *translation) brokerListeners(key string) []listener {
	return slices.DeleteFunc(t.listeners(key), func(l listener) bool { return t.isControllerListener(l.name) })
}

// completeAdvertised advertises the broker's listeners if advertised.listeners has none. One without a host gets the host's name, as in Kafka.
func (t *translation) completeAdvertised() {
	if t.hasRole("broker") && len(t.brokerListeners(keyAdvertised)) == 0 {
		for _, l := range t.brokerListeners(keyListeners) {
			if isWildcard(l.host) {
				l.host = ""
			}
			t.add(keyAdvertised, l.String())
		}
	}
	all := t.list(keyAdvertised)
	for i, l := range t.listeners(keyAdvertised) {
		if l.host == "" && l.port != "" {
			all[i] = listener{l.name, t.HostName, l.port}.String()
			t.Properties[keyAdvertised] = strings.Join(all, ",")
		}
	}
}

// completeProtocols lets the controller listener use PLAINTEXT if it is on loopback, or if no listener has another protocol.
// Otherwise the user must choose.
func (t *translation) completeProtocols(controllerName string, private bool) {
	protocols := t.protocols()
	if _, mapped := protocols[controllerName]; mapped {
		return
	}
	secure := slices.ContainsFunc(t.listeners(keyListeners), func(l listener) bool { return cmp.Or(protocols[l.name], "PLAINTEXT") != "PLAINTEXT" })
	if secure && !private {
		return
	}
	if !t.has(keyProtocols) {
		t.set(keyProtocols, "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL", FromDefault)
	}
	t.add(keyProtocols, controllerName+":PLAINTEXT")
}

// freePort returns the first port from 9093 on that no listener has.
func (t *translation) freePort() string {
	for port := 9093; ; port++ {
		text := strconv.Itoa(port)
		if !slices.ContainsFunc(t.listeners(keyListeners), func(l listener) bool { return l.port == text }) {
			return text
		}
	}
}

var internalFactors = []string{"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "share.coordinator.state.topic.replication.factor"}

// completeInternalTopics lets the internal topics fit a single broker. A replication factor above 1 for one of
// them shows that more brokers are expected, so then Kafka's defaults stay.
func (t *translation) completeInternalTopics() {
	for _, key := range append(internalFactors, keyDefaultFactor) {
		if t.has(key) && strings.TrimSpace(t.Properties[key]) != "1" {
			return
		}
	}
	if !t.Quorum.Private && !t.has(internalFactors[0]) {
		t.warn("this node is the only controller, so its internal topics get one replica: if more brokers will join, set %s=3 before clients connect", Name(internalFactors[0]))
	}
	for _, key := range append(internalFactors, "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr") {
		t.fill(key, "1", FromDefault)
	}
}

// describe returns the name under which the user has set a property.
func (t *translation) describe(key string) string {
	if isVariable(t.Origins[key]) {
		return t.Origins[key]
	}
	return key
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
