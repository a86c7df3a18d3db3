package setup

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// The values of process.roles.
const (
	brokerRole     = "broker"
	controllerRole = "controller"
	bothRoles      = "broker,controller"
)

// Node is one process of the cluster.
type Node struct {
	ID        int
	Roles     string
	Host      string
	FirstPort int // 0 for the usual ports
	Rack      string
	External  string // the second address of a broker, as HOST:PORT, or ""
}

// Port names one of a node's ports. Its value is its distance from Node.FirstPort.
type Port int

// The ports of a node.
const (
	ClientPort Port = iota
	ControllerPort
	BrokerPort
	HTTPPort
	ConsolePort
	ExternalPort // only with Node.External
)

var usualPorts = [...]int{ClientPort: 9092, ControllerPort: 9093, BrokerPort: 9094, HTTPPort: 9404, ConsolePort: 9080,
	ExternalPort: 9095}

func (n Node) port(p Port) string {
	if n.FirstPort == 0 {
		return strconv.Itoa(usualPorts[p])
	}
	return strconv.Itoa(n.FirstPort + int(p))
}

// Address returns the address at which others reach a port of the node.
func (n Node) Address(p Port) string { return net.JoinHostPort(n.Host, n.port(p)) }

// boundAddress names all interfaces, because a machine may resolve its own name to loopback, or be behind a NAT.
func (n Node) boundAddress(p Port) string {
	if configs.IsLoopback(n.Host) {
		return n.Address(p)
	}
	return ":" + n.port(p)
}

// Name returns the node as the operator names it: HOST or HOST:PORT.
func (n Node) Name() string {
	if n.FirstPort == 0 {
		return n.Host
	}
	return n.Address(ClientPort)
}

// Folder returns the name of the node's folder. It has no colon, which scp and Windows would misread.
func (n Node) Folder() string {
	return strings.NewReplacer(":", "_", "[", "", "]", "").Replace(n.Name())
}

func (n Node) isBroker() bool     { return n.Roles != controllerRole }
func (n Node) isController() bool { return n.Roles != brokerRole }

func (n Node) firstID() int {
	if n.isBroker() {
		return 1
	}
	return 101
}

// dataDirs returns the value of log.dirs. A node that is only a controller uses one folder.
func (n Node) dataDirs(dirs []string) string {
	if !n.isBroker() {
		return dirs[0]
	}
	return strings.Join(dirs, ",")
}

// Java's TLS refuses host names with an underscore.
var hostName = lazyregexp.New(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func parseNode(name, roles string) (Node, error) {
	n := Node{Roles: roles, Host: strings.ToLower(strings.TrimSpace(name))}
	if host, port, err := net.SplitHostPort(n.Host); err == nil {
		n.Host = host
		n.FirstPort, _ = strconv.Atoi(port)
		if last := 65535 - int(ConsolePort); n.FirstPort < 1 || n.FirstPort > last {
			return n, fmt.Errorf("%q: write HOST, or HOST:PORT with a port from 1 to %d", name, last)
		}
	}
	if ip, err := netip.ParseAddr(strings.Trim(n.Host, "[]")); err == nil && ip.Zone() == "" {
		if ip.IsUnspecified() {
			return n, fmt.Errorf("%q is not an address that others can connect to: write the machine's name or address", name)
		}
		n.Host = ip.String()
		return n, nil
	}
	isMistypedAddress := strings.Trim(n.Host, "0123456789.") == ""
	if len(n.Host) > 240 || !hostName.MatchString(n.Host) || isMistypedAddress {
		return n, fmt.Errorf("%q is not a host: write an IP address, or a name of letters, digits, dots and dashes", name)
	}
	if slices.Contains([]string{AdminFolder, ClientsFolder, ClusterFile, AuthorityFile, AuthorityKeyFile}, n.Folder()) {
		return n, fmt.Errorf("gregor init needs the name %q for itself: write the host's full name", name)
	}
	return n, nil
}
