// Package controller combines the parts of a node that belong to the metadata quorum: the replica of
// the metadata log (raftio), the loop that applies the log and decides changes (active), and the
// requests of the controller listeners (api). Each node has one Controller. On a node without
// the controller role, the Controller only follows the log and never becomes the leader.
//
//	c, err := controller.New(options)   // opens and recovers the log
//	c.Start()                           // joins the quorum and starts to call the publishers
//	conn.Server.Serve(listener, name, c.Handler(), limits)
//	c.Close()
//
// Every controller registers with the active controller, and is also registered after an election (registrar).
package controller

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/api"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/balancer"
	"github.com/gregorbroker/gregor/controller/clustertime"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/liveness"
	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Options configure a Controller.
type Options struct {
	// Raft configures the metadata log. The function New sets the field Raft.Listener. The fields NodeID,
	// ClusterID, CanBeVoter (the controller role), Clock, ClusterTime, Seed, Logger and Failed apply to the whole
	// controller.
	Raft raftio.Options
	// Config is the static configuration of this node.
	Config *configs.Values
	// BootstrapPath is the path of bootstrap.checkpoint. Since Kafka 4.4 the metadata log has these records
	// instead, in its snapshot at offset 0. Without any records a new cluster starts at
	// image.DefaultMetadataVersion.
	BootstrapPath string
	// DiskIgnoresCase is decide.Node.DiskIgnoresCase.
	DiskIgnoresCase bool
	// Incarnation is a random id of this process. The registrations of its controller and its broker
	// contain this id.
	Incarnation ids.UUID
	// Endpoints are the advertised controller listeners.
	Endpoints []image.Endpoint
	// Publishers are called in order, from one goroutine, for every committed change of the
	// metadata. They must not wait for a request to the controller, or for a disk.
	Publishers []image.Publisher
	// Local applies every change to the rest of this process, after the Publishers. The controller goes on
	// while Local blocks. It may be nil.
	Local image.Publisher
	// LeaderChanged is called when the leader of the quorum changes. It must not block, and
	// may be nil.
	LeaderChanged func(ids.LeaderAndEpoch)
	// NodeUser is api.Parts.NodeUser.
	NodeUser string
	// Authorizer returns the current access rules. It is nil if no authorizer is configured.
	Authorizer func() *authz.Rules
	// Decided is called with the result of each decision of the authorizer; it may be nil.
	Decided func(allowed bool)
	// Denied is called for each operation that the authorizer refuses; it may be nil.
	Denied api.DeniedFunc
	// Auditor records changes and refusals; it may be nil.
	Auditor api.Auditor
	// Loggers are the log levels of this process.
	Loggers *loglevels.Levels
	// Active sends requests to the active controller. This node's controller registers through Active. If
	// Active is nil, this node's controller does not register.
	Active ActiveClient
	// Probe connects to the ports of brokers, to find out whether their processes have ended; nil = TCP.
	Probe conn.ConnectFunc
	// AskBroker reads the sizes of logs for the automatic balancer. If it is nil, this controller does not balance.
	AskBroker balancer.AskBroker
}

// Controller is safe for concurrent use.
type Controller struct {
	o        Options
	node     *raftio.Node
	active   *active.Controller
	api      *api.Server
	reg      *registrar // nil without the controller role
	liveness *liveness.Monitor
	balancer *balancer.Balancer
}

