package node

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"github.com/gregorbroker/gregor/broker/registry/rest"
	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxRegistryConnections limits the connections of the schema registry. It gets at most an eighth of the node's descriptors.
const maxRegistryConnections = 4096

// reserveRegistry listens at once, because only that shows whether the port is free. Connections wait until serveRegistry.
func (n *Node) reserveRegistry() error {
	r := n.cfg.Registry
	if r.Address == "" {
		return nil
	}
	err := n.listenForRegistry(r.Address)
	if host, _, _ := net.SplitHostPort(r.Address); err != nil && r.AnyPort {
		err = n.listenForRegistry(net.JoinHostPort(host, "0"))
	}
	if err != nil {
		return listenError(r.Address, prop.GregorRegistryListener.Name(), err)
	}
	n.registryStreams = conn.NewMemoryListener()
	n.onAnyEnd(func() { _ = errors.Join(n.registryPort.Close(), n.registryStreams.Close()) }) // the server may have closed them
	return nil
}

func (n *Node) listenForRegistry(address string) error {
	reserved, err := n.o.Reserve(address, false)
	if err != nil {
		return err
	}
	n.cfg.SetRegistryPort(reserved.Addr().Port)
	n.certificates.values = n.cfg.Values
	n.registryPort, err = reserved.Listen(0)
	return err
}

// RegistryURL returns the address of the schema registry with its scheme, or "".
func (n *Node) RegistryURL() string {
	return strings.Replace(n.cfg.Registry.URL(), "//:", "//localhost:", 1)
}

// serveRegistry must be the last step of a start, so that the registry's requests can finish before the broker stops.
func (n *Node) serveRegistry() {
	if n.registryPort == nil {
		return
	}
	o := n.registryOptions()
	l := netutil.LimitListener(n.registryPort, min(maxRegistryConnections, max(n.o.MaxOpenFiles/8, 64)))
	if n.cfg.Registry.TLS {
		l = tls.NewListener(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return o.Security.ServerTLS(), nil }})
	}
	errorLog, _ := zap.NewStdLogAt(n.log, zap.DebugLevel) // the level is valid
	server := &http.Server{Handler: rest.New(o), ConnContext: identifyStream, ErrorLog: errorLog, MaxHeaderBytes: 32 << 10,
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, WriteTimeout: 2 * time.Minute, IdleTimeout: 30 * time.Second}
	server.ConnState = n.listeners.server.WatchHTTP(config.RegistryListener, o.Security)
	o.Store.Start()
	n.log.Info("Schema registry", zap.String("url", n.RegistryURL()), zap.String("users_of", n.cfg.Registry.Listener.Name))
	n.background(func(context.Context) {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			n.log.Error("The port of the schema registry failed; the node continues without it", zap.Error(err))
		}
	})
	n.background(func(context.Context) { _ = server.Serve(n.registryStreams) }) // it ends only when it is closed
	n.onEnd(func(how ending) error {
		if how.clean() {
			ctx, cancel := context.WithTimeout(n.killed, time.Second)
			defer cancel()
			_ = server.Shutdown(ctx) // clients repeat the requests that take longer
		}
		_ = server.Close()
		return nil
	})
}

// identifyStream gives the requests on a client's connection to the broker the principal of that connection.
func identifyStream(ctx context.Context, nc net.Conn) context.Context {
	s, ok := nc.(*registryStream)
	if !ok {
		return ctx
	}
	return rest.WithBrokerClient(ctx, rest.BrokerClient{Principal: s.Client().Principal(), ReadOnly: s.readOnly, Expired: s.Expired})
}

// registryStream is a connection that a client of the broker has switched to the registry.
type registryStream struct {
	*conn.SwitchedConn
	readOnly bool
}

func (n *Node) registryOptions() rest.Options {
	o := rest.Options{Store: n.broker.Schemas(), ClusterID: n.folders.meta.ClusterID, Version: n.o.Version, Listener: config.RegistryListener,
		Security: new(*n.security[n.cfg.Registry.Listener.Name]), Rules: func() *authz.Rules { return nil }, Now: n.clock.Now, Logger: n.log}
	if own := n.certificates.registry; own != nil {
		o.Security.ServerTLS, o.Security.Identify = own.Server, own.Identify
		o.Security.CheckRevoked = own.CheckRevoked
	}
	if n.authorizer != nil {
		o.Rules = n.authorizer.Rules
	}
	o.Denied = n.denials.logUnaudited
	if n.audit != nil {
		o.Auditor = registryAuditor{n.audit}
	}
	return o
}

// registryAuditor implements rest.Auditor.
type registryAuditor struct{ log *audit.Log }

func (a registryAuditor) add(c *authz.Client, request string, e audit.Entry) error {
	e.Principal, e.Host, e.Request = c.Principal.String(), c.Host.String(), "SchemaRegistry "+request
	return a.log.Add(c.Host, e)
}

func (a registryAuditor) Change(c *authz.Client, request string, before, after any, granted []authz.Grant) error {
	return a.add(c, request, audit.Entry{Event: audit.Changed, Changes: []audit.Change{{Record: ids.SchemasTopic, Old: before, New: after}}, Allowed: audit.Permissions(granted)})
}

func (a registryAuditor) Failed(c *authz.Client, request string, err error) {
	_ = a.add(c, request, audit.Entry{Event: audit.Failed, Error: err.Error()}) // the log counts its errors
}

func (a registryAuditor) Denied(c *authz.Client, request string, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL) {
	e := audit.Entry{Event: audit.Denied}
	e.Refuse(op, t, name, by)
	_ = a.add(c, request, e) // the log counts its errors
}
