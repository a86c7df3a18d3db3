// Package gregor runs the gregor server, a Kafka broker and KRaft controller, inside a Go program.
//
// [Start] starts one node from Kafka's properties, for a program that embeds it. [StartCluster] starts several nodes, and
// strikes them with faults. Both run the same code as the gregor binary, on real TCP ports, so every Kafka client works
// with them.
//
// This package links the SDKs of three clouds, for tiered storage. A test that needs none of them builds much faster with
// package [gregortest], which has the same cluster.
//
// These two packages are the only stable Go API of the module: a program that follows their documentation keeps
// working, unless CHANGELOG.md gives the upgrade step. All others may change in any release. Write option structs with
// field names, because they will get more fields.
//
// A node installs no signal handler and never calls os.Exit. If it finds one of its invariants broken, it ends with
// an error where it can. Any other panic, which is a bug of gregor too, ends the process.
package gregor

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/gregorbroker/gregor/node/inprocess"
	_ "github.com/gregorbroker/gregor/storage/objects/cloud" // adds the stores of the clouds
)

// Options describe the node that [Start] starts. The zero value is a cluster of one node, on a free port of the
// loopback interface, with its data in a temporary folder.
type Options struct {
	// Properties are those of Kafka's server.properties. An unknown property is an error.
	//
	// Without process.roles the node is a cluster of its own. It then has defaults for node.id, listeners and the
	// replication factors of internal topics, and a controller listener without a login on a free loopback port. Unless
	// log.dirs is set, its data is in a temporary folder that Close deletes.
	//
	// With process.roles the properties mean exactly what they mean to `gregor server`.
	Properties map[string]string

	// ClusterID is the id with which empty folders are formatted. A node needs it once, to join other nodes. If the
	// folders are formatted already, it must be theirs or "".
	ClusterID string

	// Logger gets the log of the node; nil discards it. A handler that blocks also blocks the node and Close.
	Logger *slog.Logger

	// Listen opens every port of the node; nil means TCP. The address of the result must have the form host:port.
	// The node closes the listeners. It does not notice if the program closes one.
	Listen func(network, address string) (net.Listener, error)

	// Dial opens every connection to another node, below TLS and SASL; nil means TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// Now is the wall clock for timestamps, retention and expiry; nil means time.Now. Timeouts use Go's timers.
	// In a cluster, the node ignores this clock while most nodes have another time.
	Now func() time.Time

	// LookupEnv is the environment of the node, for example for Kafka's EnvVarConfigProvider; nil means os.LookupEnv.
	// AWS profiles and roles come from the environment of the process.
	LookupEnv func(name string) (string, bool)
}

// Node is a node that [Start] has started. Its methods are safe for concurrent use.
type Node struct{ n *inprocess.Node }

// Start starts one node, and returns when it serves clients. A broker waits for the controllers of its cluster, so
// start the nodes of a new quorum concurrently. The context limits only the start.
//
// Start formats the node's folders if they are new or empty, and refuses folders with other files. A controller founds a
// dynamic quorum if controller.quorum.bootstrap.servers names only itself.
func Start(ctx context.Context, o Options) (*Node, error) {
	n, err := inprocess.Start(ctx, inprocess.Options{Properties: o.Properties, ClusterID: o.ClusterID, Log: inprocess.SlogOutput(o.Logger),
		Listen: o.Listen, Dial: o.Dial, Now: o.Now, LookupEnv: o.LookupEnv})
	if err != nil {
		return nil, err
	}
	return &Node{n}, nil
}

// Addr returns the first advertised listener as host:port. For a node that is only a controller, this is its controller listener.
func (n *Node) Addr() string { return n.n.Addr() }

// HTTPAddr returns the address of /metrics and /readyz, or "" if the property gregor.http.listener is not set.
func (n *Node) HTTPAddr() string { return n.n.HTTPAddr() }

// SchemaRegistryURL returns the address of the schema registry, such as http://localhost:8081, or "" if the property
// gregor.registry.listener is not set. With localhost:0 in that property, the registry gets a free port.
func (n *Node) SchemaRegistryURL() string { return n.n.RegistryURL() }

// Reload reads the certificates again and rotates the audit log, as SIGHUP does for the binary.
func (n *Node) Reload() { n.n.Reload() }

// Done returns a channel that is closed when the node has ended, by Close or by itself.
func (n *Node) Done() <-chan struct{} { return n.n.Done() }

// Err returns nil while the node runs, and [ErrStopped] after Close. Any other error is the reason why the node has
// ended by itself, such as the failure of its last disk.
func (n *Node) Err() error { return n.n.Err() }

// Close shuts the node down: it hands its partitions to other brokers, syncs its logs, and releases its ports and
// files. Later calls return the same result.
func (n *Node) Close() error { return n.n.Close() }
