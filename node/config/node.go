// Package config reads the configuration of a node from server.properties and --override flags, and checks it. Other
// packages get only the settings that they need.
//
// A setting that protects the node takes effect, or the node refuses to start (refuse.go).
package config

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Node is the configuration of a node. All paths are absolute.
type Node struct {
	Values             *configs.Values
	Providers          properties.Providers // config.providers, for passwords in the dynamic configuration
	ID                 ids.NodeID
	Broker, Controller bool // process.roles; at least one is true

	Listeners           []configs.Endpoint // listeners of the broker
	Advertised          []configs.Endpoint // the addresses that clients connect to
	ControllerListeners []configs.Endpoint // empty without the controller role
	// ControllerAdvertised has the addresses that other nodes connect to, in the order of controller.listener.names.
	ControllerAdvertised []configs.Endpoint
	ControllerNames      []string // controller.listener.names, upper case
	// InterBroker is the name of the listener that this node uses for connections to brokers. It is empty
	// if the node never connects to brokers.
	InterBroker string
	Registry    Registry

	LogDirs     []string
	MetadataDir string // the directory with __cluster_metadata-0
	// UsesDefaultDir is set if the node stores data in the default of log.dir, which is a temporary directory.
	UsesDefaultDir bool

	Voters    []configs.Voter    // controller.quorum.voters; only set for a static quorum
	Bootstrap []configs.HostPort // controller.quorum.bootstrap.servers

	// Fetchers is broker.Options.Fetchers; 0 unless FitCores has chosen it.
	Fetchers int
	// Memory is the argument of FitInto, or 0.
	Memory int64
	// OldPageBytes limits the page cache for old records; 0 unless FitInto has chosen it.
	OldPageBytes int64
	// RequestBytes limits the memory for the requests that are being read or handled; -1 = no limit. It is
	// queued.max.request.bytes, or what FitInto has chosen.
	RequestBytes int64
	// SessionBytes limits the memory for fetch sessions; 0 unless FitInto has chosen it. Parsed schemas get as much, and waiting fetches twice.
	SessionBytes int64
	// LargeBatchBytes is the memory for decompressing large batches; 0 unless FitInto has chosen it.
	LargeBatchBytes int64
	// TableLimits apply unless gregor.client.state.max.bytes is set. FitInto chooses them.
	TableLimits fair.Limits

	missing properties.Unresolved // the placeholders whose providers have no value
}

// Load replaces the placeholders in props, checks the values, and returns them as a Node. The error has
// one line for each invalid property.
func Load(props map[string]string) (*Node, error) { return LoadIn(props, os.LookupEnv) }

// LoadIn is like Load, for a node that has another environment than the process. The node reads variables only from env.
func LoadIn(props map[string]string, env configs.Environment) (*Node, error) {
	props, providers, missing, err := properties.ExpandForNode(props, env)
	if err != nil {
		return nil, err
	}
	v, err := configs.Resolve(props)
	if err != nil {
		return nil, errors.Join(withoutZooKeeper(props), err, missing.Err())
	}
	v = v.In(env)
	if errs := v.Validate(); len(errs) > 0 {
		return nil, errors.Join(append(errs, missing.Err())...)
	}
	n := &Node{Values: v, Providers: providers, missing: missing, ID: ids.NodeID(v.Int(prop.NodeID)), RequestBytes: v.Long(prop.QueuedMaxRequestBytes)}
	for _, r := range v.List(prop.ProcessRoles) {
		n.Broker = n.Broker || r == "broker"
		n.Controller = n.Controller || r == "controller"
	}
	for _, c := range v.List(prop.ControllerListenerNames) {
		n.ControllerNames = append(n.ControllerNames, strings.ToUpper(c))
	}
	if err := n.loadListeners(); err != nil {
		return nil, err
	}
	if err := n.loadDirs(); err != nil {
		return nil, err
	}
	if n.Voters, err = v.Voters(); err != nil {
		return nil, err
	}
	if n.Bootstrap, err = v.BootstrapServers(); err != nil {
		return nil, err
	}
	if err := n.advertiseHostName(); err != nil {
		return nil, err
	}
	return n, n.refuse()
}

func (n *Node) loadListeners() error {
	all, err := n.Values.Listeners()
	if err != nil {
		return err
	}
	if n.Controller {
		n.ControllerListeners = slices.DeleteFunc(slices.Clone(all), func(e configs.Endpoint) bool { return !n.isController(e.Name) })
	}
	if n.Broker {
		if n.Listeners, err = n.BrokerListeners(n.Values); err != nil {
			return err
		}
		if n.Advertised, err = n.Values.AdvertisedBrokerListeners(); err != nil {
			return err
		}
	}
	if n.Broker || n.Values.String(prop.GregorAuditLogTopic) != "" || n.Values.IsSet(prop.GregorBalanceAutoEnable) {
		if n.InterBroker, err = n.Values.InterBrokerListener(); err != nil {
			return err
		}
	}
	if n.Controller {
		n.ControllerAdvertised, err = n.Values.AdvertisedControllerListeners()
	}
	return err
}

