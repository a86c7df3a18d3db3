package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/broker/replica/maintenance"
	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/broker/tasks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
)

// Options configure a Manager. Node, FS, Logs, Clock and Broker are required.
type Options struct {
	Node  ids.NodeID
	FS    vfs.FS // the file system that contains the logs
	Logs  *logdir.Set
	Clock func() int64 // ms since 1970
	// Monotonic returns the time for measuring intervals, such as the lag of a follower, in ms. Unlike
	// Clock, it does not jump when somebody sets the system time. nil = Clock.
	Monotonic func() int64
	Broker    *configs.Values // defaults for topics
	// Controller receives ISR changes and log directories. If Controller is nil, nothing is reported.
	Controller Controller
	// BrokerEpoch returns the epoch of this process's registration, -1 before this process is registered.
	// BrokerEpoch is required if Controller is set.
	BrokerEpoch func() int64
	// DialBroker connects to another broker. If DialBroker is nil, this broker copies no partitions.
	DialBroker func(context.Context, ids.NodeID) (Peer, error)
	// NewFetchers creates what copies the partitions from their leaders. nil = this broker copies none.
	NewFetchers func(Host) Fetchers
	// Requests returns the number of client requests so far. The log cleaner pauses between its steps only
	// while this number grows quickly. If Requests is nil, the log cleaner always pauses.
	Requests func() int64
	Tasks    tasks.Scheduler // nil = goroutines
	Logger   *zap.Logger     // nil = silent
}

// Manager holds the partitions of this broker. Apply must be called from one goroutine; all
// other methods are safe for concurrent use.
type Manager struct {
	Deleted     DeletedTopics
	Impairments *Impairments
	Delays      *Delays
	Held        *HeldRecords

	opts       Options
	log        *zap.Logger
	defaults   atomic.Pointer[topicDefaults]
	broker     brokerConfig
	image      atomic.Pointer[image.Image]
	reporter   *reporter
	mover      *mover
	repairer   *repairer
	fetchers   Fetchers
	disks      *disks.Set
	steps      *disks.StepRunner
	cleaner    atomic.Pointer[maintenance.Cleaner] // nil until it has started
	maxLag     atomic.Int64                        // replica.lag.time.max.ms
	fetches    fetchTimes
	heartbeats heartbeats
	transfers  transfers
	quotas     replicationQuotas
	counts     ReplicationCounts
	work       backgroundWork
	incidents  incidents
	refused    refusedBatches
	workers    *workers.Group
	reserved   reservedNames
	caughtUp   chan struct{} // closed by MarkStrays, when the metadata has caught up

	remote Remote // nil without remote storage

	// The maps `leadership` and `watermarks` contain the registered callbacks by topic name. They are
	// written only before the first Apply.
	leadership map[string]func(partition int32, leader bool, epoch ids.LeaderEpoch)
	watermarks map[string]func(partition int32, hw ids.Offset)
	// registered is true when Apply has received an image with the registration of this process. Earlier
	// images may be old, because a node begins with its latest snapshot.
	registered atomic.Bool
	// straysSought is set before MarkStrays reads the image.
	straysSought atomic.Bool
	removed      removedReplicas
	// tieredLogged has the names of the tiered topics that were logged. Only Apply uses it.
	tieredLogged map[string]bool

	mu     bubble.RWMutex // guards the maps and every topic.parts
	byName map[string]*topic
	byID   map[ids.TopicID]*topic
	// sources has the settings that ApplyMirrorSources has got last. They may be newer than the image. Guarded by mu.
	sources *image.Configs

	throughput        map[ids.TopicID]*topicCounters // guarded by mu
	deletedThroughput Throughput                     // sums of the deleted topics; guarded by mu
}

// brokerConfig is the current configuration of the broker.
type brokerConfig struct {
	atomic.Pointer[configs.Values]
	changed atomic.Pointer[chan struct{}] // closed when the values are replaced
}

// topic is a topic with at least one partition on this broker.
type topic struct {
	m               *Manager
	name            string
	id              ids.TopicID
	firstEpoch      ids.LeaderEpoch // image.Topic.FirstEpoch
	parts           []*Partition    // by partition index; nil if this broker has no replica of the partition
	counters        *topicCounters
	config          atomic.Pointer[TopicConfig]
	source          mirrorSource
	unsafe          unsafeWrites
	onLeadership    func(partition int32, leader bool, epoch ids.LeaderEpoch)
	onHighWatermark func(partition int32, hw ids.Offset)
}