// New opens and recovers the metadata log. It starts no goroutine.
func New(o Options) (*Controller, error) {
	if o.Raft.Logger == nil {
		o.Raft.Logger = zap.NewNop()
	}
	if o.Raft.Clock == nil {
		o.Raft.Clock = time.Now
	}
	if o.Raft.ClusterTime == nil {
		o.Raft.ClusterTime = clustertime.New(clustertime.Options{Node: o.Raft.NodeID, System: o.Raft.Clock})
	}
	if o.Raft.Seed == 0 { // a random seed; otherwise two processes could generate the same topic ids
		o.Raft.Seed = rand.Uint64()
	}
	c := &Controller{o: o}
	if o.Raft.CanBeVoter && o.Active != nil {
		c.reg = newRegistrar(&o)
		o.Publishers = append(o.Publishers[:len(o.Publishers):len(o.Publishers)], c.reg.publish)
	}
	c.balancer = balancer.New(balancer.Options{Self: o.Raft.NodeID, Config: o.Config, Ask: o.AskBroker, Logger: o.Raft.Logger})
	o.Publishers = append(slices.Clip(o.Publishers), c.balancer.Publish)
	c.liveness = liveness.New(liveness.Options{Self: o.Raft.NodeID, Image: c.Image, VoterAddresses: c.voterAddresses, Dial: o.Probe,
		ProcessEnded: func(id ids.NodeID, epoch int64) { c.active.BrokerProcessEnded(id, epoch) },
		Refuses:      func(id ids.NodeID, epoch int64) { c.active.BrokerRefuses(id, epoch) }})
	var heartbeats api.HeartbeatMonitor
	if o.Config.Bool(prop.GregorFastFencingEnable) {
		heartbeats = c.liveness
	}
	members := &clockMembers{clock: o.Raft.ClusterTime, voters: c.voters}
	o.Publishers = append(o.Publishers, members.publish)
	becameActive := func(img *image.Image) {
		members.update(img)
		if heartbeats != nil {
			c.liveness.CheckBrokers(img)
		}
	}
	node := decide.Node{ID: o.Raft.NodeID, Incarnation: o.Incarnation, ClusterID: o.Raft.ClusterID, Config: o.Config,
		DiskIgnoresCase: o.DiskIgnoresCase}
	c.active = active.New(active.Options{
		Node: node, Controller: o.Raft.CanBeVoter, Bootstrap: c.bootstrap, Publishers: o.Publishers, Local: o.Local,
		SessionTimeout:     time.Duration(o.Config.Int(prop.BrokerSessionTimeoutMs)) * time.Millisecond,
		SessionIsSet:       o.Config.IsSet(prop.BrokerSessionTimeoutMs),
		MaxIdle:            o.Config.Timeouts().MetadataIdle,
		BalanceInterval:    balanceInterval(o.Config),
		ElectionInterval:   o.Config.Time(prop.UncleanLeaderElectionIntervalMs, time.Millisecond),
		TokenCheckInterval: tokenCheckInterval(o.Config),
		SnapshotBytes:      o.Config.Long(prop.MetadataLogMaxRecordBytesBetweenSnapshots),
		SnapshotInterval:   o.Config.Time(prop.MetadataLogMaxSnapshotIntervalMs, time.Millisecond),
		Clock:              o.Raft.Clock, Seed: o.Raft.Seed, Logger: o.Raft.Logger, Failed: o.Raft.Failed,
		ExpiryTime: o.Raft.ClusterTime.ExpiryTime, BecameActive: becameActive,
		FormerLeader: c.LastContact,
	})
	o.Raft.Listener = listener{c.active, c.balancer, o.LeaderChanged}
	o.Raft.Contradicts = contradicts
	var err error
	if c.node, err = raftio.New(o.Raft); err != nil {
		return nil, err
	}
	c.api, err = api.New(api.Parts{Node: node, Active: c.active, Quorum: quorum{c.node}, Heartbeats: heartbeats, UnstableVersions: o.Config.Bool(prop.UnstableAPIVersionsEnable),
		Authorizer: o.Authorizer, NodeUser: o.NodeUser, Decided: o.Decided, Denied: o.Denied, Auditor: o.Auditor, Loggers: o.Loggers})
	if err != nil {
		return nil, errors.Join(err, c.node.Close())
	}
	return c, nil
}

