package inprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// ErrStopped is gregor.ErrStopped.
var ErrStopped = errors.New("the node was stopped")

// Options are gregor.Options.
type Options struct {
	Properties map[string]string
	ClusterID  string
	Log        Output
	Listen     func(network, address string) (net.Listener, error)
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
	Now        func() time.Time
	LookupEnv  func(string) (string, bool)
}

// Node is the implementation of gregor.Node, which documents the methods.
type Node struct {
	node      node.Running
	addr      string
	temporary string // the folder to delete at the end, or ""
	mute      func()
	stop      context.CancelFunc

	done         chan struct{} // closed when the fields below are set
	err, stopErr error
}

// Start starts a node. After an error nothing of it is left, except formatted folders that the properties name.
func Start(ctx context.Context, o Options) (_ *Node, err error) {
	if err := errors.Join(RefuseUnknown(o.Properties), ctx.Err()); err != nil {
		return nil, err
	}
	n := &Node{done: make(chan struct{})}
	inner := o.nodeOptions()
	inner.Log, n.mute = o.Log.Open()
	Count(1)
	defer func() {
		if err != nil {
			err = errors.Join(err, n.release())
		}
	}()
	props, err := n.withDefaults(o.Properties)
	if err != nil {
		return nil, err
	}
	if inner.Config, err = o.load(props); err != nil {
		return nil, err
	}
	inner.Warnings = append(inner.Config.MissingValues(), config.Warnings(props)...)
	if err := errors.Join(formatOwn(inner.Config, o.ClusterID), Share(&inner)); err != nil {
		return nil, err
	}
	if n.node, err = node.Start(ctx, inner); err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("the node is not ready (a Logger shows why): %w", context.Cause(ctx))
		}
		return nil, err
	}
	n.addr = slices.Concat(inner.Config.Advertised, inner.Config.ControllerAdvertised)[0].DialAddress()
	ctx, n.stop = context.WithCancel(context.Background())
	go n.supervise(ctx)
	return n, nil
}

func (o Options) load(props map[string]string) (*config.Node, error) {
	if o.LookupEnv == nil {
		return config.Load(props)
	}
	return config.LoadIn(props, o.LookupEnv)
}

// formatOwn formats the empty directories of a node that Start starts.
func formatOwn(n *config.Node, clusterID string) error {
	a := format.AtStart{Config: n, ClusterID: clusterID, Setting: "ClusterID"}
	if all := n.ControllerAddresses(); n.Controller && (len(n.Voters) == 1 ||
		len(all) == 1 && (all[0] == n.ControllerAdvertised[0].DialAddress() || all[0] == n.ControllerListeners[0].DialAddress())) {
		a.Alone, a.Founder, a.DefaultID = true, true, format.NewID().String()
	}
	return a.Run()
}

func (o Options) nodeOptions() node.Options {
	inner := node.Options{Now: o.Now, Version: Version()}
	if o.Dial != nil {
		inner.Dial = func(ctx context.Context, address string) (net.Conn, error) { return o.Dial(ctx, "tcp", address) }
	}
	if o.Listen != nil {
		inner.Reserve = func(address string, _ bool) (conn.Port, error) {
			l, err := o.Listen("tcp", address)
			if err != nil {
				return nil, err
			}
			_, text, _ := net.SplitHostPort(l.Addr().String()) // Atoi fails after an error
			port, err := strconv.Atoi(text)
			if err != nil {
				return nil, errors.Join(fmt.Errorf("the listener of Options.Listen has the address %q: it must be host:port", l.Addr()), l.Close())
			}
			return openPort{l, port}, nil
		}
	}
	return inner
}

// openPort is a port that listens from the start. Early clients wait until the node accepts them.
type openPort struct {
	l    net.Listener
	port int
}

func (p openPort) Listen(int) (net.Listener, error) { return p.l, nil }
func (openPort) OtherServer() string                { return "" }
func (p openPort) Close() error                     { return p.l.Close() }

func (p openPort) Addr() *net.TCPAddr {
	if tcp, ok := p.l.Addr().(*net.TCPAddr); ok {
		return tcp
	}
	return &net.TCPAddr{Port: p.port}
}

// withDefaults completes properties without process.roles to a cluster of one node.
func (n *Node) withDefaults(given map[string]string) (_ map[string]string, err error) {
	if given[prop.ProcessRoles.Name()] != "" {
		return given, nil
	}
	for _, key := range []string{prop.ControllerListenerNames.Name(), prop.ControllerQuorumVoters.Name(), prop.ControllerQuorumBootstrapServers.Name()} {
		if _, set := given[key]; set {
			return nil, fmt.Errorf("%s is set, but process.roles is not: set both, or neither for a cluster of one node", key)
		}
	}
	const anyPort = "127.0.0.1:0"
	p := InternalTopics(1)
	p[prop.NodeID.Name()] = cmp.Or(given[prop.BrokerID.Name()], "1")
	p[prop.GroupInitialRebalanceDelayMs.Name()] = "0"
	maps.Copy(p, given)
	p[prop.ProcessRoles.Name()], p[prop.ControllerListenerNames.Name()] = "broker,controller", "CONTROLLER"
	p[prop.ControllerQuorumBootstrapServers.Name()] = anyPort
	p[prop.Listeners.Name()] = cmp.Or(p[prop.Listeners.Name()], "PLAINTEXT://"+anyPort) + ",CONTROLLER://" + anyPort
	protocols := prop.ListenerSecurityProtocolMap.Name()
	p[protocols] = MergeProtocols("CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL", p[protocols])
	if p[prop.LogDirs.Name()] == "" && p[prop.LogDir.Name()] == "" {
		n.temporary, err = os.MkdirTemp("", "gregor-")
		p[prop.LogDirs.Name()] = n.temporary
	}
	return p, err
}

// supervise stops the node when it fails or ctx ends.
func (n *Node) supervise(ctx context.Context) {
	defer close(n.done)
	select {
	case <-n.node.Failed():
		n.err = n.node.Err()
	case <-ctx.Done():
		n.err = ErrStopped
	}
	n.stopErr = errors.Join(n.node.Stop(), n.release())
}

func (n *Node) release() error {
	n.mute()
	Count(-1)
	if n.temporary == "" {
		return nil
	}
	return os.RemoveAll(n.temporary)
}

// Addr returns the first advertised listener.
func (n *Node) Addr() string { return n.addr }

// RegistryURL returns the address of the schema registry, or "".
func (n *Node) RegistryURL() string { return n.node.RegistryURL() }

// HTTPAddr returns the address of the HTTP port, or "".
func (n *Node) HTTPAddr() string { return n.node.HTTPAddr() }

// Done returns a channel that is closed when the node has ended.
func (n *Node) Done() <-chan struct{} { return n.done }

// Reload does what SIGHUP does, unless the node has ended.
func (n *Node) Reload() {
	if n.Err() == nil {
		n.node.Reload()
	}
}

// Err returns why the node has ended, or nil.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.err
	default:
		return nil
	}
}

// Close stops the node.
func (n *Node) Close() error {
	n.stop()
	<-n.done
	return n.stopErr
}
