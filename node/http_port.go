package node

import (
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/monitor"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
)

// newHTTPServer returns the function that opens the HTTP port, if there is one. The port opens before the client ports and closes
// last, so that /readyz also answers during a long start or shutdown.
func (n *Node) newHTTPServer() (open func() error) {
	if n.ports.http == nil {
		return func() error { return nil }
	}
	n.httpAddr = n.ports.http.Addr().String()
	var server *monitor.Server
	served := make(chan struct{})
	n.onEnd(func(how ending) error {
		if server != nil {
			ctx, cancel := n.drainContext(how)
			defer cancel()
			server.Close(ctx)
			<-served // if Serve had not begun yet, it closes the port itself
		}
		return nil
	})
	return func() error {
		port := n.ports.http
		n.ports.http = nil
		l, err := port.Listen(0)
		if err != nil {
			return listenError(n.httpAddr, prop.GregorHTTPListener.Name(), err)
		}
		server = monitor.New(monitor.Options{Ready: n.Ready, InSync: n.inSyncForAnybody, Sources: n.sources(),
			MetadataEnd: func() int64 { return int64(n.controller.QuorumMetrics().LogEnd.Offset) },
			TLS:         n.certificates.httpPort, TokenRule: n.tokenRule(),
			Profiles: n.cfg.Values.Bool(prop.GregorHTTPPprofEnable), Logger: n.log})
		n.log.Info("HTTP port", zap.Stringer("bound", l.Addr()))
		for _, warning := range n.cfg.HTTPWarnings() {
			n.log.Warn(warning)
		}
		go func() {
			defer close(served)
			if err := server.Serve(l); err != nil {
				n.log.Error("The HTTP port failed; the node continues without it", zap.Error(err))
			}
		}()
		return nil
	}
}

func (n *Node) tokenRule() monitor.TokenRule {
	isNeeded := func() bool { return n.cfg.MetricsNeedToken(n.presentConfig()) }
	return monitor.TokenRule{IsNeeded: isNeeded, Token: n.cfg.MetricsToken}
}

// presentConfig returns server.properties with the broker's dynamic keys.
func (n *Node) presentConfig() *configs.Values {
	if n.broker == nil {
		return n.cfg.Values
	}
	return n.broker.Config().Now()
}

// HTTPAddr returns the address of /metrics and /readyz, or "" without gregor.http.listener.
func (n *Node) HTTPAddr() string { return n.httpAddr }

// servers returns the servers of the node's roles.
func (n *Node) servers() (list []*conn.Server) {
	if n.controllers != nil {
		list = append(list, n.controllers.server)
	}
	if n.listeners != nil {
		list = append(list, n.listeners.server)
	}
	return list
}

// failedHandshakes returns the number of TLS handshakes that have failed on all listeners.
func (n *Node) failedHandshakes() (failed int64) {
	for _, s := range n.servers() {
		failed += s.Refusals().Total(refusal.TLSFailed) + s.Refusals().Total(refusal.TLSAbsent)
	}
	return failed
}

// beanSources returns the sources that /metrics and the port of the JMX exporter share.
func (n *Node) beanSources() []monitor.Source {
	ignoresVoters := func() bool { return len(n.cfg.Voters) > 0 && n.controller.KRaftVersion() > 0 }
	list := []monitor.Source{monitor.ClientLogins(n.loginCounts.each), monitor.Quorum(n.controller.QuorumMetrics),
		monitor.Metadata(n.controller.Metrics, ignoresVoters, n.cfg.Controller), monitor.Requests(n.servers()...),
		monitor.Connections(n.servers()...), monitor.Idle(n.servers()...), monitor.DiskIO}
	if b := n.broker; b != nil {
		of := b.MetricSources()
		list = append(list, monitor.Groups(of.Groups.Stats), monitor.Throughput(of.Replicas.Throughput),
			monitor.Compaction(of.Replicas), monitor.ShareAcknowledgements(of.ShareGroups.Acknowledged),
			monitor.ClientState(b.ClientState, n.listeners.server, of.FetchSessions, of.ShareGroups))
		if of.Tier != nil {
			list = append(list, monitor.RemoteStorage(of.Tier.Stats))
		}
	}
	return list
}

// sources returns the sources of /metrics for the roles of this node.
func (n *Node) sources() []monitor.Source {
	list := append(n.beanSources(), monitor.Build(n.o.Version),
		monitor.Certificates(n.certificates.states, n.failedHandshakes))
	if n.cfg.Controller {
		list = append(list, monitor.Balancer(n.controller.BalancerMetrics), monitor.Racks(n.controller.RackLosses))
	}
	if n.audit != nil {
		list = append(list, monitor.Audit(n.audit.Missing, n.audit.Unsent, n.audit.RotatedBytes))
	}
	if n.authorizer != nil {
		list = append(list, monitor.Authorizer(n.authorizer.Allowed.Load, n.authorizer.Denied.Load))
	}
	list = append(list, monitor.Calls(n.callCounts...), monitor.Refusals(n.servers()...))
	if b := n.broker; b != nil {
		of := b.MetricSources()
		list = append(list, monitor.ClientMetrics(of.Telemetry.Each), monitor.LostClientMetrics(of.ClientMetrics),
			monitor.Transactions(of.Transactions.WaitingMarkers), monitor.Background(of.Replicas.Background), monitor.HeldRecords(of.Replicas.Held.List),
			monitor.LogDirs(of.Replicas.Disks().OnlineDirs), monitor.KernelTLS(n.listeners.server.Counters().KernelTLS.Load), monitor.Registry(b.Schemas().Stats))
		exists := func(topic string) bool { return of.Replicas.Image().Topics.ByName(topic) != nil }
		totals := func() usage.Totals { return n.listeners.server.UsageTotals(exists) }
		list = append(list, monitor.Usage(n.cfg.Values.String(prop.BrokerRack), totals), monitor.PausedShareGroups(b.Image))
		maxGroups := int(n.cfg.Values.Int(prop.GregorMetricsGroupsMax))
		partitions := func() int { return b.Image().Topics.PartitionCount() }
		list = append(list, monitor.LimitPartitions(int(n.cfg.Values.Int(prop.GregorMetricsPartitionsMax)), partitions,
			monitor.Replicas(of.Replicas), monitor.Topics(n.cfg.ID, b.Image), monitor.Lag(maxGroups, of.Groups.EachGroup, b.LogStarts, b.LogEnds, b.RecordAges),
			monitor.ShareLag(maxGroups, of.ShareStates.Each, b.TopicName, b.ShareBacklogs, b.RecordAges), monitor.ShareGroups(of.ShareGroups.Each, b.TopicName),
			monitor.DeadLetters(of.ShareStates.Each, b.Image, b.LogStarts, b.LogEnds))...)
	}
	return list
}