// tokenCheckInterval returns how often expired delegation tokens are deleted. It returns 0 if
// delegation tokens are disabled.
func tokenCheckInterval(v *configs.Values) time.Duration {
	if !v.IsSet(prop.DelegationTokenSecretKey) {
		return 0
	}
	return v.Time(prop.DelegationTokenExpiryCheckIntervalMs, time.Millisecond)
}

// balanceInterval returns how often leadership is moved back to preferred replicas, or 0 for never.
func balanceInterval(v *configs.Values) time.Duration {
	if !v.Bool(prop.AutoLeaderRebalanceEnable) {
		return 0
	}
	return v.Time(prop.LeaderImbalanceCheckIntervalSeconds, time.Second)
}

// listener informs the controller about a new leader, and then calls leaderChanged. The loop of the
// new active controller may not have processed the change yet. If a broker sends a request at this
// moment, the broker gets NOT_CONTROLLER and tries again.
type listener struct {
	*active.Controller
	balancer      *balancer.Balancer
	leaderChanged func(ids.LeaderAndEpoch)
}

func (l listener) LeaderChanged(le ids.LeaderAndEpoch) {
	l.Controller.LeaderChanged(le)
	l.balancer.Wake()
	if l.leaderChanged != nil {
		l.leaderChanged(le)
	}
}

// quorum is a Node with additional methods, which the packages active and api need.
type quorum struct{ *raftio.Node }

func (q quorum) State() ([]ids.NodeID, int16) {
	voters, version := q.Voters()
	out := make([]ids.NodeID, 0, voters.Len())
	for _, v := range voters.Voters() {
		out = append(out, v.Key.ID)
	}
	return out, version
}

func (q quorum) KRaftVersion() int16 {
	_, version := q.Voters()
	return version
}

// Start joins the quorum.
func (c *Controller) Start() error {
	c.active.Start(quorum{c.node})
	if c.reg != nil {
		c.reg.start()
	}
	if c.o.Raft.CanBeVoter && c.o.AskBroker != nil {
		c.balancer.Start(c.active)
	}
	return c.node.Start()
}

// Close leaves the quorum and answers the waiting requests.
func (c *Controller) Close() error { return c.close(c.node.Close) }

// Kill ends the controller as a crash does: it does not resign, and the log is recovered at the next start.
func (c *Controller) Kill() error { return c.close(c.node.Kill) }

func (c *Controller) close(closeLog func() error) error {
	if c.reg != nil {
		c.reg.stop()
	}
	c.balancer.Close()
	c.liveness.Close()
	err := closeLog()
	c.active.Close()
	return err
}

func (c *Controller) voters() []ids.NodeID {
	voters, _ := quorum{c.node}.State()
	return voters
}

// voterAddresses returns the address of a voter's controller listener, or nothing if the address is
// unknown.
func (c *Controller) voterAddresses(id ids.NodeID) []string {
	set, _ := c.node.Voters()
	v, _ := set.Get(id)
	for _, e := range v.Endpoints {
		if len(v.Endpoints) == 1 || e.Name == c.o.Raft.ListenerName {
			return []string{net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))}
		}
	}
	return nil
}

// OtherVoters returns the addresses that this node would use in an election.
func (c *Controller) OtherVoters() map[ids.NodeID]string {
	out := map[ids.NodeID]string{}
	for _, id := range c.voters() {
		if addresses := c.voterAddresses(id); id != c.o.Raft.NodeID && len(addresses) > 0 {
			out[id] = addresses[0]
		}
	}
	return out
}

// Duplicates returns the node ids that two processes use. The active controller knows those of all nodes, and each
// controller notices when another process replaces its own registration. So an id may appear twice.
func (c *Controller) Duplicates() []extensions.Duplicate {
	found := c.api.Duplicates()
	if c.reg != nil && c.reg.replaced.Load() {
		found = append(found, extensions.Duplicate{Node: c.o.Raft.NodeID})
	}
	return found
}

// Handler returns the handler for controller listeners.
func (c *Controller) Handler() conn.Handler { return c.api }

