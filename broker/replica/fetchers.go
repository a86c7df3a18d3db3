package replica

import (
	"context"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/broker/tasks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// Fetchers copy the partitions that this broker follows. Package follower implements them.
type Fetchers interface {
	// Assigned starts, stops or moves the fetching of a partition, whose role or lane may have changed.
	Assigned(*Partition)
	// Restart makes the fetcher of a partition read the positions of its log again.
	Restart(*Partition)
	// InterruptFetch makes the leader answer a waiting fetch at once.
	InterruptFetch(*Partition)
	// LeaderIsSilent reports whether the partition's fetcher has no connection, or its response is overdue.
	LeaderIsSilent(*Partition) bool
	// Resize is called after the metadata or the broker's configuration has changed.
	Resize()
	// Busiest returns the highest share of its recent time that a fetcher has worked, from 0 to 1.
	Busiest() float64
	// Close stops all fetchers, and does not wait for them.
	Close()
}

// Host is what the fetchers use of a Manager. The first fields are those of Options.
type Host struct {
	Node        ids.NodeID
	Monotonic   func() int64
	BrokerEpoch func() int64
	DialBroker  func(context.Context, ids.NodeID) (Peer, error)
	Tasks       tasks.Scheduler
	Log         *zap.Logger

	Config   func() *configs.Values
	Image    func() *image.Image
	Disks    int
	Context  context.Context // ends when the Manager closes
	CaughtUp <-chan struct{} // closed when the metadata has caught up
	Failing  *atomic.Int64   // ReplicationCounts.FailingFetchers
	// Go runs work in the background, unless the Manager closes. Close waits for it.
	Go func(work func())
	// EachPartition calls f for all partitions, in order with the changes of their roles.
	EachPartition func(f func(*Partition))
	SaveLogStarts func([]ids.TopicPartition) error
	// SilenceMs returns the time after which a broker that should have answered counts as silent.
	SilenceMs func() int64
}

func (m *Manager) newFetchers() Fetchers {
	o := &m.opts
	if o.NewFetchers == nil {
		return noFetchers{}
	}
	return o.NewFetchers(Host{
		Node: o.Node, Monotonic: o.Monotonic, BrokerEpoch: o.BrokerEpoch, DialBroker: o.DialBroker, Tasks: o.Tasks,
		Log: m.log, Config: m.broker.Load, Image: m.Image, Disks: len(m.disks.All()), Context: m.workers.Context(),
		CaughtUp: m.caughtUp, Failing: &m.counts.FailingFetchers, Go: m.workers.Schedule,
		SaveLogStarts: m.SaveLogStarts,
		EachPartition: func(f func(*Partition)) { m.eachStep(nil, f) },
		SilenceMs:     func() int64 { return m.heartbeats.view.Load().Silence },
	})
}

// BusiestFetcher is Fetchers.Busiest.
func (m *Manager) BusiestFetcher() float64 { return m.fetchers.Busiest() }

type noFetchers struct{}

func (noFetchers) Assigned(*Partition)            {}
func (noFetchers) Restart(*Partition)             {}
func (noFetchers) InterruptFetch(*Partition)      {}
func (noFetchers) LeaderIsSilent(*Partition) bool { return false }
func (noFetchers) Resize()                        {}
func (noFetchers) Busiest() float64               { return 0 }
func (noFetchers) Close()                         {}

// Lane is equal for partitions that may share a fetcher. Each disk has its own lanes, so that a disk that hangs stops
// only its own partitions. So do topics with flush.messages or without fsync, so that none waits for the others' disk writes.
// After a change of these settings, a partition may keep its fetcher.
type Lane struct {
	disk  *disks.Disk // nil if there is only one
	flush flushKind
}

// Followed returns the leader of the partition and its lane, and reports whether this broker must copy it.
func (p *Partition) Followed() (_ ids.LeaderAndEpoch, _ Lane, follows bool) {
	r, lane := p.role.Load(), Lane{flush: p.topic.settings().flushKind()}
	follows = !r.leads && r.leader != ids.NoNode && !p.offline.Load() && !p.retired.Load()
	if follows && p.m.disks.Separated() {
		lane.disk = p.disk()
	}
	return ids.LeaderAndEpoch{Leader: r.leader, Epoch: r.epoch}, lane, follows
}