// New returns a Manager without partitions. Apply adds them.
func New(o Options) *Manager {
	supervised := o.Tasks == nil
	if o.Monotonic == nil {
		o.Monotonic = o.Clock
	}
	if o.Tasks == nil {
		o.Tasks = tasks.Goroutines{}
	}
	m := &Manager{
		opts: o, log: o.Logger, workers: workers.NewGroup(o.Tasks), caughtUp: make(chan struct{}),
		leadership: map[string]func(int32, bool, ids.LeaderEpoch){}, watermarks: map[string]func(int32, ids.Offset){},
		byName: map[string]*topic{}, byID: map[ids.TopicID]*topic{}, tieredLogged: map[string]bool{},
		throughput: map[ids.TopicID]*topicCounters{},
	}
	if m.log == nil {
		m.log = zap.NewNop()
	}
	m.incidents.log = m.log
	m.removed.m, m.removed.leaderless = m, map[ids.TopicIDPartition]bool{}
	o.Logs.Retired.OnRemoval(m.removed.logRemovals)
	m.Deleted = DeletedTopics{m}
	m.Impairments = newImpairments(m)
	m.Delays = newDelays(m)
	m.Held = newHeldRecords(m)
	o.Logs.Holds = m.Held
	o.Logs.Retired.Waiting.SetStatusSource(m.Deleted.status)
	o.Logs.Retired.Waiting.SetPolicySource(m.Deleted.mayBeCompacted)
	if o.BrokerEpoch == nil {
		m.opts.BrokerEpoch = func() int64 { return -1 }
		m.registered.Store(true) // this process never registers
	}
	m.broker.Store(o.Broker)
	m.broker.changed.Store(new(make(chan struct{})))
	m.maxLag.Store(o.Broker.Long(prop.ReplicaLagTimeMaxMs))
	m.heartbeats.init(o.Node, o.Broker)
	m.fetches.followers = authority.Followers{}
	m.quotas.configure(o.Broker)
	m.reporter, m.mover, m.repairer = newReporter(m), newMover(m), newRepairer(m)
	m.disks = disks.New(disks.Options{Logs: o.Logs, Config: m.broker.Load, Monotonic: o.Monotonic, Workers: m.workers,
		Log: m.log, Supervised: supervised, OnSpaceChange: m.spaceChanged})
	m.steps = disks.NewStepRunner(m.disks)
	m.defaults.Store(newTopicDefaults(o.Broker))
	m.image.Store(image.Empty())
	m.fetchers = m.newFetchers()
	return m
}

// OnLeadership registers fn for the partitions of a topic. Apply calls fn, in order for each partition, whenever this
// broker becomes the leader of a partition, stops being the leader, or leads the partition in a new
// epoch. The first calls follow when the metadata contains the registration of this process, so that fn
// never sees outdated metadata. Register before the first Apply.
func (m *Manager) OnLeadership(topic string, fn func(partition int32, leader bool, epoch ids.LeaderEpoch)) {
	m.leadership[topic] = fn
}

// OnHighWatermark registers fn for the partitions of a topic. fn is called after every advance of the
// high watermark, without a lock, on the goroutine that advanced the high watermark. Calls for one
// partition may therefore arrive out of order. Register before the first Apply.
func (m *Manager) OnHighWatermark(topic string, fn func(partition int32, hw ids.Offset)) {
	m.watermarks[topic] = fn
}

// Image returns the latest metadata image that was applied.
func (m *Manager) Image() *image.Image { return m.image.Load() }

// Get returns a partition of this broker. The error is ErrNotLeader if only other brokers
// have the partition, and ErrUnknownPartition if it does not exist.
func (m *Manager) Get(tp ids.TopicPartition) (*Partition, error) {
	m.mu.RLock()
	p := m.byName[tp.Topic].part(tp.Partition)
	m.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	if m.Image().Topics.Partition(tp) != nil {
		return nil, ErrNotLeader
	}
	return nil, ErrUnknownPartition
}

// GetByID does the same as Get, but finds the topic by its id. The error is ErrUnknownTopicID if no
// topic has this id.
func (m *Manager) GetByID(id ids.TopicID, partition int32) (*Partition, error) {
	m.mu.RLock()
	p := m.byID[id].part(partition)
	m.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	t := m.Image().Topics.ByID(id)
	switch {
	case t == nil:
		return nil, ErrUnknownTopicID
	case t.Partition(partition) == nil:
		return nil, ErrUnknownPartition
	}
	return nil, ErrNotLeader
}

// part returns a partition of the topic, nil if it is not on this broker. t may be nil.
func (t *topic) part(i int32) *Partition {
	if t == nil || i < 0 || int(i) >= len(t.parts) {
		return nil
	}
	return t.parts[i]
}