// Image returns the latest published image.
func (c *Controller) Image() *image.Image { return c.active.Image() }

// LeaderAddress returns the address at which this node reaches the leader, or "" if it is unknown.
func (c *Controller) LeaderAddress() string { return c.node.LeaderAddress() }

// IsVoter reports whether the voter set contains this node with its present disk.
func (c *Controller) IsVoter() bool { return c.node.IsVoter() }

// QuorumFailure returns why this node does not reach the leader of the quorum, or is refused by it.
func (c *Controller) QuorumFailure() failure.Series { return c.node.Failure() }

// OtherHistory returns an error while this node has no leader because the controllers have another history of the metadata.
func (c *Controller) OtherHistory() error { return c.node.OtherHistory() }

// Leader returns the leader of the quorum, as far as this node knows.
func (c *Controller) Leader() ids.LeaderAndEpoch { return c.active.Leader() }

// SetRivals lets DescribeQuorum report the leaders of other quorums of this cluster, one in each line.
func (c *Controller) SetRivals(lines []string) { c.node.SetRivals(lines) }

// Metrics returns the controller's metrics. Publishers must not call it.
func (c *Controller) Metrics() active.Metrics { return c.active.Metrics() }

// bootstrap returns the records with which a new cluster starts. They are in the snapshot at offset 0
// if the directory was formatted for Kafka 4.4 or later (KIP-1170), and otherwise in
// bootstrap.checkpoint.
func (c *Controller) bootstrap() (decide.Bootstrap, error) {
	for _, file := range []string{filepath.Join(c.o.Raft.Dir, raftio.SnapshotName(ids.OffsetAndEpoch{})), c.o.BootstrapPath} {
		if boot, err := c.readBootstrap(file); err != nil || len(boot.Records) > 0 {
			return boot, err
		}
	}
	mv := image.DefaultMetadataVersion
	return decide.NewBootstrap(mv, image.DefaultFeatureLevels(mv), nil, "the default bootstrap"), nil
}

// readBootstrap reads the records of a checkpoint file. There are none if the file does not exist.
func (c *Controller) readBootstrap(file string) (decide.Bootstrap, error) {
	source := "the binary bootstrap metadata file: " + file
	boot := decide.Bootstrap{Source: source}
	r, err := raftio.OpenSnapshot(c.o.Raft.FS, file)
	if errors.Is(err, fs.ErrNotExist) {
		return boot, nil
	}
	if err != nil {
		return boot, err
	}
	defer r.Close()
	for b, err := range r.Batches() {
		if err != nil {
			return boot, err
		}
		for _, raw := range b.Records {
			rec, version, err := records.Parse(raw)
			if err != nil {
				return boot, fmt.Errorf("%s: %w", source, err)
			}
			boot.Records = append(boot.Records, records.Versioned{Record: rec, Version: version})
		}
	}
	return boot, nil
}

// BalancerMetrics returns the metrics of the automatic balancer.
func (c *Controller) BalancerMetrics() balancer.Metrics { return c.balancer.Metrics() }

// RackLosses returns the partitions that the loss of each rack would stop. It does not use the controller's loop.
func (c *Controller) RackLosses() []rackloss.Loss {
	return decide.RackLosses(&decide.Env{Node: decide.Node{ID: c.o.Raft.NodeID, Config: c.o.Config}, Image: c.Image()})
}

// QuorumMetrics returns the metrics of this node's replica of the metadata log.
func (c *Controller) QuorumMetrics() raftio.Metrics { return c.node.Metrics() }

// LastContact returns the leader that has answered this node last, or -1, and the time since that answer.
func (c *Controller) LastContact() (ids.NodeID, time.Duration) { return c.node.LastContact() }

// KRaftVersion returns the finalized level of kraft.version, which is not part of the image.
func (c *Controller) KRaftVersion() int16 { return quorum{c.node}.KRaftVersion() }
