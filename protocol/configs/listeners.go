package configs

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Endpoint is an entry of listeners or advertised.listeners.
type Endpoint struct {
	Name     string // in upper case, as in Kafka
	Protocol string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
	Host     string // "" for all interfaces
	Port     int    // 0 for any free port
}

func (e Endpoint) String() string {
	host := e.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("%s://%s:%d", e.Name, host, e.Port)
}

// SecurityProtocols has the security protocols with their numbers in requests.
var SecurityProtocols = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

var (
	endpointURI   = lazyregexp.New(`^(.*)://\[?([0-9a-zA-Z\-%._:]*)\]?:(-?[0-9]+)$`)
	hostPort      = lazyregexp.New(`^(?:[0-9a-zA-Z\-%._]*://)?\[?([0-9a-zA-Z\-%._:]*)\]?:([0-9]+)$`)
	hostCharacter = lazyregexp.New(`^[0-9a-zA-Z\-%._:]*$`)
)

// ParseListeners parses NAME://host:port entries. The map `protocols` contains the security protocol
// of each name.
func ParseListeners(entries []string, protocols map[string]string) ([]Endpoint, error) {
	out := make([]Endpoint, 0, len(entries))
	for _, entry := range entries {
		m := endpointURI.FindStringSubmatch(entry)
		if m == nil {
			return nil, fmt.Errorf("Unable to parse %s to a broker endpoint; write it as NAME://host:port", entry)
		}
		port, err := strconv.Atoi(m[3])
		if err != nil || port < 0 || port > 65535 {
			return nil, fmt.Errorf("Unable to parse %s to a broker endpoint: the port must lie between 0 and 65535", entry)
		}
		e := Endpoint{Name: strings.ToUpper(m[1]), Host: m[2], Port: port}
		if e.Protocol = protocols[e.Name]; e.Protocol == "" {
			return nil, fmt.Errorf("No security protocol defined for listener %s; add %s:PLAINTEXT (or another protocol) to listener.security.protocol.map", e.Name, e.Name)
		}
		if slices.ContainsFunc(out, func(o Endpoint) bool { return o.Name == e.Name }) {
			return nil, fmt.Errorf("Each listener must have a different name, listeners: %s", showValue(entries))
		}
		out = append(out, e)
	}
	return out, nil
}

// checkPorts returns an error if two listeners have the same port, unless one has an IPv4 and the other an
// IPv6 address.
func checkPorts(endpoints []Endpoint) error {
	for i, a := range endpoints {
		for _, b := range endpoints[:i] {
			if a.Port == 0 || a.Port != b.Port {
				continue
			}
			ipA, errA := netip.ParseAddr(a.Host)
			ipB, errB := netip.ParseAddr(b.Host)
			if errA != nil || errB != nil {
				return fmt.Errorf("Each listener must have a different port, listeners %s and %s both use %d", b.Name, a.Name, a.Port)
			}
			if ipA.Is4() == ipB.Is4() {
				return fmt.Errorf("If you have two listeners on the same port then one needs to be IPv4 and the other IPv6, "+
					"listeners %s and %s, port: %d", b.Name, a.Name, a.Port)
			}
		}
	}
	return nil
}

// ProtocolMap returns listener.security.protocol.map with listener names in upper case. If the key is
// not set, and no listener is named SSL, SASL_PLAINTEXT or SASL_SSL, the controller listeners use
// PLAINTEXT.
func (v *Values) ProtocolMap() (map[string]string, error) {
	key := prop.ListenerSecurityProtocolMap
	out := map[string]string{}
	for _, entry := range splitMap(v.String(key)) {
		colon := strings.LastIndex(entry, ":")
		if colon < 0 {
			return nil, fmt.Errorf("Error parsing configuration property '%s': entry %q is not of the form NAME:PROTOCOL", key, entry)
		}
		name, protocol := strings.ToUpper(trim(entry[:colon])), trim(entry[colon+1:])
		if _, ok := SecurityProtocols[strings.ToUpper(protocol)]; !ok {
			return nil, fmt.Errorf("Invalid security protocol `%s` defined in %s; valid are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL", protocol, key)
		}
		out[name] = strings.ToUpper(protocol)
	}
	if v.IsSet(key) || slices.ContainsFunc(v.List(prop.ControllerListenerNames), isSecure) ||
		slices.ContainsFunc(v.List(prop.Listeners), func(l string) bool {
			name, _, _ := strings.Cut(l, ":")
			return isSecure(strings.ToUpper(name))
		}) {
		return out, nil
	}
	for _, name := range v.List(prop.ControllerListenerNames) {
		if name != "PLAINTEXT" {
			out[name] = "PLAINTEXT"
		}
	}
	return out, nil
}

