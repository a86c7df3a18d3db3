package node

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker"
	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/controller"
	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/remoteconfig"
)

// assemble creates the parts of the node, and opens the controller listeners and the HTTP port. Warnings are logged
// only when the ports and directories are available. So if the node cannot start, it prints only the error.
func (n *Node) assemble() error {
	certs, stores, err := loadCertificates(n.cfg, n.o.FS, n.log)
	if err != nil {
		return explainRelativePath(err)
	}
	n.certificates = certs
	if err := refuseUnenforced(n.cfg, n.o.FS); err != nil {
		return err
	}
	if n.ports, err = reservePorts(n.cfg, n.o.Reserve); err != nil {
		return err
	}
	n.onAnyEnd(n.ports.release)
	if err := n.reserveRegistry(); err != nil {
		return err
	}
	serveHTTP := n.newHTTPServer()
	if err := n.openFolders(); err != nil {
		return err
	}
	for _, w := range slices.Concat(n.o.Warnings, certs.warnings(), n.cfg.RegistryWarnings(), founderWarnings(n.cfg)) {
		n.log.Warn(w)
	}
	if err := n.cfg.OpenListeners(); err != nil {
		n.log.Warn(err.Error())
	}
	n.ports.logAddresses(n.cfg, n.log)
	users := &scramUsers{TokenSecret: string(n.cfg.Values.Secret(prop.DelegationTokenSecretKey)), Now: n.clock.Now}
	if err := n.assembleSecurity(stores, users); err != nil {
		return err
	}
	certs.changed = n.reviews.start
	certs.readLogins = func() { n.logins.readRevisions(n.o.ReadProperties) }
	if err := n.refuseSecondRecovery(); err != nil {
		return err
	}
	if err := n.openAuditLog(); err != nil {
		return err
	}
	if err := n.assembleRoles(users); err != nil {
		return err
	}
	n.reviews.setServers(n.servers())
	n.logUnenforced(n.cfg.Values)
	if n.controllers != nil {
		handler := n.controller.Handler()
		if n.broker == nil {
			n.greetings = newGreetings(handler)
			handler = n.greetings
		}
		calls := api.NewControllerCalls(n.authorizer)
		(&reporter{n: n, ofController: true}).serveCalls(calls)
		n.callCounts = append(n.callCounts, calls.EachCount)
		if err := n.controllers.open(n.cfg, n.security, n.ports.controller, controllerCalls{calls, handler}); err != nil {
			return err
		}
		n.background(n.watchRivals)
	}
	n.background(n.greeter.run)
	n.background(func(ctx context.Context) { logFallbacks(ctx, n.log) })
	n.background(certs.watch) // a broker with a wrong certificate cannot join until it gets a new one
	n.background(func(ctx context.Context) { n.folders.disk.watch(ctx, n.fail) })
	if n.o.ServeJMXExporter {
		n.serveExporters()
	}
	return serveHTTP()
}

// CheckStore returns an error if a node could not start with the settings of its remote storage. It sends no request.
func CheckStore(cfg *config.Node) error {
	if !cfg.Broker || !cfg.Values.HasRemoteStore() {
		return nil
	}
	s, err := remote.Open(remoteconfig.Options(cfg.Values))
	if err == nil {
		s.Close()
	}
	return err
}

func (n *Node) openAuditLog() (err error) {
	v := n.cfg.Values
	path := v.String(prop.GregorAuditLogFile)
	if path == "" {
		return nil
	}
	n.audit, err = audit.Open(audit.Options{Node: n.cfg.ID, Path: path, MaxBytes: v.Long(prop.GregorAuditLogMaxBytes),
		Refuse: v.String(prop.GregorAuditLogFailure) == "refuse", Topic: v.String(prop.GregorAuditLogTopic),
		Brokers: func() []string { return brokerAddresses(n.controller.Image(), n.cfg.InterBroker) },
		Dial:    n.dialBroker, Now: n.clock.Now, Logger: n.log})
	if err == nil {
		n.onEnd(func(ending) error { return n.audit.Close() })
	}
	return err
}

