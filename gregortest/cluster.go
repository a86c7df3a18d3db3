package gregortest

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/inprocess"
)

var (
	// ErrStopped means that a node was asked to end. Compare it with errors.Is.
	ErrStopped error = inprocess.ErrStopped
	// ErrClosed is returned by the methods that change or wait for a [Cluster], after Close.
	ErrClosed error = cluster.ErrClosed
)

// ClusterOptions describe the cluster that [StartCluster] starts. The zero value is one node.
type ClusterOptions struct {
	// Nodes is the number of brokers; 0 means 1. They have the ids 1 to Nodes. Each is also a controller, unless
	// Controllers is set. A failover needs a majority of the controllers, so two survive no failure.
	Nodes int

	// Controllers is the number of nodes that are only controllers. Their ids follow those of the brokers.
	Controllers int

	// Properties are Kafka's server properties, for every node. An unknown property is an error, and so is one that
	// describes roles, listeners or directories. The listeners are named CLIENT, INTERNAL and CONTROLLER.
	//
	// These defaults differ from Kafka's: topics have up to three replicas, internal topics have five partitions,
	// a new group is not delayed, and retention is checked every second. Without Dir, records with old timestamps are
	// kept until you set a retention or call [Cluster.AdvanceClock].
	Properties map[string]string

	// NodeProperties override Properties for single nodes, by id. They may name ids that AddBroker will give.
	NodeProperties map[int]map[string]string

	// Topics are created unless they exist. All their partitions have leaders when StartCluster returns.
	Topics []Topic

	// Users may log in with SCRAM-SHA-256 and SCRAM-SHA-512. If there are users, every client must log in.
	Users []User

	// ACLs are created. An ACL or a super user turns the authorizer on, which refuses what no ACL allows.
	ACLs []ACL

	// TLS encrypts all listeners with generated certificates; see [Cluster.TLSConfig] and [Cluster.CAFile].
	TLS bool

	// SchemaRegistry makes every broker serve the API of Confluent's schema registry, with the cluster's Users, ACLs and TLS.
	// See [Cluster.SchemaRegistryURL].
	SchemaRegistry bool

	// LogDirs is the number of log directories of each broker; 0 means 1. The metadata log has a directory of its own.
	LogDirs int

	// InMemory keeps the data in memory instead of a temporary folder. It survives Stop and Kill.
	InMemory bool

	// InMemoryNetwork uses no sockets. Clients must connect through [Cluster.Dial]. The cluster can then run in a
	// testing/synctest bubble, where timeouts cost no real time. Build such tests with -tags synctests, as for franz-go.
	// The tag selects locks that do not stop the clock. A client that does not use Dial connects to a real port.
	//
	// With TLS, wrap the connection of Dial in tls.Client(conn, c.TLSConfig()), because franz-go refuses Dialer
	// together with DialTLSConfig. Do not read zstd with franz-go in a bubble: it closes its decoders from outside,
	// which ends the process. Idle nodes still send heartbeats, so a virtual hour costs some seconds. To test
	// retention, use [Cluster.AdvanceClock].
	InMemoryNetwork bool

	// Dir is a folder for the data that Close keeps. It must be new, empty, or that of an earlier cluster with the same
	// Nodes, Controllers and LogDirs. Nodes get their earlier ports if these are free.
	Dir string

	// Listen is the address of node 1 for clients, such as "localhost:9092". Node 2 gets the next port, and so on.
	// The default is free ports on 127.0.0.1.
	Listen string

	// Logger gets the logs of all nodes, with the attribute "node"; nil discards them. Nothing is logged after Close.
	// A handler that blocks also blocks the nodes, Kill and Close.
	Logger *slog.Logger
}

// Topic is a topic that a cluster starts with.
type Topic struct {
	Name string
	// Partitions is the number of partitions; 0 means the property num.partitions.
	Partitions int
	// Replicas is the replication factor; 0 means the property default.replication.factor.
	Replicas int
	// Configs are topic configurations, such as min.insync.replicas.
	Configs map[string]string
}

// User is a user who may log in to a cluster.
type User struct {
	Name, Password string
	// Super allows the user everything.
	Super bool
}

// ACL allows or denies a user an operation, from any host. Operation and Resource have Kafka's words, in any case.
type ACL struct {
	// User is the name of a user, or "*" for everybody. Without a login, clients are "ANONYMOUS".
	User string
	// Operation is Read, Write, Create, Delete, Alter, Describe, All or another of Kafka's operations.
	Operation string
	// Resource is Topic, Group, Cluster, TransactionalId, DelegationToken or User.
	Resource string
	// Name is the name of the resource, or "*" for all. Cluster needs none.
	Name string
	// Prefixed makes the ACL apply to all names that begin with Name.
	Prefixed bool
	// Deny refuses the operation, even if another ACL allows it.
	Deny bool
}

// Cluster is a cluster that [StartCluster] has started. Its nodes are numbered from 1. Its methods are safe for
// concurrent use. They return an error for an unknown id, and then change nothing.
type Cluster struct{ c *cluster.Cluster }