func isSecure(name string) bool {
	return name == "SSL" || name == "SASL_SSL" || name == "SASL_PLAINTEXT"
}

// Listeners returns the entries of the configuration key `listeners`, with their protocols.
func (v *Values) Listeners() ([]Endpoint, error) {
	endpoints, err := v.endpoints(prop.Listeners)
	if err == nil {
		err = checkPorts(endpoints)
	}
	if err != nil {
		return nil, fmt.Errorf("Error creating broker listeners from '%s': %w", showValue(v.List(prop.Listeners)), err)
	}
	return endpoints, nil
}

// AdvertisedBrokerListeners returns the addresses that clients and other brokers connect to. The host of a
// listener that is not in advertised.listeners may be ""; the caller replaces it by the host name.
func (v *Values) AdvertisedBrokerListeners() ([]Endpoint, error) {
	all, err := v.advertised()
	return slices.DeleteFunc(all, func(e Endpoint) bool { return v.isController(e) }), err
}

// AdvertisedControllerListeners returns the addresses that other nodes use to connect to this
// controller, in the order of controller.listener.names. The host of an address may be ""; the caller
// replaces it by the host name.
func (v *Values) AdvertisedControllerListeners() ([]Endpoint, error) {
	advertised, err := v.advertised()
	if err != nil {
		return nil, err
	}
	listeners, err := v.Listeners()
	if err != nil {
		return nil, err
	}
	var out []Endpoint
	for i, name := range v.List(prop.ControllerListenerNames) {
		byName := func(e Endpoint) bool { return e.Name == strings.ToUpper(name) && v.isController(e) }
		if v.IsSet(prop.AdvertisedListeners) {
			if at := slices.IndexFunc(advertised, byName); at >= 0 {
				out = append(out, advertised[at])
				continue
			}
		}
		if at := slices.IndexFunc(listeners, byName); at >= 0 {
			out = append(out, v.votersAddress(listeners[at], i == 0))
		}
	}
	return out, nil
}

// votersAddress returns the address of a controller listener for other nodes. If the listener has no
// host and `first` is true, the address is that of this node in controller.quorum.voters. If this node
// is not listed there, or `first` is false, the address has no host.
func (v *Values) votersAddress(e Endpoint, first bool) Endpoint {
	if e.Host != "" && e.Host != "0.0.0.0" {
		return e
	}
	voters, _ := v.Voters()
	for _, voter := range voters {
		if first && voter.ID == v.Int(prop.NodeID) {
			e.Host, e.Port = voter.Host, voter.Port
			return e
		}
	}
	e.Host = ""
	return e
}

func (v *Values) advertised() ([]Endpoint, error) {
	if !v.IsSet(prop.AdvertisedListeners) {
		return v.Listeners()
	}
	endpoints, err := v.endpoints(prop.AdvertisedListeners)
	if err != nil {
		return nil, fmt.Errorf("Error creating broker listeners from '%s': %w", showValue(v.List(prop.AdvertisedListeners)), err)
	}
	return endpoints, nil
}

func (v *Values) endpoints(key prop.List) ([]Endpoint, error) {
	protocols, err := v.ProtocolMap()
	if err != nil {
		return nil, err
	}
	return ParseListeners(v.List(key), protocols)
}

func (v *Values) isController(e Endpoint) bool {
	return slices.Contains(v.List(prop.ControllerListenerNames), e.Name)
}