func brokerAddresses(img *image.Image, listener string) (out []string) {
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		if address := advertisedBy(b, listener); address != "" && !b.Fenced {
			out = append(out, address)
		}
		return true
	})
	return out
}

// dialTimeout limits the time until a connection to another node is ready, unless a property sets it.
const dialTimeout = 10 * time.Second

// dialer returns a dialer for a listener of other nodes.
func (n *Node) dialer(listener string, timeout time.Duration) *conn.Dialer {
	return &conn.Dialer{Security: n.security[listener], Timeout: timeout, Connect: n.o.Dial}
}

// assembleRoles creates the broker and the controller. The broker is created first, because the controller publishes to
// it. It looks up the controller only when it opens a connection or answers a request.
func (n *Node) assembleRoles(users *scramUsers) error {
	v := n.cfg.Values
	incarnation := n.folders.incarnation
	access, err := newAuthorizer(v)
	if err != nil {
		return err
	}
	n.denials = &denialLog{audit: n.audit, log: n.log}
	if access != nil {
		n.authorizer = &api.Authorizer{Rules: access.rules.Load, Auditor: n.denials}
	}
	n.greeter = greeter{n: n, changed: make(chan struct{}, 1)}
	n.links = forward.NewLinks(forward.Options{Dial: n.dialController, RequestTimeout: ms(v.Int(prop.RequestTimeoutMs)), Logger: n.log.Named(brokerLogger),
		QuorumFailure: func() failure.Series { return n.controller.QuorumFailure() }})
	var publish image.Publisher
	if n.cfg.Broker {
		if err := n.assembleBroker(incarnation); err != nil {
			return err
		}
		publish, n.liveConfig = n.broker.Publish, n.broker.Config()
	} else {
		publish = n.securityPublisher()
	}
	n.liveConfig.Subscribe(n.warnOfMinInSync, prop.MinInsyncReplicas)
	if n.cfg.Controller {
		n.controllers = newControllerServer(n.serverOptions(connectionLimits(v, n.cfg.ControllerListeners, n.cfg.InterBroker, hostAddresses{}), controllerLogger))
		n.onEnd(func(how ending) error { return n.closeServer(n.controllers.server, how) })
	}
	o := controller.Options{
		Raft: n.quorumOptions(), Config: v, DiskIgnoresCase: n.folders.ignoresCase(),
		Publishers: []image.Publisher{users.Publish, n.reviews.publish, n.greeter.publish}, LeaderChanged: n.controllerChanged,
		Local:         n.watchRestrictions(n.certificates.publishAfter(publish)),
		BootstrapPath: filepath.Join(n.cfg.MetadataDir, format.BootstrapFile),
		Incarnation:   incarnation, Endpoints: endpoints(n.cfg.ControllerAdvertised),
		NodeUser: login.PlainNodeUser(v),
		Loggers:  n.o.Log.levels, Active: n.links.Reports, Probe: n.o.Dial, AskBroker: n.askBroker, Denied: n.denials.deniedByController,
	}
	if n.broker != nil {
		o.Publishers = append(o.Publishers, n.lastUses.publish)
	}
	if n.audit != nil {
		o.Auditor = n.audit
	}
	if access != nil {
		o.Authorizer, o.Decided, o.Publishers = access.rules.Load, n.authorizer.Count, append(o.Publishers, access.publish)
	}
	if n.controller, err = controller.New(o); err != nil {
		return err
	}
	n.onEnd(n.closeQuorum)
	n.onAnyEnd(n.links.Close)
	if n.broker != nil { // the broker's services and clients need the controller until they have ended
		n.onAnyEnd(n.broker.StopServices)
		n.onEnd(n.lastUses.close)
		n.onEnd(n.closeBrokerListeners)
	}
	return nil
}