// StartCluster starts a cluster in this process. When it returns, every broker serves clients and knows all others.
// The context limits only the start; without a deadline the limit is a minute.
// After an error nothing of the cluster is left.
func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) {
	if o.InMemoryNetwork && bubble.Inside() && !bubble.ClockPassesLocks { // no error, because tests without faults work
		fmt.Fprintln(os.Stderr, "gregor: a fault can stop the clock of this synctest bubble: run go test with -tags synctests")
	}
	inner := cluster.Options{Nodes: o.Nodes, Controllers: o.Controllers, Properties: o.Properties, NodeProperties: o.NodeProperties, TLS: o.TLS, SchemaRegistry: o.SchemaRegistry,
		LogDirs: o.LogDirs, InMemory: o.InMemory, InMemoryNetwork: o.InMemoryNetwork, Dir: o.Dir, Listen: o.Listen, Log: inprocess.SlogOutput(o.Logger), Version: inprocess.Version()}
	for _, t := range o.Topics {
		inner.Topics = append(inner.Topics, cluster.Topic(t))
	}
	for _, u := range o.Users {
		inner.Users = append(inner.Users, cluster.User(u))
	}
	for _, a := range o.ACLs {
		inner.ACLs = append(inner.ACLs, cluster.ACL(a))
	}
	c, err := cluster.Start(ctx, inner)
	if err != nil {
		return nil, err
	}
	return &Cluster{c}, nil
}

// Close ends all nodes, also during a fault, and leaves no goroutine, file or port. If the data is kept (Dir), the
// nodes shut down cleanly. Later calls return the same result.
func (c *Cluster) Close() error { return c.c.Close() }

// IDs returns the ids of all nodes in ascending order, also of those that are down.
func (c *Cluster) IDs() []int { return c.c.IDs() }

// Addrs returns the addresses of all brokers as host:port, in the order of their ids. A broker keeps its address
// while it is down.
func (c *Cluster) Addrs() (addrs []string) {
	for _, id := range c.IDs() {
		if addr := c.Addr(id); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// Addr returns the address of one broker, or "" if the node is no broker.
func (c *Cluster) Addr(id int) string { return c.c.Addresses(id).Client }

// ControllerAddr returns the address of a controller listener, or "" if the node is no controller. With users or an
// authorizer, only nodes can log in there.
func (c *Cluster) ControllerAddr(id int) string { return c.c.Addresses(id).Controller }

// SchemaRegistryURL returns the address of a broker's schema registry, such as http://127.0.0.1:40123, or "" if it has none.
// With the option SchemaRegistry, a broker keeps this address while it is down.
func (c *Cluster) SchemaRegistryURL(id int) string { return c.c.Addresses(id).Registry }

// HTTPAddr returns the address of a node's /metrics and /readyz. It is "" while the node does not serve, and unless the
// property gregor.http.listener is set, for example to "127.0.0.1:0".
func (c *Cluster) HTTPAddr(id int) string { return c.c.Addresses(id).HTTP }

// Dial connects to an address of a node, also with the option InMemoryNetwork. It suits kgo.Dialer and
// http.Transport.DialContext. The network is always TCP. With the option TLS, wrap the result in tls.Client.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.c.Dial(ctx, address)
}

// TLSConfig returns a new configuration with which clients trust the nodes, or nil without the option TLS.
func (c *Cluster) TLSConfig() *tls.Config { return c.c.TLSConfig() }

// CAFile returns the path of a PEM file with which clients in other languages trust the nodes, or "" without the
// option TLS. Each StartCluster writes a new authority.
func (c *Cluster) CAFile() string { return c.c.CAFile() }

// Leader returns the id of a partition's leader, according to the newest metadata that any node has. It never returns a
// node that is down: right after Kill it waits up to a minute for the election, unless most controllers are down too.
func (c *Cluster) Leader(topic string, partition int) (id int, err error) {
	return c.c.Leader(topic, partition)
}

// Stop shuts nodes down cleanly, as SIGTERM does. It is an error if one of them is not running. A node that is cut
// off or has a hanging disk waits for its timeouts, up to a minute; Kill does not wait.
func (c *Cluster) Stop(ids ...int) error { return c.c.Stop(ids) }

// Restart starts nodes with their data and addresses, and waits until they serve. It first stops those that run.
//
// A node cannot serve without a majority of the controllers. While fewer are running, Restart returns at once, and the
// nodes go on starting. The call that restores the majority waits for them too.
//
// If the start takes a minute, for example during a cut, Restart returns an error that wraps context.DeadlineExceeded. The
// nodes go on starting then too, and Stop and Kill work on them.
func (c *Cluster) Restart(ids ...int) error { return c.c.Restart(ids) }

// AddBroker starts a new node that is only a broker, with the next id, and waits as Restart does. It gets replicas of new
// topics and of reassignments. If the id is not 0, the node belongs to the cluster even after an error.
func (c *Cluster) AddBroker() (id int, err error) { return c.c.AddBroker() }

// WaitInSync waits until the cluster has recovered: each running node serves, has all metadata, and has all its replicas
// in sync, and the brokers that are down are fenced. If ctx ends first, the error says what is missing.
func (c *Cluster) WaitInSync(ctx context.Context) error { return c.c.WaitInSync(ctx) }

// Done returns a channel that is closed when a node has ended, for any reason. After Restart, Done returns a new channel.
func (c *Cluster) Done(id int) <-chan struct{} { return c.c.Done(id) }

// Err returns nil while a node runs, and [ErrStopped] after Stop, Kill, PowerOff or Close. Any other error is the reason
// why the node has ended by itself, such as the failure of its last disk.
func (c *Cluster) Err(id int) error { return c.c.Err(id) }
