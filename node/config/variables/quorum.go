package variables

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// Quorum says how a controller with an empty metadata directory becomes a voter.
//
// In a dynamic quorum only the first controller of the list may found the cluster, and only if none of the others has seen
// one. All others join. Each format chooses a new directory id, so a controller with a new disk never has its old identity.
type Quorum struct {
	Founder bool     // this node may found a dynamic quorum
	Others  []string // host:port of the other controllers that the configuration names
	Alone   bool     // this node is the only controller that the configuration names
	Private bool     // Alone, and no other machine is told its address
}

// controller is an element of a list of controllers. Those of controller.quorum.bootstrap.servers have no id.
type controller struct{ id, host, port string }

func (c controller) address() string { return net.JoinHostPort(c.host, c.port) }

func parseController(text string) (controller, error) {
	id, address, hasID := strings.Cut(text, "@")
	if !hasID {
		id, address = "", text
	}
	host, port, err := net.SplitHostPort(address)
	return controller{id, host, port}, err
}

const initialControllers = "KAFKA_INITIAL_CONTROLLERS"

func (t *translation) readQuorumVariables() (initial []controller, mayFound bool) {
	for _, item := range items(t.take(initialControllers)) {
		c, err := parseController(item)
		if err != nil { // the directory id is left out: a new disk would have the identity of the lost one
			c, err = parseController(item[:max(0, strings.LastIndexByte(item, ':'))])
		}
		if err != nil || c.id == "" {
			t.fail("%s has %q: write id@host:port or id@host:port:directory-id", initialControllers, item)
			continue
		}
		initial = append(initial, c)
	}
	return initial, !t.takeBool("GREGOR_JOIN_ONLY")
}

func (t *translation) takeBool(name string) bool {
	switch strings.ToLower(strings.TrimSpace(t.take(name))) {
	case "true", "yes", "1":
		return true
	case "false", "no", "0", "":
	default:
		t.fail("%s: write true or false", name)
	}
	return false
}

// knownControllers returns the controllers that the configuration names, with the founder first.
func (t *translation) knownControllers(initial []controller) []controller {
	if t.has(keyVoters) && len(initial) > 0 {
		t.fail("%s makes the quorum static, and %s makes it dynamic: remove one of them", t.describe(keyVoters), initialControllers)
	}
	if len(initial) > 0 {
		var addresses []string
		for _, c := range initial {
			addresses = append(addresses, c.address())
		}
		t.fill(keyBootstrap, strings.Join(addresses, ","), initialControllers)
		return initial
	}
	key := keyBootstrap
	if t.has(keyVoters) {
		key = keyVoters
	}
	var out []controller
	for _, item := range t.list(key) {
		c, _ := parseController(item) // config.Load reports the error
		out = append(out, c)
	}
	return out
}

// ownPort returns the port for a controller listener that is not in listeners.
func (t *translation) ownPort(known []controller) string {
	for _, c := range known {
		if c.id == strings.TrimSpace(t.Properties[keyNodeID]) {
			return c.port
		}
	}
	return cmp.Or(known[0].port, t.freePort())
}

// findSelf returns the position of this node in a list of controllers, or -1.
func (t *translation) findSelf(known []controller) int {
	if len(known) > 0 && known[0].id != "" {
		return slices.IndexFunc(known, func(c controller) bool { return c.id == strings.TrimSpace(t.Properties[keyNodeID]) })
	}
	advertised, isAdvertised := t.find(keyAdvertised, t.controllerName())
	if i := slices.IndexFunc(known, func(c controller) bool { return strings.EqualFold(c.address(), advertised.address()) }); i >= 0 {
		return i
	}
	own, _ := t.find(keyListeners, t.controllerName())
	return slices.IndexFunc(known, func(c controller) bool {
		if c.port != own.port {
			return false
		}
		if !isWildcard(own.host) && net.ParseIP(own.host) != nil && net.ParseIP(c.host) != nil { // several nodes may share the machine
			return c.host == own.host
		}
		// If the node has another name, this one may belong to a service of all controllers, of which only this node is up.
		return configs.IsLoopback(c.host) || strings.EqualFold(c.host, t.HostName) || !isAdvertised && t.IsOwnHost(c.host)
	})
}

func (t *translation) completeQuorum(known []controller, mayFound bool) {
	if !t.hasRole("controller") {
		return
	}
	name := t.controllerName()
	own, _ := t.find(keyListeners, name)
	advertised, isAdvertised := t.find(keyAdvertised, name)
	if len(known) == 0 {
		c := controller{strings.TrimSpace(t.Properties[keyNodeID]), cmp.Or(advertised.host, own.host), cmp.Or(advertised.port, own.port)}
		if isWildcard(c.host) {
			c.host = "localhost"
		}
		t.set(keyBootstrap, c.address(), FromDefault)
		known = append(known, c)
	}
	self := t.findSelf(known)
	for i, c := range known {
		if i != self {
			t.Quorum.Others = append(t.Quorum.Others, c.address())
		}
	}
	t.Quorum.Alone = self == 0 && len(known) == 1
	t.Quorum.Private = t.Quorum.Alone && configs.IsLoopback(known[0].host)
	if t.has(keyVoters) {
		return
	}
	t.Quorum.Founder = self == 0 && mayFound
	if !t.Quorum.Alone {
		t.fill("controller.quorum.auto.join.enable", "true", FromDefault)
	}
	if isAdvertised || !isWildcard(own.host) {
		return
	}
	if own.host = t.HostName; self >= 0 { // the voters store this address, and would otherwise get localhost
		own.host, own.port = known[self].host, known[self].port
	}
	t.add(keyAdvertised, own.String())
}