// InterBrokerListener returns the name of the listener for connections between brokers.
func (v *Values) InterBrokerListener() (string, error) {
	key, other := prop.InterBrokerListenerName, prop.SecurityInterBrokerProtocol
	name := v.String(key)
	switch {
	case name == "" && v.IsSet(key):
		return "", fmt.Errorf("The provided listener name is null or empty string; name a listener, or leave %s out", key)
	case name == "":
		return v.String(other), nil
	}
	if v.IsSet(other) {
		return "", fmt.Errorf("Only one of %s and %s should be set.", key, other)
	}
	protocols, err := v.ProtocolMap()
	if err != nil {
		return "", err
	}
	name = strings.ToUpper(name)
	if protocols[name] == "" {
		return "", fmt.Errorf("Listener with name %s defined in %s not found in listener.security.protocol.map.", name, key)
	}
	return name, nil
}

// Voter is an entry of controller.quorum.voters.
type Voter struct {
	ID   int32
	Host string
	Port int
}

// Voters returns controller.quorum.voters. It is empty if the voters are stored in the metadata log.
func (v *Values) Voters() ([]Voter, error) {
	return parseVoters("controller.quorum.voters", v.List(prop.ControllerQuorumVoters))
}

func parseVoters(key string, entries []string) ([]Voter, error) {
	const form = "`{id}@{host}:{port}`"
	var out []Voter
	for _, entry := range entries {
		id, address, ok := strings.Cut(entry, "@")
		if !ok || strings.Contains(address, "@") {
			return nil, plainly(key, "Invalid configuration value for "+key+". Each entry should be in the form "+form+".")
		}
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil {
			return nil, plainly(key, "Failed to parse voter ID as an integer from "+id)
		}
		at, err := parseHostPort(key, address, form)
		if err != nil {
			return nil, err
		}
		out = append(out, Voter{int32(n), at.Host, at.Port})
	}
	return out, nil
}

// HostPort is an address. The host can be a name or an IP address.
type HostPort struct {
	Host string
	Port int
}

// BootstrapServers returns controller.quorum.bootstrap.servers.
func (v *Values) BootstrapServers() ([]HostPort, error) {
	key := prop.ControllerQuorumBootstrapServers
	var out []HostPort
	for _, entry := range v.List(key) {
		at, err := parseHostPort(key.Name(), entry, `"{host}:{port}"`)
		if err != nil {
			return nil, err
		}
		out = append(out, at)
	}
	return out, nil
}

func parseHostPort(key, entry, form string) (HostPort, error) {
	m := hostPort.FindStringSubmatch(entry)
	if m == nil {
		return HostPort{}, plainly(key, "Failed to parse host name from "+entry+" for the configuration "+key+
			". Each entry should be in the form "+form)
	}
	port, err := strconv.Atoi(m[2])
	if err != nil || port > 65535 {
		return HostPort{}, plainly(key, "Failed to parse host port from "+entry+" for the configuration "+key+
			". Each entry should be in the form "+form)
	}
	return HostPort{m[1], port}, nil
}

// ConnectionOverrides returns max.connections.per.ip.overrides by host. It leaves out invalid entries,
// which Validate refuses.
func (v *Values) ConnectionOverrides() map[string]int {
	out := map[string]int{}
	for _, entry := range splitMap(v.String(prop.MaxConnectionsPerIPOverrides)) {
		if checkOverride(entry) == nil {
			colon := strings.LastIndex(entry, ":")
			out[trim(entry[:colon])], _ = strconv.Atoi(trim(entry[colon+1:]))
		}
	}
	return out
}

// HostOrLocalhost returns the host that is advertised for an endpoint.
func (e Endpoint) HostOrLocalhost() string { return cmp.Or(e.Host, "localhost") }

// DialAddress returns the "host:port" to which a client of an endpoint connects.
func (e Endpoint) DialAddress() string {
	return net.JoinHostPort(e.HostOrLocalhost(), strconv.Itoa(e.Port))
}

// IsLoopback reports whether only this machine can reach a host.
func IsLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && address.IsLoopback()
}