// BrokerListeners returns the broker's listeners in the configuration v, which may contain changes that
// were made while the node runs.
func (n *Node) BrokerListeners(v *configs.Values) ([]configs.Endpoint, error) {
	all, err := v.Listeners()
	return slices.DeleteFunc(all, func(e configs.Endpoint) bool { return n.isController(e.Name) }), err
}

// UsesTLS reports whether a listener of the node has TLS.
func (n *Node) UsesTLS() bool {
	return n.UsesHTTPS() || n.Registry.TLS || slices.ContainsFunc(slices.Concat(n.Listeners, n.ControllerListeners), func(e configs.Endpoint) bool { return strings.HasSuffix(e.Protocol, "SSL") })
}

func (n *Node) isController(listener string) bool {
	for _, c := range n.ControllerNames {
		if c == listener {
			return true
		}
	}
	return false
}

func (n *Node) loadDirs() error {
	said := map[string]string{}
	for _, d := range n.Values.LogDirs() {
		abs, err := filepath.Abs(d)
		if err != nil {
			return fmt.Errorf("log.dirs: %w", err)
		}
		if other, twice := said[abs]; twice {
			return fmt.Errorf("log.dirs: Duplicate log directory found: %s and %s are the same: remove one of them", other, d)
		}
		said[abs] = d
		n.LogDirs = append(n.LogDirs, abs)
	}
	n.MetadataDir = n.LogDirs[0]
	if d := n.Values.String(prop.MetadataLogDir); d != "" {
		abs, err := filepath.Abs(d)
		if err != nil {
			return fmt.Errorf("metadata.log.dir: %w", err)
		}
		n.MetadataDir = abs
	}
	namesLogDirs := n.Values.IsSet(prop.LogDirs) || n.Values.IsSet(prop.LogDir)
	usesLogDirs := n.Broker || n.Values.String(prop.MetadataLogDir) == ""
	n.UsesDefaultDir = usesLogDirs && !namesLogDirs
	return nil
}

// AllDirs returns the directories with a meta.properties, which are log.dirs and metadata.log.dir.
func (n *Node) AllDirs() []string {
	for _, d := range n.LogDirs {
		if d == n.MetadataDir {
			return n.LogDirs
		}
	}
	return append([]string{n.MetadataDir}, n.LogDirs...)
}

// ControllerAddresses returns the addresses at which the node looks for the quorum.
func (n *Node) ControllerAddresses() (out []string) {
	for _, b := range n.Bootstrap {
		out = append(out, net.JoinHostPort(b.Host, strconv.Itoa(b.Port)))
	}
	for _, v := range n.Voters {
		out = append(out, net.JoinHostPort(v.Host, strconv.Itoa(v.Port)))
	}
	return out
}

// Warnings returns a warning for each property that is unknown or was removed from Kafka. The warning
// suggests a similar key or a replacement. One more warning lists all known properties that have no
// effect in gregor.
func Warnings(props map[string]string) []string {
	var idle, out []string
	for _, key := range sortedKeys(props) {
		def, known := configs.Lookup(configs.Broker, key)
		ignored := ClassWarning(key, props[key])
		switch instead, gone := configs.Removed(key); {
		case ignored != "":
			out = append(out, ignored)
		case known && !def.Acts:
			idle = append(idle, key)
		case known || configs.Passthrough(key, props):
		case gone:
			out = append(out, fmt.Sprintf("property %s is ignored, as in Apache Kafka 4: %s", key, instead))
		default:
			line := fmt.Sprintf("unknown property %s is ignored", key)
			if near := configs.Nearest(configs.Broker, key); near != "" {
				line += fmt.Sprintf("; did you mean %s?", near)
			}
			out = append(out, line)
		}
	}
	if v, err := configs.Resolve(props); err == nil {
		out = slices.Concat(out, checkHeartbeatInterval(v), checkUnusedListeners(v), checkRemoteStorage(v), checkSuperUsers(props))
	}
	if len(idle) > 0 {
		out = append(out, "these properties have no effect yet: "+strings.Join(idle, ", "))
	}
	return out
}

// checkSuperUsers returns a warning for a list with commas. It is valid, because the name in a certificate has commas too.
func checkSuperUsers(props map[string]string) []string {
	list := strings.ReplaceAll(props["super.users"], " ", "")
	if !strings.Contains(list, ",User:") && !strings.Contains(list, ",Group:") {
		return nil
	}
	return []string{"super.users has a comma between two principals, so they count as one name: " +
		"separate them with a semicolon, as in User:admin;User:node"}
}

// checkHeartbeatInterval returns a warning if one late heartbeat would be enough to fence the broker.
func checkHeartbeatInterval(v *configs.Values) []string {
	beat, session := v.Timeouts().Heartbeat.Milliseconds(), v.Timeouts().Session.Milliseconds()
	if beat <= session/2 {
		return nil
	}
	return []string{fmt.Sprintf("broker.heartbeat.interval.ms (%d ms) is more than half of broker.session.timeout.ms (%d ms, counted by the controllers): "+
		"the broker is fenced when one heartbeat is late; lower the interval or raise the timeout", beat, session)}
}

func sortedKeys(props map[string]string) []string { return slices.Sorted(maps.Keys(props)) }

// MissingValues returns a warning for each placeholder whose provider has no value.
func (n *Node) MissingValues() []string { return n.missing.Warnings() }