func (n *Node) assembleBroker(incarnation ids.UUID) (err error) {
	var auditor api.RequestAuditor
	if n.audit != nil {
		auditor = n.audit
	}
	calls := api.NewBrokerCalls(n.authorizer)
	n.broker, err = broker.New(broker.Options{
		ID: n.cfg.ID, ClusterID: n.folders.meta.ClusterID, Incarnation: incarnation, Endpoints: endpoints(n.cfg.Advertised),
		Config: n.cfg.Values, ExpandPasswords: n.expandPasswords, CheckConfig: n.checkSecurity,
		SessionBytes: n.cfg.SessionBytes, Fetchers: n.cfg.Fetchers, Calls: calls,
		Tables: n.tables, TableLimits: n.cfg.TableLimits,
		FS: n.o.FS, Logs: n.folders.logs, Now: n.clock.Now, ExpiryTime: n.clock.ExpiryTime, Store: n.o.Store,
		Links: n.links, InterBroker: n.cfg.InterBroker, Security: n.security[n.cfg.InterBroker], Connect: n.o.Dial,
		ConnectSelf:  n.connectTrusted,
		KRaftVersion: func() int16 { return n.controller.KRaftVersion() },
		OtherHistory: func() error { return n.controller.OtherHistory() },
		Requests:     n.weightedRequests,
		Authorizer:   n.authorizer, Auditor: auditor, Logger: n.log.Named(brokerLogger), Loggers: n.o.Log.levels,
	})
	if err != nil {
		return err
	}
	n.onEnd(func(how ending) error { return n.broker.Close(how.clean()) })
	n.broker.Config().Subscribe(n.reloadSecurity) // before the listeners, because a new one needs its logins
	n.broker.Config().Subscribe(n.warnOfReporters, prop.MetricReporters)
	n.listeners = newBrokerListeners(n)
	n.lastUses = &lastUses{n: n, file: lastUsesFile{fs: n.o.FS, logs: n.folders.logs, log: n.log.Named(brokerLogger)}}
	api.Serve(calls, extensions.GetLastUses, n.lastUses.serve)
	(&reporter{n: n}).serveCalls(calls)
	(&services{n.cfg, n.broker, n.listeners, n.registryStreams, n.authorizer, n.killed}).serveCalls(calls)
	n.callCounts = append(n.callCounts, calls.EachCount)
	return nil
}

// warnOfReporters is for the only key with foreign classes that can change while the node runs.
func (n *Node) warnOfReporters(v *configs.Values) {
	key := prop.MetricReporters
	if w := config.ClassWarning(key.Name(), configs.Format(v.List(key))); w != "" {
		n.log.Warn(w)
	}
}

// securityPublisher returns a publisher for a node that is only a controller. It applies the certificates and the
// SASL settings in the dynamic configuration of this node.
func (n *Node) securityPublisher() image.Publisher {
	current := liveconfig.New(liveconfig.Options{Node: n.cfg.ID, Static: n.cfg.Values, ExpandPasswords: n.expandPasswords})
	n.liveConfig = current
	current.Subscribe(n.reloadSecurity)
	return func(_ *image.Delta, img *image.Image) {
		current.Update(img)
		current.Notify()
	}
}

// controllerChanged is called when the active controller changes. If there is no active controller,
// l.Leader is NoNode.
func (n *Node) controllerChanged(l ids.LeaderAndEpoch) {
	n.links.SetLeader(l)
	n.leadsQuorum.Store(l.Leader == n.cfg.ID)
	if n.broker != nil && l.Leader != ids.NoNode {
		n.broker.ControllerChanged()
	}
}

// endpoints returns the listeners for the registration. An empty host becomes localhost.
func endpoints(list []configs.Endpoint) []image.Endpoint {
	var out []image.Endpoint
	for _, e := range list {
		out = append(out, image.Endpoint{Name: e.Name, Host: e.HostOrLocalhost(), Port: uint16(e.Port), SecurityProtocol: configs.SecurityProtocols[e.Protocol]})
	}
	return out
}

// weightedRequests counts each 64 KiB as another request, because a few large requests can keep a core busy too.
func (n *Node) weightedRequests() int64 {
	c := n.listeners.server.Counters()
	return c.Requests.Load() + (c.BytesIn.Load()+c.BytesOut.Load())>>16
}