// leaderOf returns the leader of a partition according to the metadata.
func (m *Manager) leaderOf(tp ids.TopicPartition) ids.LeaderAndEpoch {
	if p := m.Image().Topics.Partition(tp); p != nil {
		return ids.LeaderAndEpoch{Leader: p.Leader, Epoch: p.LeaderEpoch}
	}
	return ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch}
}

// Each iterates over the partitions of this broker, in no particular order. It calls f for each
// partition until f returns false.
func (m *Manager) Each(f func(*Partition) bool) {
	m.mu.RLock()
	var all []*Partition
	for _, t := range m.byName {
		for _, p := range t.parts {
			if p != nil {
				all = append(all, p)
			}
		}
	}
	m.mu.RUnlock()
	for _, p := range all {
		if !f(p) {
			return
		}
	}
}

// openLog opens or creates the log of p in the directory that the metadata names. If the metadata
// names no directory, package logdir chooses one.
func (m *Manager) openLog(p *Partition) (*partlog.Log, ids.DirectoryID, error) {
	if !m.nameIsFree(p) {
		return nil, ids.UnassignedDir, errDiskHangs
	}
	if m.replays() && m.opts.Logs.Retired.Waiting.Has(ids.TopicIDPartition{Topic: p.topic.id, Partition: p.index}) {
		return nil, ids.UnassignedDir, errAwaitsMetadata
	}
	var dir *logdir.Dir
	id := ids.UnassignedDir
	if reg := m.Image().Topics.Partition(p.TP()); reg != nil {
		id, _ = reg.DirectoryOf(m.opts.Node)
		if err := m.checkTopicID(p, reg); err != nil {
			return nil, id, err
		}
	}
	switch id {
	case ids.UnassignedDir, ids.MigratingDir:
	case ids.LostDir:
		return nil, id, ErrOffline
	default:
		d, ok := m.opts.Logs.DirByID(id)
		if off := m.opts.Logs.OfflineDirs(); !ok && len(off) > 0 {
			return nil, id, fmt.Errorf("%w: directory %v of %v may be one of the offline directories %v",
				ErrOffline, id, p.TP(), off)
		}
		if !ok && id != ids.FullDir && m.opts.Logs.FoundDir(p.TP()) == nil {
			m.incidents.add(logReplaced, p.TP(), 0)
		}
		dir = d // nil if the operator removed the directory: an empty log is created in another directory
	}
	log, in, err := m.opts.Logs.OpenPartition(p.TP(), p.topic.id, dir, p.topic.settings().Log)
	if errors.Is(err, logdir.ErrMayBeRenamed) {
		return nil, id, errAwaitsMetadata
	}
	if err != nil {
		return nil, id, fmt.Errorf("%w: %w", ErrOffline, err)
	}
	return log, in.Meta.DirectoryID, nil
}

// checkTopicID keeps a log whose topic id was lost in a crash from being opened while a complete replica is known. The log
// may belong to an earlier topic of the same name, but it may also become the last copy.
//
// Nor does such a log compete with the last leader in an unclean recovery. It was never flushed, and its broker has lost
// power, so no guarantee relies on its records.
func (m *Manager) checkTopicID(p *Partition, reg *image.Partition) error {
	self := m.opts.Node
	otherLeads := reg.HasLeader() && !slices.Contains(reg.ISR, self)
	otherLedLast := !reg.HasLeader() && !reg.IsElectable(self) && slices.ContainsFunc(reg.Replicas, reg.IsElectable)
	otherWillLead := !reg.HasLeader() && !reg.IsEligible(self) && slices.ContainsFunc(reg.Replicas, reg.IsEligible)
	if !otherLeads && !otherWillLead && !otherLedLast || !m.opts.Logs.LacksTopicID(p.TP()) {
		return nil
	}
	if otherWillLead {
		return errAwaitsMetadata
	}
	m.incidents.add(topicIDLost, p.TP(), 0)
	if err := m.opts.Logs.RemoveNow(p.TP()); err != nil {
		return fmt.Errorf("%w: %w", ErrOffline, err)
	}
	return nil
}

// settings returns the configuration of the topic. It is resolved at the first call.
func (t *topic) settings() *TopicConfig {
	if c := t.config.Load(); c != nil {
		return c
	}
	c := t.m.topicConfig(t.name)
	t.config.CompareAndSwap(nil, c)
	return t.config.Load()
}

func replicaKey(topic ids.TopicID, index int32) ids.TopicIDPartition {
	return ids.TopicIDPartition{Topic: topic, Partition: index}
}
